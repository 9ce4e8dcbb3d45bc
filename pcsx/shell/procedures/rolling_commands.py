"""`pcsx node rolling`: update or reboot the nodes one at a time.

The node that is being updated holds the *turn*. The work itself is done in `rolling.py`.
"""

from pcsx.change.intent import Intent
from pcsx.errors import Failed
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.cib.edit import nodes, procedures
lazy from pcsx.shell.change.temporary import interruptible
lazy from pcsx.shell.procedures import machine, rolling_plan
lazy from pcsx.shell.procedures.rolling import RollingUpdate, await_rejoin
lazy from pcsx.shell.procedures.session import ProcedureSession, require


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    options = {"reboot": "Reboot after the command."}
    level.verb("rolling", usage="[COMMAND]...", intent=Intent.WAITS_ITSELF, options=options)(
        rolling
    )
    level.verb("rolling-release", usage="NODE", options={})(release)
    level.verb("rolling-resume", options={}, intent=Intent.WAITS_ITSELF)(resume)


def rolling(run: Run, words: list[str]) -> None:
    """Update the nodes one at a time. Run this command on all nodes at once.

    Each node enters standby when its turn comes and the cluster is ready for a failover. Once its
    services pass their health checks on other nodes, the node runs COMMAND, and reboots if you
    specified --reboot. It then verifies that it can run the services, leaves standby, and lets the
    next node proceed. The first node to be updated also acts as a canary: each service that has a
    health check is run on it for 15 s. A node that was already in standby stays in standby.

    If the update fails on a node, the other nodes do not proceed, so the update cannot break a
    second node. Repeat the command on the failed node, or use pcsx node rolling-release to let the
    others continue. With --wait=N, a node waits up to N seconds for its turn instead of one day.

    \b
    Example:
        pcsx node rolling --reboot -- apt-get -y dist-upgrade
    """
    reboots = run.flag("reboot")
    if not words and not reboots:
        raise wrong_words("missing command or --reboot: pcsx node rolling [--reboot] -- COMMAND...")
    if words and "--" not in run.argv:  # pcsx would mistake the command's options for its own
        raise wrong_words("the command must follow --: pcsx node rolling [--reboot] -- COMMAND...")

    session = ProcedureSession(run)
    machine.check_prerequisites(words, reboots=reboots)
    steps = [f"move the services off {session.me}", *(f"run {program}" for program in words[:1])]
    if reboots:
        steps.append("reboot")
    if not run.acts(f"{', '.join(steps)} and bring the node back online"):
        status = session.status()
        require(lambda: rolling_plan.refusal_reason(status, session.me))
        if blocker := rolling_plan.wait_reason(status, session.me):
            run.print(f"The update would have to wait first: {blocker.why}.")
        return

    try:
        with interruptible(), machine.update_lock(waits=False):
            state = RollingUpdate(session, words, reboots=reboots).begin()
    except KeyboardInterrupt:
        raise Failed(f"interrupted while {session.me} was waiting for its turn") from None
    _report(run, session.me, state)


def resume(run: Run, words: list[str]) -> None:
    """Finish this node's rolling update after the reboot, and let the next node proceed.

    pcsx-rolling.service runs this at boot. Scripts can also run it to wait for the result. The
    command succeeds if this node's turn has ended.

    \b
    Example:
        pcsx node rolling-resume
    """
    run.live_only("it waits for the cluster")
    if run.acts("check this node and let the next node proceed"):
        with interruptible(), machine.update_lock(waits=True):
            session = await_rejoin(run)
            _report(run, session.me, RollingUpdate(session).resume())


def _report(run: Run, node: str, state: str) -> None:
    run.give({"node": node, "state": state})
    texts = {
        "done": "has been updated, and the next node can proceed",
        "idle": "is not being updated",
    }
    run.print(f"{node} {texts.get(state, f'is {state}')}.")


def release(run: Run, words: list[str]) -> None:
    """End a node's turn in a rolling update, so that the other nodes can proceed.

    The node stays in standby until you run `pcsx node unstandby`. If its update command is still
    running, the node will not reboot afterwards.

    \b
    Example:
        pcsx node rolling-release n2
    """
    node = words[0]
    if run.change(lambda base: procedures.without_turn(base, node)):
        run.done(f"Ended {node}'s turn in the rolling update.")
        if nodes.attributes(run.cib())[node].get("standby") == "on":
            run.done(f"It remains in standby. To bring it back, run: pcsx node unstandby {node}")
    else:
        run.note(f"{node} is not being updated.")
