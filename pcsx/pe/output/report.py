"""Format the cluster status as Pacemaker does: nodes, then resources, one per line.

This shows the state read from the operation histories, before any scheduling.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.cib.nodes.remote import UNREACHABLE_META
from pcsx.pe.assign.nodes import current_node
from pcsx.pe.constraints.location import health_values, score_or_none
from pcsx.pe.model import (
    Bundle,
    BundleReplica,
    Clone,
    Node,
    Primitive,
    Resource,
    ResourceGroup,
    Role,
    WorkingSet,
)
from pcsx.pe.output.unobserved import unknown_on, unobserved_nodes
from pcsx.pe.read.meta import role_of

PENDING: Final = {
    "start": "Starting",
    "stop": "Stopping",
    "migrate_to": "Migrating",
    "migrate_from": "Migrating",
    "promote": "Promoting",
    "demote": "Demoting",
}
"""Words that replace the role of a resource while the task is running."""
_PROBE_RESULTS: Final = {2: "Invalid parameter", 5: "Not installed"}


def resource_lines(work: WorkingSet, chosen: Sequence[Resource], *, depth: int = 1) -> list[str]:
    """Return the status lines of *chosen* in Pacemaker's format."""
    status = StatusReport(work, pending=True, unobserved=unobserved_nodes(work))
    for rsc in chosen:
        if not rsc.removed or is_active(rsc, partly=True):
            status.resource(rsc, depth)
    return status.lines


