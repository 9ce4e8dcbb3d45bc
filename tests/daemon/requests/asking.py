"""Requests to a simulated cluster, in the name of any caller."""

from pcsx.daemon import events
from tests.sim.cluster import Call

ROOT = events.Caller(0, 0, 1, "root")


def user(name, *groups):
    return events.Caller(1000, 1000, 1, name, groups)


def asked(cluster, at, request, caller=ROOT):
    """Return the last reply to *request* of *caller* on the machine *at*."""
    client = -1 - len(cluster.calls)
    call = cluster.calls[client, 1] = Call(at, request.to_json())
    cluster.deliver(cluster.machines[at], events.Requested(client, 1, call.request, caller))
    cluster.until(lambda: call.done, 30_000)
    return call.replies[-1]


def code_of(reply):
    """Return the code of the error in *reply*, the exit status of a tool, or else 0."""
    return reply["error"]["code"] if "error" in reply else reply["ok"].get("status", 0)
