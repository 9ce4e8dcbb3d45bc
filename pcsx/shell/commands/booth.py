"""`pcsx booth`: the configuration files of the booth ticket manager, and the resources that run it.

booth itself grants tickets to sites, and passes its decisions to the cluster with `crm_ticket`.
"""

import os
from pathlib import Path
from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.cib.edit.delete import delete
from pcsx.errors import Failed, Finding, NoCluster, PcsxError, Refused
from pcsx.shell.base.called import is_called
from pcsx.shell.base.files import read_text
from pcsx.shell.commands import ticket as by_hand
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported
from pcsx.shell.foreign.booth_conf import BoothConf, peer_findings, ticket_findings
from pcsx.system.files import write_atomically
lazy from pcsx.cib.resources.required_stops import without_ticket
lazy from pcsx.cib.resources.stop_time import stop_rules_of
lazy from pcsx.shell.change.idempotence import IdempotentSource
lazy from pcsx.shell.commands.resource.create import create as create_resource

command = CommandGroup(
    "booth",
    """Configure the booth ticket manager for multi-site clusters.

    \b
    Example: two sites and an arbitrator, which only votes
        pcsx booth setup sites 192.0.2.1 198.51.100.1 arbitrators 203.0.113.1
        pcsx booth ticket add sales expire=600
        pcsx booth create ip 192.0.2.1
    """,
    default="config",
)
DIRECTORY: Final = "/etc/booth"
FILES: Final = {
    "booth-conf": "The path to the booth configuration file.",
    "booth-key": "The path to the booth key file.",
    "name": "Name of the booth configuration.",
}
KEY_BYTES: Final = 64
ACQUIRE_AFTER_MIN_S: Final = 120
"""It leaves room for services that are tied to the ticket later."""
_REACTION_S: Final = 10


def _paths(run: Run) -> tuple[Path, Path, str]:
    """Return the paths of the configuration and the key, and the key's path for `authfile`."""
    conf = run.option("booth-conf")
    key = run.option("booth-key")
    if bool(conf) != bool(key):
        present, missing = ("booth-conf", "booth-key") if conf else ("booth-key", "booth-conf")
        raise wrong_words(f"When --{present} is specified, --{missing} must be specified as well")
    name = run.option("name", "booth")
    if not name or "/" in name or name.startswith("."):
        raise wrong_words(f"invalid booth name '{name}': it must be usable as a file name")
    base = Path(DIRECTORY)
    return (
        Path(conf) if conf else base / f"{name}.conf",
        Path(key) if key else base / f"{name}.key",
        key or str(base / f"{name}.key"),
    )


def _read_conf(run: Run) -> BoothConf:
    path = _paths(run)[0]
    try:
        text = read_text(str(path))
    except Failed as error:
        raise Failed(
            f"cannot load the booth configuration: {error}",
            error.hint or "To create it, run: pcsx booth setup sites ADDRESS ADDRESS...",
        ) from error
    return BoothConf.parsed(text, str(path))


def _write(run: Run, path: Path, data: bytes, *, mode: int) -> None:
    run.mark_changed()
    if not run.acts(f"write {path}"):
        return
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, data, mode=mode)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error


@command.verb(
    "setup",
    usage="sites ADDRESS ADDRESS... [arbitrators ADDRESS...]",
    intent=Intent.LOCAL,
    options=FILES,
)
def setup(run: Run, words: list[str]) -> None:
    """Create a booth configuration and key. The total number of sites and arbitrators must be odd.

    \b
    Example:
        pcsx booth setup sites 192.0.2.1 198.51.100.1 arbitrators 203.0.113.1
    """
    parts = args.sections(words, ("sites", "arbitrators"))
    if not words or args.flat(parts.get("")):
        raise args.misused(run.usage)
    sites = args.flat(parts.get("sites"))
    arbitrators = args.flat(parts.get("arbitrators"))
    run.judge(peer_findings(sites, arbitrators))

    conf, key, authfile = _paths(run)
    present = [path for path in (conf, key) if path.exists()]
    run.judge(
        Finding.error("booth-exists", str(path), f"{path} already exists", force="booth-exists")
        for path in present
    )

    booth_conf = BoothConf(
        [
            ("authfile", authfile),
            *(("site", address) for address in sites),
            *(("arbitrator", address) for address in arbitrators),
        ]
    )
    _write(run, key, os.urandom(KEY_BYTES), mode=0o600)
    _write(run, conf, booth_conf.text().encode(), mode=0o644)
    if not run.flag("dry-run"):
        run.note(f"Wrote {conf} and {key}. Copy both to every site and arbitrator.", code="note")


