"""The values of an `env_file` count as secrets, whatever their names."""

from pcsx.shell.agents.env_files import read_environment_secrets
from tests.pe.small import cluster, primitive


def test_long_or_named_values_are_secret_unless_the_configuration_has_them(tmp_path):
    file = tmp_path / "env"
    file.write_text(
        "STRIPE='sk_live_4242'\nDB_PASSWORD=hunter2\nWORKERS=8\nBIND=192.0.2.9\n"
        'SIGNING="first-line\nc2Vjb25kLWxpbmU="\n'
    )
    shop = primitive("shop", params=f"env_file={file} ip=192.0.2.9")
    cib = cluster(shop + primitive("blog", params=f"env_file={tmp_path}/missing"))

    secrets = set(read_environment_secrets(cib))
    assert secrets == {"sk_live_4242", "hunter2", "first-line", "c2Vjb25kLWxpbmU="}