class StatusReport:
    """Writes the status of one working set; with *pending*, also operations that are running.

    What might be running on an *unobserved* node is `Unknown`, where Pacemaker says `Stopped`.
    """

    def __init__(self, work: WorkingSet, *, pending: bool, unobserved: Sequence[Node] = ()) -> None:
        self.unobserved = unobserved
        self.work = work
        self.pending = pending
        self.lines: list[str] = []
        self.failed_probes: dict[str, dict[str, str]] = {}
        for failure in work.failures:
            entry = failure.operation
            name = (entry.get("operation_key") or entry.id).rpartition("_monitor_")[0]
            if failure.found_missing and name and (on_node := entry.get("on_node")):
                text = _PROBE_RESULTS.get(failure.exit_code, "Not installed")
                self.failed_probes.setdefault(name, {}).setdefault(on_node.lower(), text)

    def add_item(self, depth: int, text: str) -> None:
        """Add a list item at this depth."""
        self.lines.append(f"{'  ' * depth}* {text}")

    def whole(self) -> list[str]:
        """Return all lines: the nodes, an empty line, the resources."""
        if self.work.nodes:
            self.add_item(1, "Node List:")
            self.nodes()
            self.lines.append("")
        self.add_item(1, "Full List of Resources:")
        before = len(self.lines)
        for rsc in self.work.resources:
            if rsc.removed and not is_active(rsc, partly=True):
                continue
            self.resource(rsc, 2)
        if len(self.lines) == before:
            self.add_item(2, "No resources")
        return self.lines

    # --- Nodes ------------------------------------------------------------------------------

    def nodes(self) -> None:
        """Write the nodes: those in a special state one by one, then the others by state."""
        names_by_state: dict[str, list[str]] = {
            "Online": [],
            "OFFLINE": [],
            "RemoteOnline": [],
            "RemoteOFFLINE": [],
            "GuestOnline": [],
        }

        for node in self.work.nodes:
            health = health_of(self.work, node)
            if node.unclean or node.pending or node.standby or node.in_maintenance or health:
                kind = "GuestNode" if node.is_guest else "RemoteNode"
                if not node.is_pcmk_remote:
                    kind = "Node"
                note = f" (health is {health})" if health else ""
                self.add_item(2, f"{kind} {node.name}: {node_status(node)}{note}")
            elif node.is_guest:
                if node.online:
                    names_by_state["GuestOnline"].append(node.name)
            else:
                prefix = "Remote" if node.is_pcmk_remote else ""
                state = "Online" if node.online else "OFFLINE"
                names_by_state[prefix + state].append(node.name)

        for title, names in names_by_state.items():
            if names:
                self.add_item(2, f"{title}: [ {' '.join(names)} ]")

    # --- Resources --------------------------------------------------------------------------

    def resource(self, rsc: Resource, depth: int) -> None:
        """Write *rsc* and the resources in it."""
        match rsc:
            case Primitive():
                if not (rsc.internal and rsc.parent is None):
                    self.add_item(depth, self.primitive_text(rsc))
            case ResourceGroup():
                self.group(rsc, depth)
            case Clone():
                self.clone(rsc, depth)
            case Bundle():
                self.bundle(rsc, depth)

    def group(self, group: ResourceGroup, depth: int) -> None:
        """Write a group and its members."""
        words = []
        if is_disabled(group):
            words.append("disabled")
        words += _management_words(group)
        self.add_item(depth, f"Resource Group: {group.id}{_in_parentheses(words)}:")
        for member in group.children:
            self.resource(member, depth + 1)

    def clone(self, clone: Clone, depth: int) -> None:
        """Write a clone: instances in a special state one by one, then the nodes of the others."""
        words = []
        if clone.promotable:
            words.append("promotable")
        if clone.globally_unique:
            words.append("unique")
        if is_disabled(clone):
            words.append("disabled")
        words += _management_words(clone)
        inner = clone.inner.id if clone.inner is not None else ""
        self.add_item(depth, f"Clone Set: {clone.id} [{inner}]{_in_parentheses(words)}:")
        if clone.globally_unique:
            for instance in clone.children:
                if not instance.removed or is_active(instance, partly=True):
                    self.resource(instance, depth + 1)
            return
        promoted, started = self.instances(clone, depth + 1)
        self.clone_nodes(clone, promoted, started, depth + 1)

    def instances(self, clone: Clone, depth: int) -> tuple[set[Node], set[Node]]:
        """Write instances in a special state. Return the nodes of others, promoted ones first."""
        promoted: set[Node] = set()
        started: set[Node] = set()
        for instance in clone.children:
            if self.pending and instance.pending_task is not None:
                self.resource(instance, depth)
                continue
            if not is_active(instance, partly=True):
                continue
            if any(rsc.removed or rsc.failed or not rsc.managed for rsc in instance.walk()):
                self.resource(instance, depth)
                continue

            nodes = _active_nodes(instance)
            lost = len(nodes) == 1 and not nodes[0].online and nodes[0].unclean
            if not is_active(instance, partly=False) or len(nodes) != 1 or lost:
                self.resource(instance, depth)
            elif max(member.role for member in instance.primitives()) == Role.PROMOTED:
                promoted.add(nodes[0])
            else:
                started.add(nodes[0])
        return promoted, started

    def clone_nodes(
        self, clone: Clone, promoted: set[Node], started: set[Node], depth: int
    ) -> None:
        """Write the nodes with normal instances, and those without an instance."""
        self.node_list(depth, "Promoted", promoted)

        role = configured_role(clone)
        title = "Started"
        if clone.promotable:
            title = "Unpromoted (target-role)" if role == Role.UNPROMOTED else "Unpromoted"
        self.node_list(depth, title, started)

        if clone.clone_max <= len(promoted) + len(started):
            return

        occupied = {node for rsc in clone.primitives() for node in rsc.active}
        is_primitive_clone = isinstance(clone.children[0], Primitive)
        by_text: dict[str, set[Node]] = {}
        for node in clone.allowed or clone.known:
            if node in occupied:
                continue
            probe = self.failed_probe_result(clone, node) if is_primitive_clone else None
            text = "Stopped"
            if node in self.unobserved:
                text = "Unknown"
            elif probe is not None:
                text = f"Stopped ({probe})"
            elif role == Role.STOPPED:
                text = "Stopped (disabled)"
            by_text.setdefault(text, set()).add(node)

        for text in sorted(by_text):
            self.node_list(depth, text, by_text[text])

    def failed_probe_result(self, rsc: Resource, node: Node | None) -> str | None:
        """Return the result of a failed probe of *rsc*, on *node* or on any node.

        As in Pacemaker, only records under the exact name count, for clones the name of the cloned
        resource, and only records that contain their node.
        """
        name = rsc.id
        if isinstance(rsc.top, Clone) and rsc.top.children:
            name = rsc.top.children[0].base_id
        by_node = self.failed_probes.get(name)
        if not by_node:
            return None
        return next(iter(by_node.values())) if node is None else by_node.get(node.name.lower())

    def node_list(self, depth: int, title: str, nodes: set[Node]) -> None:
        """Write the names of *nodes* after *title*, if there are any."""
        if nodes:
            names = " ".join(node.name for node in sorted(nodes, key=lambda node: node.index))
            self.add_item(depth, f"{title}: [ {names} ]")

    def bundle(self, bundle: Bundle, depth: int) -> None:
        """Write a bundle, one line for each replica."""
        plural = " set" if len(bundle.replicas) > 1 else ""
        unique = " (unique)" if bundle.globally_unique else ""
        management = _in_parentheses(_management_words(bundle))
        self.add_item(
            depth, f"Container bundle{plural}: {bundle.id} [{bundle.image}]{unique}{management}:"
        )
        for replica in bundle.replicas:
            self.replica(replica, depth + 1)

    def replica(self, replica: BundleReplica, depth: int) -> None:
        """Write one replica: the state of its service, on the node of its container."""
        shown = replica.child or replica.container
        name = (replica.connection or replica.container).id
        address = f" ({replica.address})" if replica.ip is not None else ""
        node = current_node(replica.container)
        self.add_item(depth, self.primitive_text(shown, name=name + address, at=node, fixed=True))

    def primitive_text(
        self,
        rsc: Primitive,
        *,
        name: str | None = None,
        at: Node | None = None,
        fixed: bool = False,
    ) -> str:
        """Return the line of *rsc*. With *fixed*, show the node *at* instead of its own."""
        node = at
        if not fixed:
            node = current_node(rsc) or (rsc.pending_node if self.pending else None)
            if node is None:
                node = rsc.pending_node or rsc.lock_node
        if len(rsc.active) > 1:
            node = None

        standard, provider, kind = rsc.agent
        agent = f"{standard}:{provider}:{kind}" if standard == "ocf" else f"{standard}:{kind}"
        text = f"{name or shown_name(rsc)}\t({agent}):\t"
        if rsc.removed:
            text += " ORPHANED"

        role = shown_role(rsc)
        if rsc.failed:
            text += " FAILED"
            if role == Role.PROMOTED:
                text += " Promoted"
        elif unknown_on(rsc, self.unobserved):
            text += " Unknown"
        else:
            word = PENDING.get(rsc.pending_task or "") if self.pending else None
            text += f" {word or role.label}"

        if node is not None:
            text += f" {node.name}"
        if rsc.role == Role.STOPPED and (probe := self.failed_probe_result(rsc, node)) is not None:
            text += f" ({probe}) "
        text += _in_parentheses(self.flags(rsc, node))

        if len(rsc.active) > 1:
            if description := rsc.meta.get("description"):
                text += f" ({description})"
            text += f" [ {' '.join(place.name for place in rsc.active)} ]"
        return text

    def flags(self, rsc: Primitive, node: Node | None) -> list[str]:
        """Return the special states of *rsc*, one word each."""
        words = []
        if node is not None and not node.online and node.unclean:
            words.append("UNCLEAN")
        if node is not None and node is rsc.lock_node:
            words.append("LOCKED")
        if self.pending and rsc.pending_task == "monitor":
            words.append("Monitoring")

        role = role_of(rsc.meta.get("target-role"))
        if role == Role.STOPPED:
            words.append("disabled" if is_disabled(rsc) else "unreachable")
        elif role == Role.UNPROMOTED and rsc.top.promotable:
            words.append(f"target-role:{rsc.meta['target-role']}")

        if rsc.blocked:
            words.append("blocked")
        elif rsc.maintenance:
            words += _management_words(rsc)
        elif not rsc.managed:
            words.append("unmanaged")

        if rsc.failure_ignored:
            words.append("failure ignored")
        return words