@command.verb("config", usage="[NODE]", intent=Intent.READS, options=FILES)
def config(run: Run, words: list[str]) -> None:
    """Show booth's configuration on this node.

    \b
    Example:
        pcsx booth config
    """
    if words:
        raise Failed(
            "only this node's booth configuration can be shown", f"ssh {words[0]} pcsx booth config"
        )
    booth_conf = _read_conf(run)
    run.give(
        {
            "sites": booth_conf.values("site"),
            "arbitrators": booth_conf.values("arbitrator"),
            "tickets": {name: dict(options) for name, options in booth_conf.tickets.items()},
        }
    )
    run.print(booth_conf.text().rstrip("\n"))


@command.verb("destroy", usage="", intent=Intent.LOCAL, options=FILES)
def destroy(run: Run, words: list[str]) -> None:
    """Remove booth's files from this node. You must delete its resources first.

    \b
    Example:
        pcsx booth destroy
    """
    conf, key, _ = _paths(run)
    if _is_in_cluster(run, conf):
        raise Failed("booth is still configured in the cluster", "pcsx booth delete")
    existing = [path for path in (conf, key) if path.exists()]
    run.mark_changed_if(bool(existing))
    if run.flag("dry-run"):
        return

    for path in existing:
        try:
            path.unlink()
        except OSError as error:
            raise Failed(f"cannot remove {path}: {error.strerror}") from error


TICKET = CommandGroup("ticket", "Add and remove tickets in booth's configuration.")
command.add_command(TICKET)


@TICKET.verb("add", usage="TICKET [NAME=VALUE]...", options=FILES)
def add_ticket(run: Run, words: list[str]) -> None:
    """Add a ticket to booth's configuration.

    By default, acquire-after allows the services that need the ticket to stop, and is at least two
    minutes.

    \b
    Example:
        pcsx booth ticket add sales expire=600 timeout=10
    """
    name = words[0]
    options = args.pairs(words[1:])
    run.judge(ticket_findings(name, options))
    booth_conf = _read_conf(run)
    if name in booth_conf.tickets:
        text = f"booth ticket name '{name}' already exists in configuration"
        raise Refused([Finding.error("booth-ticket", name, text)])

    # With booth's own default of 0, the other site starts the services while they are stopping.
    is_automatic = options.get("mode", "").lower() != "manual"
    is_set = "acquire-after" in options or "acquire-after" in dict(
        booth_conf.tickets.get("__defaults__", ())
    )
    if is_automatic and not is_set and not is_called("pcs", "crm"):
        options["acquire-after"] = str(_choose_acquire_after_s(run, name))

    booth_conf.tickets[name] = list(options.items())
    _write(run, _paths(run)[0], booth_conf.text().encode(), mode=0o644)


