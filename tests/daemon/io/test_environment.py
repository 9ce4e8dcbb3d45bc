"""What an administrator gives to all agents by environment."""

from pathlib import Path

from pcsx.daemon.io import environment

FILE = """# proxies of this site
https_proxy="http://us\\"er:pw@proxy:3128"
export no_proxy=localhost, 10.0.0.0/8
ANYTHING='a "b" $c'
PCSX_NAME=n9
LONG=one \\
two
;COMMENT=1
9=nothing
"""


def test_all_that_the_file_sets_reaches_agents_but_for_the_settings(tmp_path: Path):
    (tmp_path / "pcsx").write_text(FILE)
    read = environment.read({}, (str(tmp_path / "absent"), str(tmp_path / "pcsx")))
    assert dict(read) == {
        "https_proxy": 'http://us"er:pw@proxy:3128',
        "no_proxy": "localhost, 10.0.0.0/8",
        "ANYTHING": 'a "b" $c',
        "LONG": "one two",
    }


def test_of_the_daemons_own_environment_proxies_and_credentials_reach_agents():
    given = {
        "HTTPS_PROXY": "http://p",
        "https_proxy": "http://p",
        "AWS_PROFILE": "fence",
        "OS_CLOUD": "c",
        "SSL_CERT_FILE": "/f",
        "LD_PRELOAD": "x",
        "PYTHONPATH": "/x",
        "LC_ALL": "de_DE",
        "PCSX_NAME": "n1",
        "MY_AWS_PROFILE": "x",
    }
    names = [name for name, _ in environment.read(given, ())]
    assert names == ["AWS_PROFILE", "HTTPS_PROXY", "OS_CLOUD", "SSL_CERT_FILE", "https_proxy"]


def test_the_file_wins(tmp_path: Path):
    (tmp_path / "pcsx").write_text("https_proxy=new\n")
    assert environment.read({"https_proxy": "old"}, (str(tmp_path / "pcsx"),)) == (
        ("https_proxy", "new"),
    )
