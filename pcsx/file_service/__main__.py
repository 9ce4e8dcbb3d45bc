"""Entry point of the file service. The daemon passes the descriptor of its socket pair."""

import socket
import sys

from pcsx.system.imports import defer_imports, discard_annotations
lazy from pcsx.file_service.main import main

if __name__ == "__main__":
    discard_annotations()
    defer_imports()
    main(socket.socket(fileno=int(sys.argv[1])))
