"""The module that the scripts of a 0.2.0 daemon call, which may still run after an upgrade."""

import sys

from pcsx.tools.main import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
