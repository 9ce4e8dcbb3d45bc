"""Apply TOML files in a test."""

from pcsx.cib.edit.read import every_parameter
from tests.shell.support import Ran, Shell

SHOP = """\
[app.shop]
command = "/opt/shop/bin/serve"
user = "shop"
ip = "192.0.2.9"
port = 8080
"""


def apply(shell: Shell, text: str | bytes, options: str = "", *, name: str = "shop.toml") -> Ran:
    path = shell.path.parent / name
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return shell(f"apply {path} {options}")


def must_apply(shell: Shell, text: str, options: str = "", *, name: str = "shop.toml") -> Ran:
    ran = apply(shell, text, options, name=name)
    assert ran.status == 0, ran.err
    return ran


def refuse(shell: Shell, text: str | bytes, options: str = "") -> str:
    """Return the errors for the file *text*, which must change nothing."""
    before = shell.cib
    ran = apply(shell, text, options)
    assert ran.status == 1 and shell.cib == before, ran.err
    return ran.err


def command_of(shell: Shell) -> str:
    return every_parameter(shell.cib, "shop-server")["command"]
