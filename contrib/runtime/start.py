"""The script that `launcher.c` and `command.c` run, with their own command line as arguments."""

import sys

from pcsx.__main__ import main, program

del sys.argv[0]
# Otherwise `pgrep pcsx` would miss the daemon, and `killall python3` would kill it.
try:
    with open("/proc/self/comm", "wb", buffering=0) as process_name:
        process_name.write(b"pcsx")
except OSError:
    pass
if "install-unit" in sys.argv:
    sys.exit(main())  # `program` skips the exit handler that deletes an uninstalled runtime
program()
