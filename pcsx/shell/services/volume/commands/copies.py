"""`volume grow`, `relocate`, `rebuild` and `promote`. Each makes a request, and the agents act."""

from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, read, resources
from pcsx.cib.properties.attributes import permanent_attributes
from pcsx.errors import Failed, Finding, PcsxError, unknown
from pcsx.services.volume import suitability
from pcsx.services.volume.configured import ConfiguredVolume, format_size, read_record
from pcsx.services.volume.record import COPY_REQUEST, loss_request, record_name
from pcsx.services.volume.settings import parse_size
from pcsx.shell.agents.machine_facts import facts_of
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.volume.commands.lookup import (
    STATUS_HINT,
    Instances,
    find_primary,
    find_volume,
    read_instances,
    wait_until,
)
from pcsx.text.listing import listed


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("grow", usage="[ID] SIZE")(grow)
    level.verb("relocate", usage="[ID] NODE")(relocate)
    level.verb("rebuild", usage="[ID] NODE")(rebuild)
    options = {"accept-loss": "Promote the copy, although it lacks the latest writes."}
    level.verb("promote", usage="[ID] NODE", options=options)(promote)


def grow(run: Run, words: list[str]) -> None:
    """Enlarge a volume while its service is running. A volume cannot shrink.

    SIZE is the new size, or with a plus sign, what to add. A volume on a device needs no command,
    because it grows when you have enlarged the devices of both copies.

    \b
    Example:
        pcsx volume grow shop 20G --wait
    """
    *ids, text = words
    volume = find_volume(run.cib(), *ids)
    if volume.device:
        hint = "Enlarge the device on both nodes with a copy. The volume then grows automatically."
        raise Failed(f"{volume.id} is on {volume.device}, which decides its size", hint)

    old_bytes = volume.size_bytes if text.startswith("+") else 0
    try:
        size_bytes = parse_size(text.removeprefix("+"), added_to=old_bytes)
    except ValueError as error:
        raise Failed(str(error)) from None
    if text.startswith("+"):
        text = f"{size_bytes >> 20}M"

    run.give({"id": volume.id, "size_bytes": size_bytes})
    if size_bytes == volume.size_bytes:
        run.mark_no_change()
        run.note(f"{volume.id} already has the size {format_size(size_bytes)}.")
        return
    if size_bytes < volume.size_bytes and volume.record is not None:
        size = format_size(volume.size_bytes)
        raise Failed(f"{volume.id} has the size {size}, and cannot shrink")

    before_bytes = _find_size(read_instances(run, volume)) if run.is_live else 0
    run.change(
        lambda cib: resources.update(cib, volume.primitive, instance={"size": text}, meta={})
    )

    goal = f"{volume.id} has grown, which needs both copies"
    wait_until(run, volume, goal, lambda instances: _find_size(instances) > before_bytes)
    if run.is_live and run.wait_s is None and not run.flag("dry-run"):
        run.note(
            f"{volume.id} will grow to {format_size(size_bytes)} as soon as both copies are "
            "connected. To see its size, run pcsx volume status."
        )


def _find_size(instances: Instances) -> int:
    """Return the size of the file system, or 0 without a primary."""
    states = (instance.state for instance in instances.values())
    return max((state["size_bytes"] or 0 for state in states if state), default=0)


def relocate(run: Run, words: list[str]) -> None:
    """Bring the standby copy to NODE, so that the service can move there.

    The service keeps running, but has only one current copy until the new one is complete.

    \b
    Example:
        pcsx volume relocate shop n3 --wait
    """
    volume, node, instances = _find_instance(run, words)
    primary = find_primary(instances)
    run.give({"id": volume.id, "node": node, "primary": primary})

    if instances[node].is_current:
        run.mark_no_change()
        run.note(f"{node} already has an up-to-date copy of {volume.id}.")
        return
    _require_source(volume, primary)

    state = instances[node].state
    if state and state["resync_percent"] is not None:  # a request would start that over
        run.mark_no_change()
        run.note(f"{node} already has {state['resync_percent']}% of a copy.")
    else:
        _check_room(run, volume, node)
        run.change(lambda cib: _with_request(cib, volume, node, COPY_REQUEST))

    def has_copy(instances: Instances) -> bool:
        return node in instances and instances[node].is_current

    wait_until(run, volume, f"{node} has an up-to-date copy", has_copy)


def rebuild(run: Run, words: list[str]) -> None:
    """Discard the standby copy on NODE, and build it again from the primary's.

    Only the blocks that differ are sent, and they are not kept; see also `pcsx volume verify`. The
    service keeps running, but has only one current copy until the new one is complete.

    \b
    Example:
        pcsx volume rebuild shop n2 --wait
    """
    volume, node, instances = _find_instance(run, words)
    primary = find_primary(instances)
    run.give({"id": volume.id, "node": node, "primary": primary})

    if volume.record is None or node not in volume.record.nodes:
        hint = f"To bring one there, run: pcsx volume relocate {volume.id} {node}"
        raise Failed(f"{node} has no copy of {volume.id}", hint)
    if node == primary:
        standby = volume.record.peer_of(node) or "NODE"
        hint = f"Switch over first: pcsx resource move {volume.id} {standby} --promoted"
        raise Failed(f"the copy on {node} is in use", hint)
    _require_source(volume, primary)

    old_token = volume.record.token_of(node)
    run.change(lambda cib: _with_request(cib, volume, node, COPY_REQUEST))

    def has_new_copy(instances: Instances) -> bool:
        record = read_record(run.cib(), volume.name)
        is_new = (
            record is not None and record.token_of(node) != old_token and node in record.current
        )
        return is_new and node in instances and instances[node].is_current

    wait_until(run, volume, f"{node} has a new, up-to-date copy", has_new_copy)