def _choose_acquire_after_s(run: Run, ticket: str) -> int:
    """Return how long a site may need to stop the services of *ticket* after it has expired."""
    try:
        cib = run.cib()
    except PcsxError:  # an arbitrator has no cluster
        return ACQUIRE_AFTER_MIN_S

    required = without_ticket(cib, ticket, is_standby=False)
    ids = {*required.stopped, *required.demoted}
    stop_ms = sum(limit_ms for id, limit_ms in stop_rules_of(cib).limits if id in ids)
    return max(ACQUIRE_AFTER_MIN_S, stop_ms // 1000 + _REACTION_S)


@TICKET.verb("delete", "remove", usage="TICKET", intent=Intent.DELETES, options=FILES)
def delete_ticket(run: Run, words: list[str]) -> None:
    """Remove a ticket from booth's configuration.

    \b
    Example:
        pcsx booth ticket delete sales
    """
    booth_conf = _read_conf(run)
    if words[0] not in booth_conf.tickets:
        what = "booth ticket name"
        raise Refused([Finding.no_such("booth-ticket", what, words[0], booth_conf.tickets)])
    del booth_conf.tickets[words[0]]
    _write(run, _paths(run)[0], booth_conf.text().encode(), mode=0o644)


for _verb in ("standby", "unstandby", "cleanup"):
    TICKET.add_command(by_hand.command.commands[_verb], _verb)


def _is_in_cluster(run: Run, conf: Path) -> bool:
    try:
        return bool(_booth_resources(run.cib(), str(conf)))
    except NoCluster:
        return False  # an arbitrator is not in a cluster


def _booth_resources(cib: Cib, conf: str) -> list[str]:
    """Return the resources that run booth with the configuration *conf*."""
    return [
        id
        for id, agent in read.agents_everywhere(cib)
        if agent.rpartition(":")[2] == "booth-site"
        and read.parameters(cib, id).get("config", f"{DIRECTORY}/booth.conf") == conf
    ]


@command.verb("create", usage="ip ADDRESS", options={"name": "Name of the booth configuration."})
def create(run: Run, words: list[str]) -> None:
    """Create a group with a virtual IP and the booth service.

    \b
    Example:
        pcsx booth create ip 192.0.2.1
    """
    conf = str(_paths(run)[0])
    name = run.option("name", "booth")
    _read_conf(run)
    if _booth_resources(run.cib(), conf):
        raise Failed(f"booth instance '{name}' is already created as cluster resource")

    # Create both resources on a copy, so that they are committed as one change.
    in_memory = Run(run.argv, source=IdempotentSource(run.source, run.cib()))
    in_memory.take({name: value for name, value in run.given.items() if name in ("force", "json")})
    for id, agent, pair in (
        (f"booth-{name}-ip", "ocf:heartbeat:IPaddr2", f"ip={words[1]}"),
        (f"booth-{name}-service", "ocf:pacemaker:booth-site", f"config={conf}"),
    ):
        in_memory.take({"group": f"booth-{name}-group"})
        create_resource(in_memory, [id, agent, pair])

    run.adopt_findings(in_memory)
    edited = in_memory.cib()
    run.change(lambda _: edited)


@command.verb(
    "delete",
    "remove",
    usage="",
    intent=Intent.DELETES,
    options={"name": "Name of the booth configuration."},
)
def delete_resources(run: Run, words: list[str]) -> None:
    """Delete the resources that run booth.

    \b
    Example:
        pcsx booth delete
    """
    name = run.option("name", "booth")
    services = _booth_resources(run.cib(), str(_paths(run)[0]))
    if not services:
        raise Failed(f"booth instance '{name}' not found in cib")
    together = {service: service for service in services}
    # A group of just the virtual IP and booth, as `create` makes it, is deleted as a whole.
    for group, members in read.groups(run.cib()).items():
        if set(members) & together.keys() and len(members) == 2:
            together |= {group: group}
            services = [group, *(service for service in services if service not in members)]

    def change(base: Cib) -> Cib:
        for id in services:
            deleted = delete(base, id)
            base = deleted.cib
            for text in deleted.notes:
                run.note(text, code="removed", subject=id)
        return base

    run.change(change)


_NO_COPYING: Final = "pcsx does not copy booth's files between nodes"
_BOOTH_DECIDES: Final = "booth grants and revokes its own tickets"
unsupported.register(
    command,
    {
        "status": (
            "pcsx does not report booth's status",
            "Use booth status, booth peers or booth list.",
        ),
        "restart": (
            "booth's resources are restarted like any other resource",
            "pcsx resource restart ID",
        ),
        "pull": (_NO_COPYING, f"scp NODE:{DIRECTORY}/booth.* {DIRECTORY}/"),
        "sync": (_NO_COPYING, f"scp {DIRECTORY}/booth.* NODE:{DIRECTORY}/"),
        "ticket grant": (
            _BOOTH_DECIDES,
            "Run booth grant -s SITE TICKET. If you do not use booth, run: pcsx ticket grant "
            "TICKET",
        ),
        "ticket revoke": (
            _BOOTH_DECIDES,
            "Run booth revoke -s SITE TICKET. If you do not use booth, run: pcsx ticket "
            "revoke TICKET",
        ),
        **{
            verb: ("a booth arbitrator runs as a systemd service", f"systemctl {verb} booth@booth")
            for verb in ("enable", "disable", "start", "stop")
        },
    },
)
