"""Find the files without which certbot could not renew a certificate on the next node.

A server names only two of a certificate's four links, and certbot refuses a set that is incomplete.
"""

import glob
import re
from typing import Final

_LINK: Final = re.compile(r"(?P<top>.*/letsencrypt)/live/(?P<name>[^/]+)/\w+\.pem")
_RENEWAL: Final = re.compile(r"(?P<top>.*/letsencrypt)/renewal/[^/]+\.conf")
_ACCOUNT: Final = re.compile(rb"^account *= *(\w+)", re.MULTILINE)


def list_lineage(path: str) -> list[str]:
    """Return what belongs to the certificate, if *path* is one of certbot's links."""
    if not (link := _LINK.fullmatch(path)):
        return []

    top = link["top"]
    name = link["name"]

    # Without the hooks, a renewal on the next node would not reload the server.
    return [f"{top}/live/{name}", f"{top}/renewal/{name}.conf", f"{top}/renewal-hooks"]


def list_accounts(path: str, content: bytes) -> list[str]:
    """Return the directory of the account, if *path* has a certificate's renewal settings."""
    renewal = _RENEWAL.fullmatch(path)
    account = _ACCOUNT.search(content)
    if not (renewal and account):
        return []
    return sorted(glob.glob(f"{renewal['top']}/accounts/*/*/{account[1].decode()}"))
