"""The fast path of a tool: send its arguments to the daemon, print the answer, and exit.

Agents call this many times a second on a busy node, so it must start quickly. The daemon compiles
it and runs it as `python -I -S` with the arguments PYTHON OPTION NAME ARGUMENTS.... It imports only
modules that are built into the interpreter (not even `os`, which costs as much as everything else
here), and talks to the local socket itself. Calls that the daemon cannot answer are passed on to
the full program, which PYTHON runs with OPTION.
"""

import sys
from posix import _exit, environ, execv, isatty
lazy import json
lazy import os

try:
    from _json import encode_basestring_ascii, scanstring
    from _socket import AF_UNIX, SOCK_STREAM, socket
except ImportError:  # the public modules work too, but double the time of a call
    from json.decoder import scanstring  # type: ignore[attr-defined,no-redef]
    from json.encoder import encode_basestring_ascii
    from socket import AF_UNIX, SOCK_STREAM, socket  # type: ignore[assignment]

NO_INPUT = 66
DISCONNECTED = 102
TIMEOUT_S = 60.0
NOT_CONNECTED = "Could not connect to the CIB: Transport endpoint is not connected"
UNREACHED = {
    "attrd_updater": "Could not connect to attrd: Connection refused",
    "corosync-cmapctl": "Failed to initialize the cmap API. Error CS_ERR_LIBRARY",
    "corosync-cfgtool": "Could not initialize corosync configuration API error 2",
    "corosync-quorumtool": "Cannot initialize CMAP service",
    "crm_mon": "Connection to cluster failed: Connection refused",
    "crmadmin": "Could not connect to controller: Connection refused",
    "crm_node": "Could not connect to controller: Connection refused",
    "stonith_admin": "Could not connect to fencer: Transport endpoint is not connected",
}
"""The error that scripts expect from each tool if no cluster is running (default: `NOT_CONNECTED`).
"""
PASSED_ON = ("OCF_RESOURCE_INSTANCE", "PCSX_NODE")


class Unreached(OSError):
    """The request was not served: the socket cannot be opened, or the daemon has no cluster."""


def unreached(tool: str, reason: str) -> str:
    """Return the error message of *tool* for a daemon that cannot be reached."""
    return f"{tool}: {UNREACHED.get(tool, NOT_CONNECTED)}\n{tool}: {reason}\n"


def message(tool: str, words: list[str], env: dict[str, str]) -> bytes:
    """Return the encoded request, with its length in front."""
    encoded_words = ",".join(encode_basestring_ascii(word) for word in words)
    pairs = ",".join(
        f"[{encode_basestring_ascii(name)},{encode_basestring_ascii(env[name])}]"
        for name in PASSED_ON
        if name in env
    )
    name = encode_basestring_ascii(tool)
    text = (
        f'{{"id":1,"do":"tool","tool":{name},"words":[{encoded_words}],"env":[{pairs}]}}'.encode()
    )
    return len(text).to_bytes(4, "big") + text


def text_of(reply: str, name: str) -> str:
    """Return the string field *name* from the JSON text *reply*, or ""."""
    for mark in (f'"{name}":"', f'"{name}": "'):
        offset = reply.find(mark)
        if offset >= 0:
            return str(scanstring(reply, offset + len(mark), True)[0])
    return ""


def status_of(reply: str) -> int:
    """Return the exit status from *reply*, or 1 if it has none."""
    _, found, rest = reply.partition('"status":')
    rest = rest.lstrip()
    digits = rest[: len(rest) - len(rest.lstrip("0123456789"))]
    return int(digits) if found and digits else 1


def exchange(path: str, request: bytes, timeout_s: float | None = TIMEOUT_S) -> str:
    """Send the encoded *request* to the socket *path*, and return the response as JSON text."""
    daemon = socket(AF_UNIX, SOCK_STREAM)
    try:
        daemon.settimeout(TIMEOUT_S)
        try:
            daemon.connect(path)
        except OSError as error:
            raise Unreached(f"cannot connect to the daemon at {path}: {error}") from None

        daemon.settimeout(timeout_s)
        daemon.sendall(request)

        # The first four bytes are the length of the rest.
        answer = b""
        wanted = 4
        while len(answer) < wanted:
            chunk = daemon.recv(65536)
            if not chunk:
                raise OSError("the daemon closed the connection")
            answer += chunk
            if wanted == 4 and len(answer) >= 4:
                wanted = 4 + int.from_bytes(answer[:4], "big")
    finally:
        daemon.close()
    return answer[4:wanted].decode()


