"""A project for `pcsx apply`, whose program says which version each of its parts has."""

import json
import shlex
from typing import Final

PORT: Final = 8080
PROJECT: Final = "/root/shop"
APPLY: Final = f"pcsx apply {PROJECT}/shop.toml"

PROGRAM: Final = f"""#!/usr/bin/python3 -IS
import json, os, signal, socket, sys

def read(path):
    try:
        return open(path).read().strip()
    except OSError:
        return None

def reload(*_):
    facts["file"] = read("/etc/shop/shop.conf")

facts = dict(node=socket.gethostname(), pid=os.getpid(), uid=os.getuid(), release=read("VERSION"))
facts["env"] = os.environ.get("VERSION")
facts["secret"] = os.environ.get("STRIPE_KEY")
facts["credential"] = read(os.environ.get("CREDENTIALS_DIRECTORY", "") + "/STRIPE_KEY")
signal.signal(signal.SIGHUP, reload)
reload()

print("starting with", facts["secret"], flush=True)
if "broken" in (facts["release"], facts["file"]):
    sys.exit("this release is broken")

if facts["release"] == "leaking":
    signal.alarm(12)

server = socket.create_server(("", {PORT}))
while True:
    with server.accept()[0] as client:
        try:
            client.sendall(json.dumps(facts).encode() + b"\\n")
        except OSError:
            pass
"""


def describe_shop(ip: str, version: object, **more: object) -> str:
    """Return shop.toml. A key with the value None is left out."""
    keys = {
        "release": "build/",
        "command": "./bin/serve",
        "user": "shop",
        "ip": ip,
        "port": PORT,
        "secrets": ["STRIPE_KEY"],
    } | more
    lines = [f"{name} = {json.dumps(value)}" for name, value in keys.items() if value is not None]
    lines.append(f'env = {{ VERSION = "{version}" }}')
    lines.append('files = { "/etc/shop/shop.conf" = "shop.conf" }')
    return "\n".join(["[app.shop]", *lines, ""])


def write_files(files: dict[str, object]) -> str:
    """Return the shell line that writes these files of the project."""
    lines = [f"mkdir -p {PROJECT}/build/bin", f"cd {PROJECT}"]
    lines += (f"printf %s {shlex.quote(str(text))} >{name}" for name, text in files.items())
    return " && ".join(lines)


def write_project(ip: str, version: object, **more: object) -> str:
    """Return the shell line that writes the whole project, with *version* in each part."""
    files = {
        "shop.toml": describe_shop(ip, version, **more),
        "shop.conf": version,
        "build/VERSION": version,
        "build/bin/serve": PROGRAM,
    }
    return f"{write_files(files)} && chmod +x build/bin/serve"
