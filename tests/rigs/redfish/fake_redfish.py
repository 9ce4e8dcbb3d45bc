#!/usr/bin/env python3
"""A small Redfish BMC for tests (stdlib only): chassis power of one machine.

    fake_redfish.py --listen 127.0.10.5:8443 --cert bmc.crt --key bmc.key
                    [--hook SCRIPT] [--node NAME]

Answers what pyghmi.redfish and fence_redfish ask for: service root, one system
with PowerState and the ComputerSystem.Reset action, one manager.  Login is
admin/secret (HTTP basic).  SCRIPT is run as `SCRIPT NODE on|off|shutdown|reset`
before the new state is stored; if it fails, the state stays.
"""

import argparse
import base64
import http.server
import json
import ssl
import subprocess
import threading

ROOT = "/redfish/v1"
SYSTEM = ROOT + "/Systems/1"
MANAGER = ROOT + "/Managers/1"
RESET = SYSTEM + "/Actions/ComputerSystem.Reset"
EVENTS = {
    "On": ("on", "On"),
    "ForceOn": ("on", "On"),
    "ForceOff": ("off", "Off"),
    "GracefulShutdown": ("shutdown", "Off"),
    "ForceRestart": ("reset", "On"),
    "PowerCycle": ("reset", "On"),
}


class Bmc:
    def __init__(self, node, hook):
        self.node = node
        self.hook = hook
        self.power = "On"
        self.lock = threading.Lock()

    def reset(self, kind):
        event, state = EVENTS[kind]
        with self.lock:
            if (
                self.hook
                and subprocess.run(
                    [self.hook, self.node, event], stdin=subprocess.DEVNULL
                ).returncode
            ):
                return False
            self.power = state
            print(self.node, event, flush=True)
            return True

    def get(self, path):
        def link(p):
            return {"@odata.id": p}

        return {
            ROOT: {
                **link(ROOT),
                "RedfishVersion": "1.6.0",
                "Systems": link(ROOT + "/Systems"),
                "Managers": link(ROOT + "/Managers"),
            },
            ROOT + "/Systems": {"Members": [link(SYSTEM)], "Members@odata.count": 1},
            ROOT + "/Managers": {"Members": [link(MANAGER)], "Members@odata.count": 1},
            MANAGER: link(MANAGER),
            SYSTEM: {
                **link(SYSTEM),
                "PowerState": self.power,
                "Name": self.node,
                "Manufacturer": "rig",
                "SKU": "",
                "Actions": {
                    "#ComputerSystem.Reset": {
                        "target": RESET,
                        "ResetType@Redfish.AllowableValues": sorted(EVENTS),
                    }
                },
            },
        }.get(path)


def handler(bmc, login):
    want = "Basic " + base64.b64encode(login.encode()).decode()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def log_message(self, *args):
            pass

        def reply(self, code, obj=None):
            body = b"" if obj is None else json.dumps(obj).encode()
            self.send_response(code)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def allowed(self, path):
            if path == ROOT or self.headers.get("Authorization") == want:
                return True
            self.reply(401, {"error": {"message": "login"}})
            return False

        def do_GET(self):
            path = self.path.rstrip("/")
            if self.allowed(path):
                found = bmc.get(path)
                self.reply(200 if found else 404, found or {"error": {"message": path}})

        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            path = self.path.rstrip("/")
            if not self.allowed(path):
                return
            try:
                kind = json.loads(body)["ResetType"]
            except (ValueError, KeyError, TypeError):
                kind = None
            if path != RESET or kind not in EVENTS:
                self.reply(400, {"error": {"message": "bad request"}})
            elif bmc.reset(kind):
                self.reply(204)
            else:
                self.reply(500, {"error": {"message": "hook failed"}})

    return Handler


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("--listen", required=True)
    ap.add_argument("--cert", required=True)
    ap.add_argument("--key", required=True)
    ap.add_argument("--login", default="admin:secret")
    ap.add_argument("--node", default="node")
    ap.add_argument("--hook")
    a = ap.parse_args()
    host, port = a.listen.rsplit(":", 1)
    server = http.server.ThreadingHTTPServer(
        (host, int(port)), handler(Bmc(a.node, a.hook), a.login)
    )
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(a.cert, a.key)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
