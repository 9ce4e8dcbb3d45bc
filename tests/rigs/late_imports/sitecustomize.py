"""Reports each import that could stall a daemon's loop. Put this folder on PYTHONPATH."""

import os
import sys

LOOPS = {
    ("supervisor.py", "supervise"),
    ("heart.py", "run_heart"),
    ("base_events.py", "run_forever"),  # the brain, its forks and the witness
}
STARTS = {("main.py", "brain")}
"""The brain is a fork of the supervisor, and loads its code before it starts its loop."""


def _report_late_import(event, arguments):
    is_module_file = event == "open" and str(arguments[0]).endswith(".pyc")
    if event != "import" and not is_module_file:
        return

    frame = sys._getframe()
    while frame := frame.f_back:
        function = os.path.basename(frame.f_code.co_filename), frame.f_code.co_name
        if function in STARTS:
            return
        if function in LOOPS:
            os.write(2, f"late import of {arguments[0]} below {function[1]}\n".encode())
            return


if "daemon" in sys.orig_argv:
    sys.addaudithook(_report_late_import)
    os.write(2, b"watching imports\n")
