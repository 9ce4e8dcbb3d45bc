"""The script that the standalone binary's launcher runs, with its own command line as arguments."""

import sys

from pcsx.__main__ import main, program

del sys.argv[0]
if "install-unit" in sys.argv:
    sys.exit(main())  # `program` skips the exit handler that deletes an uninstalled runtime
program()