def answered(request: dict[str, object]) -> dict[str, object]:
    """Send *request*, and return the decoded response. This imports `json`, so it is slower.

    Raises OSError if the daemon does not respond, and ValueError if the response is not JSON.
    """
    text = json.dumps({"id": 1, **request}).encode()
    path = os.environ.get("PCSX_SOCKET") or "/run/pcsx/pcsx.sock"
    answer: dict[str, object] = json.loads(exchange(path, len(text).to_bytes(4, "big") + text))
    return answer


def environment() -> dict[str, str]:
    """Return the environment variables of this process, as `os.environ` would have them."""
    return {
        name.decode("utf-8", "surrogateescape"): value.decode("utf-8", "surrogateescape")
        for name, value in environ.items()
    }


def inline_xml_input(words: list[str]) -> list[str]:
    """Return the arguments of `cibadmin` with files and standard input replaced by their XML."""
    arguments: list[str] = []
    queue = list(words)
    while queue:
        word = queue.pop(0)
        name, equals, path = word.partition("=")
        if word in ("-p", "--xml-pipe"):
            arguments += ["--xml-text", xml_text(sys.stdin.buffer.read())]
        elif word in ("-x", "--xml-file") and queue:
            arguments += ["--xml-text", _read(queue.pop(0))]
        elif equals and name == "--xml-file":
            arguments += ["--xml-text", _read(path)]
        else:
            arguments.append(word)
    return arguments


def _read(path: str) -> str:
    with open(path, "rb") as file:
        return xml_text(file.read())


def xml_text(data: bytes) -> str:
    """Return XML without its declaration; raise OSError if it is not in its declared encoding."""
    quoted = data[:200].partition(b"?>")[0].partition(b" encoding=")[2]
    encoding = quoted[1:].partition(quoted[:1])[0].decode("latin-1") if quoted else "utf-8"
    if data[:2] in (b"\xff\xfe", b"\xfe\xff"):
        encoding = "utf-16"
    try:
        text = data.decode(encoding).lstrip("\ufeff \t\r\n")
    except (ValueError, LookupError) as error:
        raise OSError(f"cannot read the XML: {error}") from None
    return text.partition("?>")[2] if text.startswith("<?xml") else text


def call_daemon(tool: str, words: list[str]) -> tuple[int, str, str, bool]:
    """Return exit status, output, errors, and whether the call needs the caller's process."""
    env = environment()
    run_dir = env.get("PCSX_RUN_DIR") or "/run/pcsx"
    path = env.get("PCSX_SOCKET") or f"{run_dir}/pcsx.sock"
    timeout_s = None if tool == "stonith_admin" else TIMEOUT_S  # fencing has its own timeout
    reply = exchange(path, message(tool, words, env), timeout_s)
    if '"error":' in reply[:40]:
        if text_of(reply, "code") == "no-cluster":
            raise Unreached(text_of(reply, "message"))
        return 1, "", f"{tool}: {text_of(reply, 'message')}\n", False
    return status_of(reply), text_of(reply, "stdout"), text_of(reply, "stderr"), '"local":' in reply


def main(tool: str, words: list[str]) -> int | None:
    """Make one call and return its exit status, or None if the full program must handle it.

    Standard input can be read only once, so its XML is put into *words*.
    """
    if environ.get(b"CIB_shadow", b"live") not in (b"", b"live"):
        return None
    if any(map(environ.get, (b"CIB_file", b"CIB_user", b"CIB_port"))):
        return None

    try:
        words[:] = inline_xml_input(words) if tool == "cibadmin" else words
    except OSError as error:
        sys.stderr.write(f"{tool}: {error}\n")
        return NO_INPUT

    try:
        status, stdout, stderr, is_local = call_daemon(tool, words)
    except Unreached:  # --help and some commands need no daemon
        return None
    except OSError as error:
        sys.stderr.write(unreached(tool, str(error)))
        return DISCONNECTED
    if is_local:
        return None

    sys.stdout.write(stdout)
    sys.stderr.write(stderr)
    return status


if __name__ == "__main__":
    python, path_option, name, *arguments = sys.argv[1:]
    # The full program masks secrets on a terminal.
    exit_status = None if name == "crm_mon" and isatty(1) else main(name, arguments)
    if exit_status is None:
        try:
            execv(python, [python, path_option, "-m", "pcsx.tool_main", name, *arguments])
        except OSError as fault:  # XML that is too long for an argument
            sys.stderr.write(unreached(name, str(fault)))
        exit_status = DISCONNECTED
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except OSError:  # the caller no longer reads the output
        exit_status = exit_status or 1
    _exit(exit_status)  # a normal exit of Python would take as long as the whole call
