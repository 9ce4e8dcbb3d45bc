"""The TLS settings keep the administrator's provider options, and come after them."""

from pcsx.services.galera import config

KEY = f"/etc/my.cnf.d/{config.TLS_FILES}.pem"
OWN = "--wsrep-provider-options=pc.recovery=false; socket.ssl = no;gcache.size=1G;"


def format_options(output: str, *, accepts_clear_text: bool = False) -> str:
    """Return the provider options in the file, as `my_print_defaults` would list them."""
    own = config.find_own_provider_options(output)
    text = config.format_tls_options(own, KEY, accepts_clear_text=accepts_clear_text)
    return "--wsrep_provider_options=" + text.split('"')[1]


def test_own_options_are_kept_and_not_repeated():
    added = format_options(OWN)
    assert added == (
        "--wsrep_provider_options=pc.recovery=false;gcache.size=1G;socket.ssl=yes;"
        f"socket.ssl_key={KEY};socket.ssl_cert={KEY};socket.ssl_ca={KEY}"
    )
    assert format_options(f"{OWN}\n{added}") == added


def test_clear_text_is_accepted_only_on_request():
    own = f"{OWN}socket.dynamic=true"
    assert "socket.dynamic" not in format_options(own)
    assert format_options(OWN, accepts_clear_text=True).endswith(";socket.dynamic=true")


def test_later_file_of_the_administrator_is_noticed():
    added = format_options(OWN)
    assert config.has_cluster_tls(f"{OWN}\n{added}")
    assert not config.has_cluster_tls(f"{added}\n{OWN}")


def test_only_the_administrators_key_counts_as_own_tls():
    assert not config.has_own_tls(f"{OWN}\n{format_options(OWN)}")
    assert config.has_own_tls(f"{OWN}socket.ssl_key=/etc/key.pem")
