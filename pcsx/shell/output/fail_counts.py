"""The fail counts in the status section, as records."""

from collections.abc import Iterator

from pcsx.cib.document import Cib


def failures(cib: Cib) -> Iterator[dict[str, str]]:
    """Yield the fail count of each resource and operation on each node."""
    for state in cib.tree.iterfind("status/node_state"):
        values = {
            pair.get("name") or "": pair.get("value") or ""
            for pair in state.iterfind("transient_attributes//nvpair")
        }
        for name, count in sorted(values.items()):
            if not name.startswith("fail-count-"):
                continue
            rest = name.removeprefix("fail-count-")
            resource, _, operation = rest.rpartition("#")
            task, _, interval = operation.rpartition("_")
            yield {
                "resource": resource,
                "node": state.get("uname") or "",
                "operation": task,
                "interval": interval,
                "count": count,
                "last": values.get(f"last-failure-{rest}", ""),
            }
