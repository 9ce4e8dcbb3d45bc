"""Print an agent's parameters, for the completion scripts of bash, zsh and fish.

This is a fast path of `completion reply`, with almost no imports, for the most frequent case: the
arguments after the agent in `resource create`. The script itself knows the keywords that are valid
there. All other cases fall back to `reply`.
"""

import os
import sys
from collections.abc import Iterator, Sequence
lazy from typing import Any, Final
lazy from xml.parsers import expat

lazy from pcsx.tools.local.launcher import answered

_TRUE: Final = ("true", "yes", "on", "y", "1")
_METADATA_VARIABLE: Final = "PCSX_AGENT_METADATA"


def main(words: Sequence[str]) -> int | None:
    """Print the parameters that may replace the last of *words*, or return None to use `reply`.

    *words* are the arguments of the command line. If None is returned, nothing was printed.
    """
    if words[:1] == ["-f"]:  # agents do not depend on the file
        words = words[2:]
    if (
        len(words) < 5
        or list(words[:2]) != ["resource", "create"]
        or os.environ.get(_METADATA_VARIABLE)
    ):
        return None

    agent = words[3]
    arguments = words[4:-1]
    current = words[-1]
    has_no_options = not any(word.startswith("-") for word in words)
    if not has_no_options or agent.count(":") != 2 or agent[:4] != "ocf:" or "=" in current:
        return None
    if not all("=" in word for word in arguments):
        return None

    try:
        names = _parameter_names(_fetch_metadata(agent))
    except OSError, ValueError, KeyError:
        return None

    taken = {word.partition("=")[0] for word in arguments}
    candidates = [name for name in names if name.startswith(current) and name not in taken]
    sys.stdout.write("".join(f"{name}=\n" for name in candidates))
    return 0


def _fetch_metadata(agent: str) -> bytes:
    """Return the agent's metadata from the local daemon; raises `OSError` or `KeyError`."""
    metadata: Any = answered({"do": "metadata", "agent": agent})["ok"]
    return str(metadata["xml"]).encode()


def _parameter_names(text: bytes) -> Iterator[str]:
    """Yield the names of the parameters that are not deprecated, required ones first."""
    ranks: dict[str, int] = {}
    deprecated: set[str] = set()
    path: list[str] = []
    current_name = [""]

    def begin(tag: str, attributes: dict[str, str]) -> None:
        path.append(tag)
        if path[:3] != ["resource-agent", "parameters", "parameter"]:
            return
        if len(path) == 3:
            current_name[0] = name = attributes.get("name", "")
            if name and name not in ranks:
                ranks[name] = int(attributes.get("required", "").lower() not in _TRUE)
                if attributes.get("deprecated", "").lower() in _TRUE:
                    deprecated.add(name)
        elif len(path) == 4 and tag == "deprecated":
            deprecated.add(current_name[0])

    def reject_entity(*_: object) -> None:
        raise ValueError("XML entities are not allowed in metadata")

    xml_start = min(
        (at for at in (text.find(b"<?xml"), text.find(b"<resource-agent")) if at >= 0), default=0
    )
    parser = expat.ParserCreate()
    parser.StartElementHandler = begin
    parser.EndElementHandler = lambda _tag: path.pop()
    parser.EntityDeclHandler = reject_entity
    try:
        parser.Parse(text[xml_start:], True)
    except expat.ExpatError as error:
        raise ValueError(f"the metadata is not well-formed: {error}") from error
    yield from (name for name in sorted(ranks, key=ranks.__getitem__) if name not in deprecated)
