"""Choose the node whose data is moved onto a new volume, where no choice could lose anything."""

from collections.abc import Mapping

from pcsx.services.volume.agent.inspection import Content

type Contents = Mapping[str, Content | None]
"""What each node has in one directory; None if it does not have the directory."""


def choose_source(directories: Mapping[str, Contents]) -> str:
    """Return a node that has the right data for all *directories*; empty if a user must choose."""
    suitable = [_list_suitable(contents) for contents in directories.values()]
    return min(set.intersection(*suitable), default="")


def has_data(content: Content | None) -> bool:
    """Return whether a directory has anything but empty files and subdirectories."""
    return content is not None and (content["files"] > 0 or not content["is_complete"])


def list_differing(contents: Contents, source: str) -> list[str]:
    """Return the nodes that have data in a directory that *source* is not known to have."""
    own = contents.get(source)
    return [
        node
        for node, content in sorted(contents.items())
        if node != source and has_data(content) and not _is_same(content, own)
    ]


def _is_same(first: Content | None, second: Content | None) -> bool:
    return bool(first and second and first["digest"] and first["digest"] == second["digest"])


def _list_suitable(contents: Contents) -> set[str]:
    """Return the nodes that could be the source of one directory."""
    existing = {node: content for node, content in contents.items() if content is not None}
    holders = {node: content for node, content in existing.items() if has_data(content)}
    if not holders:  # an empty directory still has an owner and a mode
        return set(existing or contents)
    if not list_differing(holders, min(holders)):
        return set(holders)

    # A package's installation leaves files on every node, each with its own keys and identifiers.
    used = {node for node, content in holders.items() if not content["is_untouched"]}
    if not used:
        listings = {content["listing"] for content in holders.values()}
        return set(holders) if len(listings) == 1 else set()

    # Data that was restored right after the installation looks untouched, but is larger.
    largest = max(content["bytes"] for content in holders.values())
    candidate = min(used)
    if holders[candidate]["bytes"] < largest or used & {*list_differing(holders, candidate)}:
        return set()
    return used
