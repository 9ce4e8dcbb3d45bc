"""`stonith level`: the fencing topology, or which devices are tried together and in what order."""

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import levels, read
from pcsx.cib.edit.levels import LevelTarget
from pcsx.cib.nodes.fence_reach import is_configured_for
from pcsx.cib.nodes.fencing import DeviceLevel, devices_of
from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.base.called import is_called
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.output.levels import level_commands, level_lines, levels_object


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "level",
        "Configure the order in which devices fence a node.",
        default="config",
        intent=Intent.CONFIG,
    )

    group.verb(
        "config",
        "show",
        options={"output-format": "The output format: text, cmd or json.", "full": IGNORED},
    )(config)
    group.verb("add", usage="LEVEL TARGET DEVICE... [id=ID]")(add)
    group.verb(
        "delete",
        "remove",
        usage="LEVEL [[target] TARGET] [[stonith] DEVICE...]",
        intent=Intent.DELETES,
    )(delete)
    group.verb("clear", usage="[[target] TARGET] [[stonith] DEVICE...]", intent=Intent.DELETES)(
        clear
    )
    group.verb("verify")(verify)

    level.add_command(group)


def config(run: Run, words: list[str]) -> None:
    """Show the fencing levels of every target.

    \b
    Example:
        pcsx stonith level config
    """
    configured = levels.levels(run.cib())
    run.give(
        [
            {
                "id": level.id,
                "level": level.index,
                "target": level.target.text,
                "devices": list(level.devices),
            }
            for level in configured
        ]
    )
    form = run.output_format
    if form == "json":
        run.print(json.dumps(levels_object(configured)))
        return
    lines = level_commands(configured) if form == "cmd" else level_lines(configured)
    if lines:
        run.print((";\n" if form == "cmd" else "\n").join(lines))


def add(run: Run, words: list[str]) -> None:
    """Add a fencing level. All of its devices are used if every lower level has failed.

    The target is a node, `regexp%PATTERN` or `attrib%NAME=VALUE`.

    \b
    Example:
        pcsx stonith level add 2 n1 pdu-a pdu-b
    """
    index = _parse_level(words[0])
    target = LevelTarget.parse(words[1])
    id_words = [word for word in words[2:] if word.startswith("id=")]
    devices = _parse_devices(word for word in words[2:] if word not in id_words)
    id = id_words[-1].removeprefix("id=") if id_words else ""
    if not devices:
        raise args.misused(run.usage)
    findings = [*_check_references(run.cib(), target, devices)]
    if not is_called("pcs"):  # callers of pcs parse the output
        findings += _useless_devices(run.cib(), target, devices)
    run.judge(findings)
    run.change(lambda base: levels.add(base, index, target, devices, id=id))


def _parse_level(text: str) -> int:
    if not (text.isascii() and text.isdigit() and int(text) > 0):
        raise wrong_words(f"'{text}' is not a valid level value, use a positive integer")
    return int(text)


def _parse_devices(words: Iterable[str]) -> list[str]:
    return [name for word in words for name in word.split(",") if name]


def _check_references(cib: Cib, target: LevelTarget, devices: Sequence[str]) -> Iterator[Finding]:
    missing = sorted(set(devices) - set(read.fence_devices(cib)))
    if missing:
        yield Finding.error(
            "no-such-device",
            missing[0],
            f"Stonith resource(s) {args.listed(missing)} do not exist",
            force="no-such-device",
        )
    if target.node and target.node not in read.node_names(cib):
        yield Finding.error(
            "no-such-node",
            target.node,
            f"Node '{target.node}' does not appear to exist in configuration",
            force="no-such-node",
        )


def _useless_devices(cib: Cib, target: LevelTarget, ids: Sequence[str]) -> Iterator[Finding]:
    """Warn about each device in *ids* that would make a level for *target* fail."""
    level = DeviceLevel(
        1, tuple(ids), target.node, target.pattern, (target.attribute, target.value)
    )
    configured = replace(devices_of(cib), levels=(level,))
    names = read.node_names(cib)
    targets = [name for name in names if configured.levels_for(name)]

    for id in dict.fromkeys(id for id in ids if id in read.fence_devices(cib)):
        device = configured.get(id)
        if device is None:
            unfenceable = targets
            why = "is disabled or cannot be run"
        elif unfenceable := [name for name in targets if is_configured_for(device, name) is False]:
            why = "is configured only for other nodes. Check its pcmk_host_list and pcmk_host_map"
        else:
            usable_from = {*names} - {*device.banned}
            # A device cannot fence a target if that is the only node that may run it.
            unfenceable = [name for name in targets if device.banned and usable_from <= {name}]
            why = "is banned from all other nodes"

        if unfenceable:
            text = (
                f"This level cannot fence {', '.join(unfenceable)}, because the device {id} {why}"
            )
            yield Finding.warning("cannot-fence", id, text)


def delete(run: Run, words: list[str]) -> None:
    """Delete the levels with this number, optionally only for one target or set of devices.

    \b
    Example:
        pcsx stonith level delete 2 target n1
    """
    index = _parse_level(words[0])
    target, devices = _parse_selection(run, words[1:])
    _delete(run, index, target, devices)


def _parse_selection(run: Run, words: list[str]) -> tuple[LevelTarget | None, list[str]]:
    """Parse the target and the devices, with keywords or in the older form without them."""
    if not words:
        return None, []
    if words[0] not in ("target", "stonith"):
        known = set(read.fence_devices(run.cib()))
        if words[0] in known and words[0] not in read.node_names(run.cib()):
            return None, _parse_devices(words)
        return LevelTarget.parse(words[0]), _parse_devices(words[1:])
    parts = args.sections(words, ("target", "stonith"), once=("target", "stonith"))
    targets = args.flat(parts.get("target"))
    if len(targets) > 1 or ("target" in parts and not targets):
        raise args.misused(run.usage)
    target = LevelTarget.parse(targets[0]) if targets else None
    return target, _parse_devices(args.flat(parts.get("stonith")))


def _delete(run: Run, index: int, target: LevelTarget | None, devices: Sequence[str]) -> None:
    def change(base: Cib) -> Cib:
        new, count = levels.delete(base, index=index, target=target, devices=devices)
        if not count and not run.flag("idempotent"):
            about = f" for '{target.text}'" if target is not None else ""
            using = f" with device(s) {args.listed(devices)}" if devices else ""
            raise Failed(f"Fencing level{about} at level '{index}'{using} does not exist")
        return new

    run.change(change)


def clear(run: Run, words: list[str]) -> None:
    """Delete all levels, or only those for one target or set of devices.

    \b
    Example:
        pcsx stonith level clear target n1
    """
    target, devices = _parse_selection(run, words)

    def change(base: Cib) -> Cib:
        new, count = levels.delete(base, target=target, devices=devices)
        if not count and words[:1] in (["target"], ["stonith"]):
            about = f" for '{target.text}'" if target is not None else ""
            using = f" with device(s) {args.listed(devices)}" if devices else ""
            text = f"Fencing level{about}{using} does not exist"
            raise Refused([Finding.error("no-such-level", "", text)])
        return new

    run.change(change)


def verify(run: Run, words: list[str]) -> None:
    """Check that every device and node that a fencing level refers to exists.

    \b
    Example:
        pcsx stonith level verify
    """
    faults: list[Finding] = []
    for level in levels.levels(run.cib()):
        faults += [
            Finding.error(f.code, f.subject, f.text)
            for f in _check_references(run.cib(), level.target, level.devices)
        ]
    run.judge(dict.fromkeys(faults))