# --- Details -------------------------------------------------------------------------------------


def node_status(node: Node) -> str:
    """Return the state of *node* in Pacemaker's words."""
    if node.unclean:
        if node.online:
            return "UNCLEAN (online)"
        return "UNCLEAN (pending)" if node.pending else "UNCLEAN (offline)"
    if node.pending:
        return "pending"
    if node.standby_by_failure and node.online:
        return "standby (on-fail)"
    if node.standby:
        if not node.online:
            return "OFFLINE (standby)"
        return "standby (with active resources)" if node.running else "standby"
    if node.is_lost:
        return "LOST"
    if node.in_maintenance:
        return "maintenance" if node.online else "OFFLINE (maintenance)"
    return "online" if node.online else "OFFLINE"


def health_of(work: WorkingSet, node: Node) -> str:
    """Return RED or YELLOW if the health of *node* is that, else an empty string."""
    if work.options.health_strategy == "none":
        return ""
    colours = health_values(work)
    present = {
        _health_colour(value.strip().lower(), colours)
        for name, value in node.attrs.items()
        if name.startswith("#health")
    }
    return next((colour for colour in ("RED", "YELLOW") if colour in present), "")


def _health_colour(value: str, colours: dict[str, int]) -> str:
    if value in ("red", "yellow"):
        return value.upper()
    number = colours["green"] if value == "green" else score_or_none(value)
    if number is None:
        return ""
    if number <= colours["red"]:
        return "RED"
    is_yellow = number <= colours["yellow"] and colours["yellow"] != colours["green"]
    return "YELLOW" if is_yellow else ""


