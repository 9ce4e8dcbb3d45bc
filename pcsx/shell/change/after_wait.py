"""Find out where a resource is running after a command has waited for the cluster.

The scheduler is imported lazily, because most commands do not wait.
"""

from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.running import nodes_of


def nodes_running(run: Run, id: str) -> list[str]:
    """Return the nodes on which the resource *id* runs now."""
    run.reread()
    return nodes_of(run.cib(), id)
