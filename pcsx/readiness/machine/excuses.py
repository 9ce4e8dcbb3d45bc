"""Decide whether a readiness check failed only because a dependency is not running on this node.

For example, a configuration file may be on a file system that is mounted only on the active node.
Such an explanation is an *excuse*. It never makes a check pass; it only changes the result from
"will fail" to "unverified".
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from posixpath import normpath
from typing import Final, NamedTuple

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.start_checks import StartCheck

PATH_PATTERN: Final = re.compile(r"(?<![\w./-])/[\w.@+-]+(?:/[\w.@+-]+)*")
_ADDRESS_PATTERN: Final = re.compile(r"\d+(?:\.\d+){3}|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:]*")


class Excuse(NamedTuple):
    """Explains *why* a check fails on a standby. It *is_certain* unless it is only a guess."""

    why: str
    is_certain: bool = True


class ExcuseFinder:
    """Finds excuses for *check* on *node*. The service creates *own_directories* when it starts."""

    def __init__(
        self, check: StartCheck, node: MachineFacts, own_directories: Sequence[str] = ()
    ) -> None:
        self._check = check
        self._node = node
        self._own_directories = own_directories

    def for_missing(self, kind: str, name: str) -> Excuse | None:
        """Return the excuse for a missing path, interface or address, as given in `Unmet.lacks`."""
        check = self._check
        if kind == needs.INTERFACE and check.networks:
            return Excuse(f"its interface depends on {check.networks[0]}")
        if kind == needs.ADDRESS and (excuse := self._for_addresses(name)):
            return excuse
        if kind == needs.PATH and (excuse := self.for_path(name)):
            return excuse
        return self._for_providers()

    def for_path(self, path: str) -> Excuse | None:
        """Return the excuse if *path* is known to exist only where the service is running."""
        check = self._check
        node = self._node
        for link, target in check.links:
            if needs.is_within(normpath(path), link) and not node.kind(path):
                # Following the link shows whether the file will be there once the link exists.
                path = target + normpath(path).removeprefix(normpath(link))
                if node.kind(path):
                    return Excuse(f"the symlink {link} exists only where the service is running")
        path_forms = {normpath(path), node.real_path(path)} if check.mounts else ()
        mounts = {form for mount in check.mounts for form in (mount, node.real_path(mount))}
        if any(needs.is_within(path_form, mount) for path_form in path_forms for mount in mounts):
            return Excuse(
                f"{path} is on a file system that is mounted only where the service is running"
            )
        if check.storage and path.startswith("/dev/"):
            return Excuse(f"{path} depends on {check.storage[0]}")
        if any(needs.is_within(path, directory) for directory in self._own_directories):
            return Excuse(f"{path} is created when the service starts")
        if normpath(path) in check.staged:
            return Excuse(f"{path} is installed when the service starts")
        return None

    def moves_with_service(self, path: str) -> bool:
        """Return whether *path* exists only on the node that is running the service."""
        is_linked = any(needs.is_within(path, link) for link, _ in self._check.links)
        return is_linked or self.for_path(path) is not None

    def list_moving_paths(self) -> tuple[str, ...]:
        """Return the directories and links below which everything moves with the service."""
        mounts = (*self._check.mounts, *map(self._node.real_path, self._check.mounts))
        links = (link for link, _ in self._check.links)
        return tuple(dict.fromkeys((*mounts, *links, *self._own_directories)))

    def for_output(self, output: str, *, is_own: bool = False) -> Excuse | None:
        """Return the excuse for a test program that failed with *output*.

        The administrator's own program (*is_own*) is meant to run on a standby, so it gets no
        excuse that is only a guess.
        """
        node = self._node
        paths = [path.rstrip(".") for path in PATH_PATTERN.findall(output)]
        direct_excuses = (self._for_addresses(output), *map(self.for_path, paths))
        if (excuse := next(filter(None, direct_excuses), None)) or is_own:
            return excuse
        for path in paths:
            if path.startswith(("/run/", "/var/run/")) and not node.kind(path):
                return Excuse(f"{path} might be created when the service starts", is_certain=False)
        if paths and all(node.kind(path) and not path.startswith("/dev/") for path in paths):
            return None  # the error is about files that already exist on this node
        if not paths and (excuse := self._guess_from_parameters()):
            return excuse
        return self._for_providers()

    def _guess_from_parameters(self) -> Excuse | None:
        check = self._check
        if check.networks or check.storage:
            return Excuse(f"it needs {(check.networks or check.storage)[0]}", is_certain=False)
        if excuse := self._for_addresses(" ".join(value for _, value in check.params)):
            return excuse._replace(is_certain=False)
        why = "it might need a file system that is mounted only where the service is running"
        return Excuse(why, is_certain=False) if check.mounts else None

    def _for_addresses(self, text: str) -> Excuse | None:
        mentioned = {*parse_addresses(_ADDRESS_PATTERN.findall(text))}
        for vip in parse_addresses(self._check.addresses):
            if vip in mentioned:
                return Excuse(f"the address {vip} is assigned only where the service is running")
        return None

    def _for_providers(self) -> Excuse | None:
        if not (providers := self._check.providers):
            return None
        return Excuse(f"it might depend on {providers[0]}, which starts first", is_certain=False)


def parse_addresses(texts: Iterable[str]) -> Iterator[IPv4Address | IPv6Address]:
    """Yield the valid IP addresses in *texts*, normalized and without any port."""
    for text in texts:
        for candidate in (text, text.rpartition(":")[0]):
            with suppress(ValueError):
                yield ip_address(candidate)
                break
