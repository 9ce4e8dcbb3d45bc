"""The start of the agent. Most notifications need no work, so they load nothing."""

import os
import sys

NOTIFICATIONS = ("pre-demote", "post-promote", "post-stop")

if __name__ == "__main__":
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    kind = (
        os.environ.get(f"OCF_RESKEY_CRM_meta_notify_{each}", "") for each in ("type", "operation")
    )
    if action == "notify" and (action := "-".join(kind)) not in NOTIFICATIONS:
        sys.exit(0)
    from importlib import import_module

    sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    sys.exit(import_module("postgresql.actions").main(action))
