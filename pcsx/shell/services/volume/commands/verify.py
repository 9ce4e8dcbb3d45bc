"""`volume verify`: have the primary compare the copies now, and report the result."""

from pcsx.cib.edit import nodes
from pcsx.cib.properties.attributes import permanent_attributes
from pcsx.errors import Failed
from pcsx.services.volume.configured import ConfiguredVolume, read_integrity
from pcsx.services.volume.record import VERIFY_REQUEST, record_name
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
from pcsx.shell.services.volume.commands.status import describe_verification


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("verify", usage="[ID]")(verify)


def verify(run: Run, words: list[str]) -> None:
    """Compare the two copies block by block, while the service is running.

    This also happens automatically once a week. The standby gets the primary's version of each
    block that differs, and keeps its own in a file. With --wait, the exit status is 1 if any
    differed.

    \b
    Example:
        pcsx volume verify shop --wait=1h
    """
    run.mark_irreversible()

    volume = find_volume(run.cib(), *words)
    instances = read_instances(run, volume)
    primary = _require_two_copies(volume, instances)
    before = read_integrity(run.cib(), volume.name)
    run.give({"id": volume.id})

    attribute = record_name(volume.name)
    run.change(lambda cib: nodes.set_attributes(cib, primary, {attribute: VERIFY_REQUEST}))
    if run.flag("dry-run"):
        return
    if run.wait_s is None:
        run.note(f"Comparing the copies of {volume.id}. For the result, run: pcsx volume status")
        return

    def has_ended(_: Instances) -> bool:
        # The primary marks the verification as due before it removes the request.
        is_requested = attribute in permanent_attributes(run.cib(), primary, "instance_attributes")
        integrity = read_integrity(run.cib(), volume.name)
        is_new = integrity.verified_at != before.verified_at
        return is_new and bool(integrity.interval_began_at) and not is_requested

    wait_until(run, volume, f"the copies of {volume.id} have been compared", has_ended)
    _report(run, volume)


def _require_two_copies(volume: ConfiguredVolume, instances: Instances) -> str:
    """Return the primary, or raise `Failed` unless it can compare its copy with another."""
    primary = find_primary(instances)
    current = {node: instance for node, instance in instances.items() if instance.is_current}
    if not primary or len(current) < 2:
        raise Failed(f"{volume.id} needs a primary and two current copies for that", STATUS_HINT)
    return primary


def _report(run: Run, volume: ConfiguredVolume) -> None:
    integrity = read_integrity(run.cib(), volume.name)
    verification = describe_verification(integrity, None)
    run.give({"id": volume.id, "verification": verification})

    if verification["differences"]:
        hint = (
            "Check the service's data. The warning stays until a verification finds no difference."
        )
        raise Failed(integrity.describe_differences(), hint)
    run.print(f"The copies of {volume.id} are equal.")
