"""Move all services off nodes: for a drain, a rolling update, and a node's stop or removal."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress

from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes
from pcsx.errors import Failed, PcsxError
from pcsx.shell.change.temporary import STANDBY, commit_step, retry, temporary_change
from pcsx.shell.core.run import Run
from pcsx.shell.nodes.transient import clear_overrides, set_transient, transient_value
from pcsx.shell.procedures import migrations
from pcsx.values import parse_bool
lazy from pcsx.shell.change.waiting import wait_only_for_affected
lazy from pcsx.shell.procedures.rollback import verified


@contextmanager
def evacuated(run: Run, names: Sequence[str], limit_s: float) -> Iterator[None]:
    """Hold the nodes *names* in standby, and run the block once their services have left.

    Within a verification, the services must also work on their new nodes. The standby ends with
    the block, unless that calls `keep_standby`, or an administrator has set it too.
    """
    run.reread()
    run.wanted.empty_nodes.extend(names)
    wait_only_for_affected(run, run.wanted)  # if they are in standby already
    active = _not_in_standby(run.cib(), names)

    def hold(base: Cib) -> Cib:
        return nodes.set_on_all(base, active, {"standby": STANDBY})

    with temporary_change(run, hold, limit_s) if active else nullcontext():
        clear_overrides(run, names, "standby", on=True)
        migrations.retry_migrations(run, migrations.stuck_guests(run.cib(), hosts=names))
        retry(lambda: run.settle(limit_s))
        if run.verification:
            run.verification.verify()
        run.reread()
        yield


def keep_standby(run: Run, names: Sequence[str]) -> None:
    """Make the standby of the `evacuated` nodes *names* permanent."""

    def keep(base: Cib) -> Cib:
        for name in _not_in_standby(base, names):  # services may be returning to it
            raise Failed(f"{name} was taken out of standby meanwhile", "pcsx history")
        return nodes.set_on_all(base, [*names], {"standby": "on"})

    commit_step(run, keep)


def _not_in_standby(cib: Cib, names: Sequence[str]) -> list[str]:
    attributes = nodes.attributes(cib)
    return [name for name in names if not parse_bool(attributes.get(name, {}).get("standby", ""))]


@contextmanager
def leaving(run: Run, names: Sequence[str], limit_s: float, *, verifies: bool) -> Iterator[None]:
    """Evacuate the nodes that the block stops, if they have guests or the caller *verifies*.

    A node that has begun to leave cannot take a service back, and restarts a guest whose migration
    fails. `--force` accepts that. The standby becomes transient, so it ends when the node leaves.
    """
    hosts = [] if run.force else migrations.hosts_to_drain(run.cib(), names, always=verifies)
    unmarked = [host for host in hosts if transient_value(run.cib(), host, "standby") is None]

    try:
        if hosts:
            run.note(f"Moving the services off {', '.join(hosts)}...")
            verification = verified(run, accepts_stops=True) if verifies else nullcontext()
            with verification, evacuated(run, hosts, limit_s):
                hint = "No node was stopped. To restart these guests on other hosts, use --force."
                migrations.require_migrated(run.cib(), hosts=hosts, hint=hint)
                for host in hosts:
                    set_transient(run, host, "standby", "on")
        yield
    except BaseException:
        for host in unmarked:
            with suppress(PcsxError):  # it may have left meanwhile
                run.reread()
                set_transient(run, host, "standby", None)
        raise
