"""Compare how a service is set up on each node, to detect configuration drift.

Configuration files follow their service (`file_service/follow/`). This compares what cannot:
images, document roots and packaged files. The input is each node's readiness report, by node name.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from pcsx.common.readiness_model import ConfigDigests, ServiceSetup, StartReport
from pcsx.text.listing import listed

COMPARE_FILES: Final = "pcsx-compare-files"
"""The meta attribute that lists further files and directories to compare."""
IGNORE_FILES: Final = "pcsx-ignore-files"
"""The meta attribute with patterns for the paths that may differ."""
VARIABLES: Final = "environment:"
"""The prefix of a source that is a digest of variables, which come from the service's files."""
_PATHS_SHOWN: Final = 3


class Drift(NamedTuple):
    """The *paths* of *resource* that differ between *node* and the node *reference*.

    There are no *paths* if the two reports cannot be compared, as during a key rotation.
    """

    resource: str
    node: str
    reference: str
    paths: tuple[str, ...]
    ignored: tuple[str, ...]
    """The differences that have been accepted before."""

    @property
    def text(self) -> str:
        """The difference, and how to resolve it."""
        if not self.paths:
            return f"its configuration has not been compared with that on {self.reference} yet"

        verb = "is" if len(self.paths) == 1 else "are"
        return (
            f"{list_briefly(self.paths)} {verb} not the same as on {self.reference}. Install the "
            f"same version on all nodes, {advise_ignoring(self.resource, self.ignored, self.paths)}"
        )


def list_briefly(paths: Sequence[str]) -> str:
    more = len(paths) - _PATHS_SHOWN
    return listed([*paths[:_PATHS_SHOWN], f"{more} more"] if more > 0 else paths)


def advise_ignoring(resource: str, ignored: Sequence[str], paths: Sequence[str]) -> str:
    accepted = shlex.quote(",".join((*ignored, *paths[:_PATHS_SHOWN])))
    return f"or accept the difference with pcsx resource meta {resource} {IGNORE_FILES}={accepted}"


def is_accepted(path: str, patterns: Sequence[str]) -> bool:
    """Return whether *path* may differ between nodes, by the *patterns* of `IGNORE_FILES`."""
    return any(fnmatchcase(path, glob) or fnmatchcase(path, f"{glob}/*") for glob in patterns)


def find_defects(reports: Mapping[str, StartReport]) -> Iterator[tuple[str, str, str]]:
    """Yield (resource, node, text) for each defect that at least one other node does not have.

    A defect common to all nodes, such as an unused default site, is not made worse by a failover.
    """
    by_resource: dict[str, dict[str, ServiceSetup]] = {}
    for node, report in reports.items():
        for resource, setup in report["setups"].items():
            by_resource.setdefault(resource, {})[node] = setup

    for resource, setups in by_resource.items():
        for node, setup in setups.items():
            for code, text in zip(setup["defect_codes"], setup["defects"], strict=False):
                if any(code not in other["defect_codes"] for other in setups.values()):
                    yield resource, node, text


def find_drift(reports: Mapping[str, StartReport]) -> Iterator[Drift]:
    """Yield each node whose configuration of a resource differs from that of the active node.

    While the resource is not running, the first node by name takes its place.
    """
    by_resource: dict[str, dict[str, ConfigDigests]] = {}
    for node, report in sorted(reports.items()):
        for resource, config in report.get("configs", {}).items():
            by_resource.setdefault(resource, {})[node] = config

    for resource, configs in by_resource.items():
        active = [node for node, config in configs.items() if config["is_running"]]
        model = (active or [*configs])[0]

        for node, config in configs.items():
            ignored = tuple(config["ignored"])
            if config["basis"] != configs[model]["basis"]:
                yield Drift(resource, node, model, (), ignored)
            elif paths := _differing_paths(config, configs[model]):
                yield Drift(resource, node, model, paths, ignored)


def _differing_paths(own: ConfigDigests, reference: ConfigDigests) -> tuple[str, ...]:
    paths: set[str] = set()
    # A source that only one node lists is no difference. A rule may give that node another file,
    # or the source may be on storage that is mounted only there.
    for source in own["sources"].keys() & reference["sources"].keys():
        ours = own["sources"][source]
        theirs = reference["sources"][source]
        if ours.total == theirs.total:
            continue
        if ours.files is None or theirs.files is None:
            paths.add(source)
        else:
            paths.update(path for path, _ in ours.files.items() ^ theirs.files.items())
    return tuple(sorted(paths))


def limit_listings(configs: Mapping[str, ConfigDigests], files_max: int) -> None:
    """Keep the digests of at most *files_max* single files in *configs*, small sources first.

    The other sources are still compared, but a warning names only their directory.
    """
    listings = [
        (len(digest.files or ()), resource, source)
        for resource, config in configs.items()
        for source, digest in config["sources"].items()
    ]
    for count, resource, source in sorted(listings):
        files_max -= count
        if files_max < 0:
            sources = configs[resource]["sources"]
            sources[source] = sources[source]._replace(files=None)
