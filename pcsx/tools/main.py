"""Hands over to `pcsx/tool_main.py`. A 0.7.0 daemon's tools run this until it is restarted."""

import os
import sys

if __name__ == "__main__":
    argv = sys.orig_argv.copy()
    argv[argv.index("pcsx.tools.main")] = "pcsx.tool_main"
    os.execv(sys.executable, argv)
