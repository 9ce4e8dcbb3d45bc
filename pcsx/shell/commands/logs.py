"""`pcsx logs`: a resource's journal and its agent's output, from the nodes where it ran."""

import time

from pcsx.change.intent import Intent
from pcsx.errors import Failed, NoCluster, PcsxError, did_you_mean
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.words import top_level_command
lazy from pcsx.cib.document import Cib
lazy from pcsx.cib.elements import RESOURCES
lazy from pcsx.pe.model import Primitive
lazy from pcsx.shell.agents.journal import ServiceJournal, read_journals
lazy from pcsx.shell.agents.machine_facts import facts_of
lazy from pcsx.shell.commands.resource.trace import (
    NodeOperation,
    add_causes,
    record_lines,
    resource_operations,
)
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.running import nodes_of, primitives_of, read_now
lazy from pcsx.shell.services.app.following import follow_logs


def show_logs(run: Run, words: list[str]) -> None:
    """Print the journals and the failed operations of the resource in *words*."""
    run.live_only("it queries the nodes")
    resource = words[0]
    node = (words[1:] or [""])[0]
    instances = primitives_of(read_now(run.cib()), resource)
    if not instances:
        raise _unknown_resource_error(run.cib(), resource)

    if run.flag("follow") and run.as_json:
        raise wrong_words("--follow never ends, so it has no result for --json")

    began_s = time.monotonic()
    journals: list[ServiceJournal] = []
    primitives = {instance.base_id: instance for instance in instances}
    operations = resource_operations(run, [*primitives], node)
    fault_lines = add_causes(run, operations, [*primitives], node)
    for id, primitive in primitives.items():
        # A failure without a timeout is known only from the history, and its node may be gone.
        recorded = [
            entry
            for entry in operations
            if entry["resource"].partition(":")[0] == id and entry["timeout_ms"]
        ]
        nodes = [node] if node else _nodes_where_it_ran(run.cib(), id, recorded)
        for name in nodes:
            journals += _read_journals(run, primitive, name)

    run.give({"journals": journals, "operations": operations})
    for journal in journals:
        run.print(f"Journal of {journal['resource']} on {journal['node']} ({journal['source']}):")
        run.print("\n".join(f"  {line}" for line in journal["lines"] or ["no entries"]))
    for operation in reversed(operations):
        run.print("\n".join(record_lines(operation)))
    for line in fault_lines:
        run.print(line)

    if run.flag("follow"):
        follow_logs(run, primitives.values(), node, began_s)
    if not journals and not operations:
        run.print(f"There are no logs for {resource}. To see why, run: pcsx why {resource}")


def _unknown_resource_error(cib: Cib, resource: str) -> Failed:
    ids = [element.get("id", "") for element in cib.tree.iter(*RESOURCES)]
    hint = did_you_mean([resource], ids) or "To see the daemon's own log, run: journalctl -u pcsx"
    return Failed(f"resource '{resource}' does not exist", hint)


def _nodes_where_it_ran(cib: Cib, id: str, operations: list[NodeOperation]) -> list[str]:
    """Return the nodes on which *id* is running, was started or has failed."""
    started = {
        state.get("uname", "")
        for state in cib.tree.iterfind("status/node_state")
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        if history.get("id", "").partition(":")[0] == id
        and any(entry.get("operation") != "monitor" for entry in history)
    }
    return sorted({*started, *nodes_of(cib, id), *(entry["node"] for entry in operations)})


def _read_journals(run: Run, primitive: Primitive, node: str) -> list[ServiceJournal]:
    """Return the last journal lines of *primitive* on *node*; warn if they cannot be read."""
    try:
        return read_journals(run, primitive, node, facts_of(node))
    except NoCluster:
        raise
    except PcsxError as error:
        run.warn(f"cannot read the journal on {node} ({error})", code="no-diary", subject=node)
        return []


command = top_level_command(
    "logs",
    """Show a resource's logs from the nodes where it has run.

    For each node, this prints the last 50 journal lines of the systemd unit or of the OCF agent.
    Then it prints the agent's output for each operation that failed or was traced, and any known
    reason why the resource cannot start. With --follow, it goes on with the new lines of
    whichever node runs the service.

    \b
    Example:
        pcsx logs nginx
    Example: show the logs from one node only
        pcsx logs nginx n2
    """,
    usage="ID [NODE]",
    intent=Intent.READS,
    body=show_logs,
    options={"follow": "Keep printing new lines, also after a failover."},
)
