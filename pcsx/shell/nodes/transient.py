"""Read and set transient node attributes, which last until the node restarts.

Fail counts and a temporary standby are such attributes.
"""

from collections.abc import Iterable

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import transient_attributes
from pcsx.errors import Failed
from pcsx.protocol import Tool
from pcsx.shell.core.run import Run
from pcsx.values import parse_bool


def transient_value(cib: Cib, node: str, name: str) -> str | None:
    """Return the transient attribute *name* of *node*, or None."""
    return transient_attributes(cib, node).get(name)


def set_transient(run: Run, node: str, name: str, value: str | None) -> None:
    """Set the transient attribute *name* of *node* in the running cluster; None deletes it."""
    if transient_value(run.cib(), node, name) == value:
        # Nothing to change; None would mark this as a read-only command.
        run.mark_no_change()
        return
    run.mark_changed()
    action = f"delete {name}" if value is None else f"set {name}={value}"
    if not run.acts(f"{action} (transient attribute on {node})"):
        return
    option = "--delete" if value is None else f"--update={value}"
    words = (f"--node={node}", f"--name={name}", "--lifetime=reboot", option)
    response = run.source.call(Tool("crm_attribute", words))
    if response["status"]:
        raise Failed(f"cannot {action} on {node}: {response['stderr'].strip()}")


def clear_overrides(run: Run, nodes: Iterable[str], name: str, *, on: bool) -> None:
    """Delete the transient switch *name* where it would override the permanent value *on*."""
    if not run.is_live:
        return

    for node in nodes:
        value = transient_value(run.cib(), node, name)
        if value is not None and bool(parse_bool(value)) != on:
            set_transient(run, node, name, None)