def is_active(rsc: Resource, *, partly: bool) -> bool:
    """Return whether everything in *rsc* is active, or with *partly*, anything."""
    if isinstance(rsc, Primitive):
        return any(node.unclean or node.online or not rsc.managed for node in rsc.active)
    activity = (is_active(child, partly=partly) for child in rsc.children)
    return any(activity) if partly else all(activity)


def is_disabled(rsc: Resource) -> bool:
    """Return whether `target-role` keeps *rsc* from running or from being promoted."""
    if UNREACHABLE_META in rsc.meta:
        return False
    role = role_of(rsc.meta.get("target-role"))
    return role == Role.STOPPED or (role == Role.UNPROMOTED and rsc.top.promotable)


def configured_role(clone: Clone) -> Role:
    """Return the `target-role` of *clone*, or else of its first instance."""
    text = clone.meta.get("target-role")
    if text is None and clone.children:
        text = clone.children[0].meta.get("target-role")
    return role_of(text) or Role.UNKNOWN


def shown_name(rsc: Primitive) -> str:
    """Return the displayed id: anonymous instances have no number."""
    if rsc.instance is not None and not rsc.globally_unique and not rsc.internal:
        return rsc.base_id
    return rsc.id


def shown_role(rsc: Primitive) -> Role:
    """Return the displayed role: in a promotable clone, Started is Unpromoted."""
    if rsc.role == Role.STARTED and rsc.top.promotable:
        return Role.UNPROMOTED
    return rsc.role


def instance_counts(work: WorkingSet, tops: list[Resource] | None = None) -> tuple[int, int, int]:
    """Return the number of all, disabled and blocked primitives; with *tops*, of those in them."""
    total = disabled = blocked = 0
    counted = work.resources if tops is None else tops
    for top in counted:
        for rsc in top.primitives():
            if rsc.removed and rsc.role == Role.STOPPED:
                continue
            total += 1
            disabled += is_disabled(rsc)
            blocked += rsc.blocked
    return total, disabled, blocked


def _active_nodes(rsc: Resource) -> list[Node]:
    return list(dict.fromkeys(node for member in rsc.primitives() for node in member.active))


def _management_words(rsc: Resource) -> list[str]:
    if rsc.maintenance:
        return ["lost" if any(node.is_lost for node in _active_nodes(rsc)) else "maintenance"]
    return [] if rsc.managed else ["unmanaged"]


def _in_parentheses(words: Iterable[str]) -> str:
    text = ", ".join(words)
    return f" ({text})" if text else ""
