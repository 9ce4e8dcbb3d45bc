"""Entry point of the file service. The daemon passes the descriptor of its socket pair."""

import socket
import sys

if __name__ == "__main__":
    from pcsx.file_service.main import main

    main(socket.socket(fileno=int(sys.argv[1])))
