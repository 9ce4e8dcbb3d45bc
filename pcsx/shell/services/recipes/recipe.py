"""The base class of recipes, and the view of the cluster that they get."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import Texts
from pcsx.apps.spec import RecipeSpec
from pcsx.cib.document import Cib
from pcsx.common.health import ReplicaState
from pcsx.errors import Finding
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.services.recipes.shipping import Shipper, Upload
lazy from pcsx.shell.output.running import read_now

type Replicas = Mapping[str, Sequence[ReplicaState]]
"""What the instances of each primitive report."""


@dataclass
class LocalInputs:
    """What a command offers to a service that reads files, which are relative to *directory*."""

    directory: Path
    cib: Cib
    rereads: Collection[str] | None
    """The keys whose files to read even if their names have not changed; None for all."""
    new_secrets: Mapping[str, str]
    """Digests by name."""
    uploads: dict[str, Upload]
    """It adds what it has read."""

    def is_reread(self, name: str) -> bool:
        return self.rereads is None or name in self.rereads

    def has_failed(self, id: str) -> bool:
        return any(failure.rsc.base_id == id for failure in read_now(self.cib).failures)


@dataclass
class Site:
    """The configuration before a service is merged into it, and the *nodes* that may run it."""

    configured: ResourceIndex
    nodes: Sequence[MachineFacts]
    read_cib: Callable[[], Cib] | None = None
    """None for a preview, which has no cluster."""
    previous: RecipeSpec | None = None
    """What the service has now, unless it is new or to be overwritten."""
    findings: list[Finding] = field(default_factory=list)
    shipper: Shipper | None = None
    is_unprepared: bool = False
    """Whether a dry run has left out what the nodes would get first, so that checks would fail."""

    @property
    def cib(self) -> Cib | None:
        """The whole configuration. `configured` is much faster."""
        return self.read_cib() if self.read_cib else None

    def choose_protection(self, id: str, name: str, default: str) -> str:
        """Return *default* for a new resource *id*. Any other keeps its parameter *name*."""
        return self.configured.params(id).get(name, "") if self.configured.has(id) else default


@dataclass(frozen=True)
class Recipe[SpecT: RecipeSpec]:
    """A service's `recipe.py` defines one as `RECIPE`. Its methods are called in this order."""

    spec_type: type[SpecT]
    summary: str
    is_experimental: bool = False
    """Whether it has yet to pass a trial with the real software, clients and faults."""
    is_declarative: bool = False
    """Whether `pcsx recipe` may always run it again, and then removes the values that it omits."""
    may_keep_local_data: bool = False
    """Whether it runs a program that pcsx does not know, whose data might not follow it."""
    properties: Mapping[str, str] = field(default_factory=dict)
    """The cluster options that it needs."""

    @property
    def name(self) -> str:
        return self.spec_type.recipe

    def read_inputs(self, spec: SpecT, previous: SpecT | None, inputs: LocalInputs) -> SpecT:
        """Return *spec* with the resolved keys that follow from this machine's files."""
        return spec

    def detect(self, spec: SpecT, node: MachineFacts) -> Texts:
        """Return the defaults that suit one node, for the keys that the user may have omitted."""
        return {}

    def resolve(self, spec: SpecT, site: Site) -> SpecT:
        """Return *spec* with all that is still to be chosen; raise `Refused` or add findings."""
        return spec

    def needs(self, spec: SpecT, node: MachineFacts, site: Site) -> Iterable[Unmet]:
        """Return the prerequisites that one node lacks."""
        return ()

    def must_match(self, spec: SpecT, node: MachineFacts) -> Texts:
        """Return the facts of one node that must be equal on all nodes, by their description."""
        return {}

    def conflicts(self, spec: SpecT, nodes: Sequence[MachineFacts]) -> Iterable[str]:
        """Return the errors that only a comparison of the nodes shows."""
        return ()

    def awaited(self, spec: SpecT, replicas: Replicas) -> Iterable[str]:
        """Return what `--wait` still waits for, once the resources are running."""
        return ()

    def advise(self, spec: SpecT) -> Iterable[str]:
        """Return how to use the new service."""
        return ()
