"""The agent's entry point. Most notifications need no work, so they exit before any import."""

import os
import sys
import time

QUIET_S = 0.3
"""How long after a promotion the monitors leave the processors to the start of the virtual IP."""


def _meta(name: str) -> str:
    return os.environ.get(f"OCF_RESKEY_CRM_meta_{name}", "")


def _notify_meta(name: str) -> str:
    return _meta(f"notify_{name}")


def has_work(notification: str) -> bool:
    """Return whether the notification `TYPE-OPERATION` may concern this node.

    A failover waits for the notifications on every node, so irrelevant ones must be fast.
    """
    node = os.environ.get("PCSX_NODE") or _meta("on_node")
    match notification:
        case "pre-demote":
            return node in f"{_notify_meta('demote_uname')} {_notify_meta('promote_uname')}".split()
        case "post-start":  # without a primary, the others may be waiting for the new server
            started = set(_notify_meta("start_uname").split())
            return node not in started and started >= set(_notify_meta("promoted_uname").split())
        case "post-promote":
            return node not in _notify_meta("promote_uname").split()
        case "post-stop":
            return node not in _notify_meta("unpromoted_uname").split()
    return False


def keep_quiet_period(action: str) -> None:
    """Note the time of a promotion, or let a monitor wait for the rest of `QUIET_S` after it."""
    path = f"{os.environ.get('PCSX_RUN_DIR', '/run/pcsx')}/agents/postgresql.promoted"
    try:
        if action == "post-promote":
            open(path, "w").close()
        elif action == "monitor" and 0 <= (age_s := time.time() - os.stat(path).st_mtime) < QUIET_S:
            time.sleep(QUIET_S - age_s)
    except OSError:
        pass  # it is only an optimization


if __name__ == "__main__":
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    if action == "meta-data":
        with open(f"{os.path.dirname(__file__)}/metadata.xml") as metadata:
            print(metadata.read(), end="")
        sys.exit(0)
    is_notification = action == "notify"
    if is_notification:
        action = f"{_notify_meta('type')}-{_notify_meta('operation')}"
    keep_quiet_period(action)
    if is_notification and not has_work(action):
        sys.exit(0)
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    code = import_module("pcsx.services.postgresql.agent.actions").main(action)
    sys.stdout.flush()
    os._exit(code)  # Python's own cleanup would add to the downtime at each step of a switchover