def _require_source(volume: ConfiguredVolume, primary: str) -> None:
    if not primary:
        raise Failed(f"{volume.id} has no primary to copy from", STATUS_HINT)

    # The standby's copy would be given up while it is the only good one.
    if volume.record and primary not in volume.record.current:
        raise Failed(f"the copy on {primary} is still being resynchronized", STATUS_HINT)


def _check_room(run: Run, volume: ConfiguredVolume, node: str) -> None:
    """Refuse a request that *node* could not fulfil, and that would wait there unnoticed."""
    facts = facts_of(node)
    try:
        inspection = suitability.inspect_node(facts, [])
        own_bytes = inspection["images"].get(volume.name)
        unmet_needs = [*suitability.check_space(inspection, volume.size_bytes - (own_bytes or 0))]
        if volume.device and own_bytes is None:
            unmet_needs = [*suitability.check_device(facts, volume.device)]
    except PcsxError as error:
        run.warn(f"{node} could not be checked ({error})", code="not-checked")
        return

    run.judge(
        Finding.error("volume-size", volume.id, f"on {node}, {unmet.text}", force="volume-size")
        for unmet in unmet_needs
    )


def promote(run: Run, words: list[str]) -> None:
    """Serve a stale copy, and lose the writes that only the other copy has.

    Use this only if the node with the latest data will not return. Without --accept-loss, it only
    shows what would be lost. If that node does return, its copy is set aside, not overwritten.

    \b
    Example:
        pcsx volume promote shop n2 --accept-loss --wait
    """
    volume, node, instances = _find_instance(run, words)
    if instances[node].is_primary and run.is_settled(f"{node} is the primary"):
        return
    if primary := find_primary(instances):
        hint = f"To switch over, run: pcsx resource move {volume.id} {node} --promoted"
        raise Failed(f"{volume.id} is in use on {primary}, so nothing needs to be forced", hint)
    if current := [name for name, instance in instances.items() if instance.is_current]:
        text = f"{listed(current)} has an up-to-date copy, so nothing needs to be forced"
        raise Failed(text, f"To see why it is not promoted, run: pcsx why {volume.id}")

    state = instances[node].state
    if state is None or state["role"] == "spare":
        raise Failed(f"{node} has no copy of {volume.id}", "pcsx volume status")

    loss = _describe_loss(volume, node)
    run.give({"id": volume.id, "node": node, "loss": loss})
    run.print(loss)
    if not run.flag("accept-loss"):
        hint = "To accept that, run the command again with --accept-loss."
        raise Failed(f"{node} was not promoted", hint)

    def request(cib: Cib) -> Cib:
        if read_record(cib, volume.name) != volume.record:
            raise Failed(f"the state of {volume.id} has just changed", "pcsx volume status")
        return _with_request(cib, volume, node, loss_request(volume.record))

    run.change(request)
    wait_until(run, volume, f"{node} is promoted", lambda now: find_primary(now) == node)


def _describe_loss(volume: ConfiguredVolume, node: str) -> str:
    record = volume.record
    if record is None or node in record.current:
        return f"It is unknown whether the copy on {node} has all writes. Any others would be lost."

    holders = listed(sorted(record.current))
    loss = f"All writes on {holders} since {node} lost contact would be lost."
    since_s = record.stale_since or record.lost_since
    if not since_s:
        return loss

    moment = datetime.fromtimestamp(since_s, UTC).astimezone()
    return f"{loss} The disconnection was recorded at {moment:%F %T %Z}."


def _find_instance(run: Run, words: list[str]) -> tuple[ConfiguredVolume, str, Instances]:
    """Return the volume and the node that *words* name, and the running instances."""
    *ids, node = words
    run.mark_irreversible()

    volume = find_volume(run.cib(), *ids)
    names = read.node_names(run.cib())
    if node not in names:
        raise Failed(*unknown("node", node, names, f"Nodes: {', '.join(names)}"))

    instances = read_instances(run, volume)
    if node not in instances:
        hint = f"To see why, run: pcsx why {volume.id} --on {node}"
        raise Failed(f"{volume.id} is not running on {node}", hint)
    return volume, node, instances


def _with_request(cib: Cib, volume: ConfiguredVolume, node: str, request: str) -> Cib:
    """Return *cib* with a request for *node*. It replaces any for another node."""
    attribute = record_name(volume.name)
    for other in read.node_names(cib):
        if other != node and attribute in permanent_attributes(cib, other, "instance_attributes"):
            cib = nodes.set_attributes(cib, other, {attribute: ""})
    return nodes.set_attributes(cib, node, {attribute: request})
