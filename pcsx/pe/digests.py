"""Digests of operation parameters, which show that a definition changed.

The program that records an operation and the one that compares it later must digest the same text,
so both use this module. The callers decide which parameters belong to an operation.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.common.checksums import md5_of

_IGNORED_PARAMETERS: Final = frozenset(
    ("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip")
)
_ESCAPES: Final = str.maketrans(
    {
        "&": "&amp;",
        "<": "&lt;",
        ">": "&gt;",
        '"': "&quot;",
        "\n": "&#10;",
        "\t": "&#9;",
        "\r": "&#13;",
    }
)


def escaped(text: str) -> str:
    """Return *text* escaped for a double-quoted XML attribute."""
    return text if text.isalnum() else text.translate(_ESCAPES)


def compared_parameters(
    params: Mapping[str, str], *, interval_ms: int, timeout_ms: int | None = None
) -> dict[str, str]:
    """Return the *params* that count when an operation is compared with its history entry.

    Meta attributes do not count, except the timeout of a recurring operation.
    """
    kept = {
        name: value
        for name, value in params.items()
        if name not in _IGNORED_PARAMETERS and not name.startswith("CRM_meta_")
    }
    if interval_ms > 0 and timeout_ms is not None:
        kept["CRM_meta_timeout"] = str(timeout_ms)
    return kept


def digest_of(params: Mapping[str, str]) -> str:
    """Return the MD5 digest of *params*, sorted by name.

    Pacemaker uses MD5 too. Security does not depend on it.
    """
    attributes = "".join(f' {name}="{escaped(params[name])}"' for name in sorted(params))
    text = f" <parameters{attributes}/>\n"
    return md5_of(text.encode())


def restart_digest_of(params: Mapping[str, str], names: Iterable[str]) -> str:
    """Return the digest of those *params* that *names* lists."""
    wanted = set(names)
    return digest_of({name: value for name, value in params.items() if name in wanted})
