"""Turn the tracing of a resource's operations on and off, including crmsh's `trace_ra`."""

from collections.abc import Sequence

from pcsx.cib.document import Cib
from pcsx.cib.edit.resources import set_meta
from pcsx.cib.edit.tree import Element, configuration, edited, remove, resource, value_of
from pcsx.cib.resources.agents import ALL, TRACE
from pcsx.values import parse_duration_ms


def add_traces(cib: Cib, id: str, tasks: Sequence[str]) -> Cib:
    """Return *cib* with *tasks* of the resource *id* traced too; without tasks, all of them."""
    traced = dict.fromkeys([*_traced_operations(cib, id), *(tasks or [ALL])])
    return set_meta(cib, id, {TRACE: ALL if ALL in traced else " ".join(traced)})


def remove_traces(cib: Cib, id: str, task: str = "") -> Cib:
    """Stop tracing *task*, or all operations. A trace of `all` is always removed entirely."""
    kept = [name for name in _traced_operations(cib, id) if task and name not in (task, ALL)]
    return set_meta(cib, id, {TRACE: " ".join(kept)})


def remove_trace_parameters(cib: Cib, id: str, task: str = "") -> Cib:
    """Return *cib* without crmsh's trace parameters on *task*, or on all operations."""

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is None:
            return

        for op in element.findall("operations/op"):
            is_once = not parse_duration_ms(op.get("interval", "0"))
            name = "probe" if op.get("name") == "monitor" and is_once else op.get("name")
            if task in ("", name) and _remove_parameters(op):
                is_bare = set(op.attrib) <= {"id", "name", "interval"} and len(op) == 0
                if is_once and is_bare:  # it was added only for the trace
                    remove(op)

    return edited(cib, change)


def _remove_parameters(op: Element) -> bool:
    """Remove the parameters for tracing from *op*; return whether it had any."""
    pairs = op.findall("instance_attributes/nvpair")
    traces = [pair for pair in pairs if pair.get("name") in ("trace_ra", "trace_dir")]
    for pair in traces:
        remove(pair)
    if traces:
        for block in op.findall("instance_attributes"):
            if len(block) == 0 and not block.get("id-ref"):
                remove(block)
    return bool(traces)


def _traced_operations(cib: Cib, id: str) -> list[str]:
    element = resource(configuration(cib.tree), id)
    return [] if element is None else (value_of(element, "meta_attributes", TRACE) or "").split()
