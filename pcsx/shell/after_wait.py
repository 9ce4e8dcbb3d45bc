"""Where a resource runs after a command has waited for the cluster, and why it does not run.

The scheduler is imported late: most commands do not wait.
"""

from __future__ import annotations

from datetime import datetime

from pcsx.errors import Failed, PcsxError
from pcsx.shell.core.run import Run


def nodes_running(run: Run, id: str) -> list[str]:
    """Return the nodes on which the resource *id* runs now."""
    from pcsx.shell.output.running import nodes_of

    run.reread()
    return nodes_of(run.cib(), id)


def expect_state(run: Run, id: str, *, running: bool) -> None:
    """After `--wait`, print where *id* runs, and raise if it is not in the wanted state."""
    if run.wait_s is None or not run.is_live or run.flag("dry-run"):
        return
    from pcsx.pe.state import NO_DEVICE, TWO_WAYS_OUT
    from pcsx.shell.output.running import failed_on, lacks_fencing

    where = nodes_running(run, id)
    failed = failed_on(run.cib(), id) if running else []
    if failed:
        raise Failed(f"Resource '{id}' has failed on: {', '.join(failed)}", _why(run, id))
    if running and not where:
        text = f"Resource '{id}' is not running on any node"
        if lacks_fencing(run.cib()):
            raise Failed(f"{text}: {NO_DEVICE}", TWO_WAYS_OUT)
        raise Failed(text, _why(run, id))
    if where:
        run.note(f"Resource '{id}' is running on: {', '.join(where)}.")
        if not running:
            raise Failed(f"Resource '{id}' still runs on: {', '.join(where)}")
    else:
        run.note(f"Resource '{id}' is not running on any node")


def _why(run: Run, id: str) -> str:
    """Return the reason why *id* does not run, and the command that prints it again."""
    from pcsx.shell.preview.explain import CibExplanation

    command = f"pcsx why {id}"
    try:
        return "\n".join(
            [*CibExplanation(run.cib(), datetime.now().astimezone()).of_resource(id), command]
        )
    except PcsxError:
        return command
