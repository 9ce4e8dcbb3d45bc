"""Resource agent for a small web server that can run on any address, without root.

It is called as an OCF agent, with the action as its argument. `start` leaves a server process
running, which answers every GET request with a fixed text or with files from a directory. The
address and port are bound exclusively, so that two instances cannot run unnoticed on one machine.
"""

import os
import select
import signal
import socket
import sys
import time
lazy from collections.abc import Mapping
lazy from typing import Any, NoReturn

METADATA = """<?xml version="1.0"?>
<resource-agent name="http" version="1.0">
<version>1.1</version>
<longdesc lang="en">
A small web server that serves a fixed text, or the files in a directory. It is an example of a
service that can fail over. There is nothing to install. With an address in 127.0.0.0/8 and a port
above 1023, it does not need root, so you can try out a whole cluster on one machine.
</longdesc>
<shortdesc lang="en">A small web server for trying out a cluster</shortdesc>
<parameters>
<parameter name="ip" unique-group="address">
<longdesc lang="en">The address to listen on.</longdesc>
<shortdesc lang="en">Address</shortdesc>
<content type="string" default="127.0.0.1"/>
</parameter>
<parameter name="port" unique-group="address">
<longdesc lang="en">The port to listen on.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer" default="8080"/>
</parameter>
<parameter name="text" reloadable="0">
<longdesc lang="en">The response body. %n is replaced by the node name, and %r by the resource
name.</longdesc>
<shortdesc lang="en">Response text</shortdesc>
<content type="string" default="%r runs on %n"/>
</parameter>
<parameter name="webroot">
<longdesc lang="en">A directory whose files are served instead of the text.</longdesc>
<shortdesc lang="en">Document root</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="10s" interval="5s" depth="0"/>
<action name="validate-all" timeout="5s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
"""

OK = 0
GENERIC = 1
ARGS = 2
UNIMPLEMENTED = 3
CONFIGURED = 6
NOT_RUNNING = 7
REQUEST_MAX = 16 << 10
CLIENTS_MAX = 128
CLIENT_TIMEOUT_S = 10
CONTENT_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".png": "image/png",
    ".json": "application/json",
}


def report_exit_reason(reason: str) -> None:
    print(f"ocf-exit-reason:{reason}", file=sys.stderr)


class ServerSettings:
    """The parameters that the cluster passes in the environment."""

    def __init__(self, env: Mapping[str, str]) -> None:
        self.name = env.get("OCF_RESOURCE_INSTANCE", "default")
        self.node = env.get("OCF_RESKEY_CRM_meta_on_node") or env.get("PCSX_NODE", "")
        self.ip = env.get("OCF_RESKEY_ip", "127.0.0.1")
        self.port_text = env.get("OCF_RESKEY_port", "8080")
        self.text = env.get("OCF_RESKEY_text", "%r runs on %n")
        self.webroot = env.get("OCF_RESKEY_webroot", "")
        run_dir = env.get("PCSX_RUN_DIR") or env.get("HA_RSCTMP") or "/run/resource-agents"
        self.directory = os.path.join(run_dir, "agents")
        self.pid_file = os.path.join(self.directory, f"http-{self.name}.pid")

    def fault(self) -> str:
        """Return the error in the parameters, or an empty string."""
        if not self.port_text.isdigit() or not 0 < int(self.port_text) < 65536:
            return f"port must be a number no greater than 65535, not '{self.port_text}'"
        try:
            socket.inet_pton(self.family, self.ip)
        except OSError:
            return f"ip must be an IP address, not '{self.ip}'"
        if self.webroot and not os.path.isdir(self.webroot):
            return f"webroot {self.webroot} is not a directory on this node"
        return ""

    @property
    def family(self) -> int:
        return socket.AF_INET6 if ":" in self.ip else socket.AF_INET

    @property
    def address(self) -> tuple[str, int]:
        return (self.ip, int(self.port_text))

    def body(self) -> bytes:
        text = self.text.replace("%n", self.node).replace("%r", self.name)
        return text.encode() + b"\n"


def process_start_time(pid: int | str) -> str | None:
    """Return the kernel's start time of the process *pid*, or None if it has exited."""
    try:
        with open(f"/proc/{pid}/stat") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else fields[19]


def server_pid(settings: ServerSettings) -> int:
    """Return the server's PID, or 0 if it has exited, even if the PID has been reused."""
    try:
        with open(settings.pid_file) as file:
            pid, _, start_time = file.read().strip().partition(" ")
    except OSError:
        return 0
    return int(pid) if pid.isdigit() and process_start_time(pid) == start_time else 0


def start(settings: ServerSettings) -> int:
    if server_pid(settings):
        return OK

    try:
        os.makedirs(settings.directory, exist_ok=True)
        listening = socket.socket(settings.family, socket.SOCK_STREAM)
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(settings.address)
        listening.listen(64)
    except OSError as error:
        report_exit_reason(
            f"cannot listen on {settings.ip} port {settings.port_text}: {error.strerror}"
        )
        return GENERIC

    sys.stdout.flush()
    sys.stderr.flush()
    if os.fork() == 0:
        run_daemon(settings, listening)

    # The server is listening already, so clients are served; wait only for its pid file.
    for _ in range(500):
        if server_pid(settings):
            return OK
        time.sleep(0.01)
    report_exit_reason("the server exited immediately")
    return GENERIC


