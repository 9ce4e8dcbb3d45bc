"""`cluster setup --fencing`, and the choices that setup lists without that option."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Final

from pcsx.common.fencing_hardware import (
    ENABLE_COMMAND,
    FencingHardware,
    WatchdogSearch,
)
from pcsx.errors import PcsxError
from pcsx.protocol import GetStatus
from pcsx.readiness.watchdogs import check_watchdog
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
lazy from pcsx.cib.properties.cluster_options import cluster_options
lazy from pcsx.shell.procedures.watchdogs import (
    disable_fencing,
    enable_watchdog_fencing,
    read_hardware,
)

_SEARCHES: Final = {
    "watchdog": WatchdogSearch.HARDWARE,
    "softdog": WatchdogSearch.SOFTDOG,
    "devices": WatchdogSearch.NONE,
    "none": WatchdogSearch.NONE,
}


def requested_search(run: Run) -> WatchdogSearch:
    """Return the watchdogs that `--fencing` asks for."""
    method = run.option("fencing") or "none"
    if method not in _SEARCHES:
        raise wrong_words(f"--fencing must be watchdog, softdog, devices or none, not '{method}'")
    return _SEARCHES[method]


def current_method(run: Run) -> str:
    """Return the value of `--fencing` that describes the cluster, or "" if there is none."""
    run.reread()
    options = cluster_options(run.cib())
    if not options.fencing_enabled:
        return "none"
    if not options.watchdog_timeout_ms:
        return ""
    return "softdog" if options.watchdog_search is WatchdogSearch.SOFTDOG else "watchdog"


def apply_fencing(run: Run) -> None:
    """Configure the running cluster as `--fencing` says."""
    current = current_method(run)
    if search := requested_search(run):
        enable_watchdog_fencing(run, search)
    elif run.option("fencing") == "none" and current != "none" and run.acts("turn fencing off"):
        disable_fencing(run)


def enable_default_fencing(run: Run) -> None:
    """Use the watchdogs of a new cluster, if it has three or more nodes and each has one.

    A BMC loses power with its server, so without them that failure would never be recovered.
    """
    try:
        nodes = run.source.call(GetStatus())["nodes"]
        machines = read_hardware(run, nodes).values()
        # A watchdog in pcsx.toml has no driver here. Its administrator decides what it is for.
        found = [machine for machine in machines if machine.get("driver")]
        if len(found) == len(nodes) >= 3 and _can_arm(found, WatchdogSearch.HARDWARE):
            enable_watchdog_fencing(run, WatchdogSearch.HARDWARE)
    except PcsxError as error:  # the setup has succeeded, and did not ask for this
        run.warn(f"watchdog fencing could not be enabled ({error})", code="watchdog-missing")
    run.mark_changed()


def _can_arm(machines: Collection[FencingHardware], search: WatchdogSearch) -> bool:
    return not any(any(check_watchdog("", machine, search)) for machine in machines)


def print_choices(run: Run) -> None:
    """Say what a new cluster still needs in order to fail over."""
    with suppress(PcsxError):  # the setup has succeeded, with or without this advice
        status = run.source.call(GetStatus())
        nodes = status["nodes"]
        has_leases = status["cluster"]["fencing"].get("has_leases")
        has_fencing = has_leases or current_method(run) or run.option("cloud")
        if not has_fencing:
            choices = dict(list_choices(read_hardware(run, nodes).values()))
            run.note("No service will start until you choose how a lost node is fenced:")
            for command, purpose in choices.items():
                run.note(f"  {command:<{max(map(len, choices))}}  {purpose}")
        if len(nodes) == 2 and not run.option("cloud"):
            run.note(
                "Without a fence device, two nodes need a witness to fail over (see pcsx quorum "
                "witness --help). The exception is a service that can safely run twice for a "
                "moment, such as a virtual IP. Create it with: meta requires=nothing"
            )
        if has_fencing:
            run.note("To run your own program, use: pcsx recipe app ID command=PROGRAM ip=ADDRESS")


def list_choices(machines: Collection[FencingHardware]) -> Iterator[tuple[str, str]]:
    """Yield the command and the purpose of each way to fence that fits all *machines*."""
    if all(machine.get("has_bmc") for machine in machines):
        yield "pcsx stonith describe fence_pcsx_ipmi", "with each node's BMC"
    elif all(machine.get("is_virtual") for machine in machines):
        yield "pcsx stonith list", "with the fence agent of your hypervisor or cloud"
    else:
        yield "pcsx stonith list", "with a fence device, such as a switched PDU"
    condition = ", after you add a witness" if len(machines) == 2 else ""
    if _can_arm(machines, WatchdogSearch.HARDWARE):
        yield ENABLE_COMMAND, f"with each node's watchdog{condition}"
    elif _can_arm(machines, WatchdogSearch.SOFTDOG):
        yield f"{ENABLE_COMMAND} --softdog", f"with a less reliable software watchdog{condition}"
    yield "pcsx property set stonith-enabled=false", "not at all, so a service can run twice"
