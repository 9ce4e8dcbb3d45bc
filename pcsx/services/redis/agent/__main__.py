"""The agent's entry point. Most notifications need no work, so they exit before any import."""

import os
import sys


def _notified(name: str) -> list[str]:
    return os.environ.get(f"OCF_RESKEY_CRM_meta_notify_{name}", "").split()


def has_work(notification: str) -> bool:
    """Return whether the notification `TYPE-OPERATION` may concern this node."""
    if notification == "post-demote":  # the replicas need the primary's offset before it stops
        return not set(_notified("demote_uname")).isdisjoint(_notified("stop_uname"))
    if notification == "post-promote":
        return os.environ.get("PCSX_NODE") not in _notified("promote_uname")
    return notification == "pre-promote"


if __name__ == "__main__":
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    if action == "notify" and not has_work("-".join(_notified("type") + _notified("operation"))):
        sys.exit(0)
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    sys.exit(import_module("pcsx.services.redis.agent.actions").main(action))