def run_daemon(settings: ServerSettings, listening: socket.socket) -> NoReturn:
    """Daemonize, write the pid file, and serve forever."""
    try:
        os.setsid()
        if os.fork():
            os._exit(0)
        os.chdir("/")
        null = os.open(os.devnull, os.O_RDWR)
        for fd in (0, 1, 2):
            os.dup2(null, fd)
        temporary = f"{settings.pid_file}.{os.getpid()}"
        with open(temporary, "w") as file:
            file.write(f"{os.getpid()} {process_start_time(os.getpid())}\n")
        os.rename(temporary, settings.pid_file)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        serve(settings, listening)
    finally:
        os._exit(1)


def serve(settings: ServerSettings, listening: socket.socket) -> NoReturn:
    """Answer requests forever, in one `select` loop for all clients; drop clients that are slow."""
    listening.setblocking(False)
    clients: dict[socket.socket, list[Any]] = {}
    while True:
        ready, _, _ = select.select([listening, *clients], [], [], 5)
        now = time.monotonic()
        if listening in ready and len(clients) < CLIENTS_MAX:
            try:
                client, _ = listening.accept()
            except OSError:
                pass
            else:
                client.settimeout(CLIENT_TIMEOUT_S)
                clients[client] = [b"", now]

        for client in [connection for connection in clients if connection in ready]:
            try:
                data = client.recv(4096)
            except OSError:
                data = b""
            clients[client][0] += data
            request = clients[client][0]
            if data and b"\r\n\r\n" not in request and len(request) < REQUEST_MAX:
                continue
            if data:
                try:  # noqa: SIM105 (contextlib is slow to load)
                    client.sendall(handle_request(settings, request))
                except OSError:
                    pass
            client.close()
            del clients[client]

        for client in [
            connection
            for connection, (_, since) in clients.items()
            if now - since > CLIENT_TIMEOUT_S
        ]:
            client.close()
            del clients[client]


def handle_request(settings: ServerSettings, request: bytes) -> bytes:
    line = request.split(b"\r\n", 1)[0].decode("latin-1").split(" ")
    if len(line) != 3 or not line[2].startswith("HTTP/"):
        return response("400 Bad Request", b"not a request\n")
    method = line[0]
    target = line[1]
    if method not in ("GET", "HEAD"):
        return response("405 Method Not Allowed", b"only GET and HEAD\n")
    status = "200 OK"
    body = settings.body()
    kind = "text/plain"
    if settings.webroot:
        status, body, kind = read_file(settings, target)
    return response(status, body, kind, head_only=method == "HEAD")


def read_file(settings: ServerSettings, target: str) -> tuple[str, bytes, str]:
    root = os.path.realpath(settings.webroot)
    path = os.path.realpath(os.path.join(root, target.partition("?")[0].lstrip("/")))
    if os.path.isdir(path):
        path = os.path.join(path, "index.html")
    if path != root and not path.startswith(root + os.sep):
        return "404 Not Found", b"not found\n", "text/plain"
    try:
        with open(path, "rb") as file:
            body = file.read()
    except OSError:
        return "404 Not Found", b"not found\n", "text/plain"
    return "200 OK", body, CONTENT_TYPES.get(os.path.splitext(path)[1], "text/plain")


def response(
    status: str, body: bytes, kind: str = "text/plain", *, head_only: bool = False
) -> bytes:
    head = (
        f"HTTP/1.0 {status}\r\nContent-Type: {kind}; charset=utf-8\r\n"
        f"Content-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + (b"" if head_only else body)


def stop(settings: ServerSettings) -> int:
    pid = server_pid(settings)
    for signal_number in (signal.SIGTERM, signal.SIGKILL):
        if not pid:
            break
        try:
            os.kill(pid, signal_number)
        except ProcessLookupError:
            break
        deadline = time.monotonic() + 1
        while server_pid(settings) and time.monotonic() < deadline:
            time.sleep(0.005)
        pid = server_pid(settings)

    if pid:
        report_exit_reason(f"process {pid} did not exit")
        return GENERIC

    try:  # noqa: SIM105
        os.unlink(settings.pid_file)
    except FileNotFoundError:
        pass
    return OK


def monitor(settings: ServerSettings) -> int:
    if not server_pid(settings):
        return NOT_RUNNING
    try:
        with socket.create_connection(settings.address, timeout=5) as client:
            client.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
            first = client.recv(64)
    except OSError as error:
        report_exit_reason(f"the server is not responding: {error}")
        return GENERIC
    if not first.startswith(b"HTTP/1.0 "):
        report_exit_reason("the port is open, but the response is not HTTP")
        return GENERIC
    return OK


def validate(settings: ServerSettings) -> int:
    return OK  # `main` has already checked the parameters


def main(argv: list[str], env: Mapping[str, str]) -> int:
    action = argv[0] if len(argv) == 1 else ""
    if action == "meta-data":
        print(METADATA, end="")
        return OK
    actions = {"start": start, "stop": stop, "monitor": monitor, "validate-all": validate}
    if action not in actions:
        report_exit_reason(f"unknown action '{action}'")
        return UNIMPLEMENTED
    settings = ServerSettings(env)
    # A running server is found and stopped by its process id, so its parameters need not be valid.
    if action in ("start", "validate-all") and (fault := settings.fault()):
        report_exit_reason(fault)
        return CONFIGURED if "webroot" not in fault else ARGS
    return actions[action](settings)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], os.environ))
