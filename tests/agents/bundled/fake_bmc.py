"""A BMC that speaks Redfish with sessions, of which it has room for few."""

import base64
import hashlib
import json
import shutil
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

ROOT = "/redfish/v1"
SYSTEM = f"{ROOT}/Systems/1"
SESSIONS = f"{ROOT}/SessionService/Sessions"
RESET = f"{SYSTEM}/Actions/ComputerSystem.Reset"
BASIC = "Basic " + base64.b64encode(b"admin:secret").decode()


class FakeBmc:
    """*room* for so many sessions; *basic*: whether it takes a password without a session."""

    def __init__(self, place: Path, *, room: int = 8, basic: bool = False) -> None:
        self.room = room
        self.basic = basic
        self.power = "On"
        self.settles = ""
        """The state that follows the present one after two reads. Until then orders are refused."""
        self.orders: list[str] = []
        self.systems = [SYSTEM]
        self.later_systems: list[str] = []
        """The systems on a second page of the list."""
        self.busy_reads = 0
        """How many of the next reads of its machine it answers with 503 and Retry-After."""
        self.retry_after = "0"
        self.date = ""
        """The time of its own clock, if that is wrong."""
        self.lost_responses = 0
        """After how many of the next accepted requests it drops the connection without a reply."""
        self.lagging_reads = 0
        """For how many reads after a request it still reports that the power is on."""
        self.refuses_repeats = False
        """Whether it answers with 409 if the machine already has the requested state."""
        self.hangs_up = False
        """Whether it closes each connection after one answer, without saying so."""
        self.broken = False
        """Whether it answers questions about its machine with an error."""
        self.sessions: set[str] = set()
        self.opened = self.refused = 0
        self.reads = 0
        """How often the state of its machine was read."""
        self.lock = threading.Lock()

        if not shutil.which("openssl"):
            pytest.skip("needs openssl")
        key = place / "bmc.key"
        certificate = place / "bmc.crt"
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-keyout",
                key,
                "-out",
                certificate,
                "-days",
                "2",
                "-subj",
                "/CN=bmc",
            ],
            check=True,
            capture_output=True,
        )
        self.pin = hashlib.sha256(ssl.PEM_cert_to_DER_cert(certificate.read_text())).hexdigest()
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), type("H", (_Handler,), {"bmc": self}))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self.port = str(self._server.server_address[1])

    def __enter__(self) -> FakeBmc:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    @property
    def options(self) -> dict[str, str]:
        return {
            "ip": "127.0.0.1",
            "ipport": self.port,
            "username": "admin",
            "password": "secret",
            "fingerprint": self.pin,
        }

    def log_in(self) -> str:
        """Return a new session, or nothing where there is no room."""
        with self.lock:
            if len(self.sessions) >= self.room:
                self.refused += 1
                return ""
            self.opened += 1
            self.sessions.add(f"t{self.opened}")
            return f"t{self.opened}"


class _Handler(BaseHTTPRequestHandler):
    bmc: FakeBmc
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def date_time_string(self, timestamp: float | None = None) -> str:
        return self.bmc.date or super().date_time_string(timestamp)

    def _reply(self, code: int, body: object = None, **headers: str) -> None:
        data = b"" if body is None else json.dumps(body).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(data)
        self.close_connection |= self.bmc.hangs_up

    def _may(self) -> bool:
        by_password = self.bmc.basic and self.headers.get("Authorization") == BASIC
        if by_password or self.headers.get("X-Auth-Token") in self.bmc.sessions:
            return True
        self._reply(401, {"error": {"message": "log in"}})
        return False

    def do_GET(self) -> None:
        path = self.path.rstrip("/")
        if self.bmc.settles and self.bmc.reads >= 2:
            self.bmc.power = self.bmc.settles
            self.bmc.settles = ""
        system = {
            "@odata.id": SYSTEM,
            "PowerState": self.bmc.power,
            "Manufacturer": "x",
            "SKU": "",
            "Actions": {
                "#ComputerSystem.Reset": {
                    "target": RESET,
                    "ResetType@Redfish.AllowableValues": ["On", "ForceOff"],
                }
            },
        }
        if path == SYSTEM and self.bmc.orders and self.bmc.lagging_reads:
            self.bmc.lagging_reads -= 1
            system["PowerState"] = "On"
        found = {
            ROOT: {
                "Systems": {"@odata.id": f"{ROOT}/Systems"},
                "Managers": {"@odata.id": f"{ROOT}/Managers"},
                "SessionService": {"@odata.id": f"{ROOT}/SessionService"},
            },
            f"{ROOT}/Systems": {"Members": [{"@odata.id": each} for each in self.bmc.systems]},
            f"{ROOT}/Managers": {"Members": [{"@odata.id": f"{ROOT}/Managers/1"}]},
            f"{ROOT}/Managers/1": {"@odata.id": f"{ROOT}/Managers/1"},
            SYSTEM: system,
        }
        if self.bmc.later_systems:
            second = f"{ROOT}/Systems?$skip=1"
            found[f"{ROOT}/Systems"]["Members@odata.nextLink"] = second
            found[second] = {"Members": [{"@odata.id": id} for id in self.bmc.later_systems]}
        if path != ROOT and not self._may():
            return
        if path == SYSTEM and self.bmc.busy_reads:
            self.bmc.busy_reads -= 1
            self._reply(503, {"error": {"message": "busy"}}, Retry_After=self.bmc.retry_after)
            return
        self.bmc.reads += path == SYSTEM
        if path == SYSTEM and self.bmc.broken:
            self._reply(500, {"error": {"message": "out of order"}})
        else:
            self._reply(200 if path in found else 404, found.get(path, {}))

    def do_POST(self) -> None:
        sent = json.loads(self.rfile.read(int(self.headers.get("Content-Length") or 0)))
        if self.path.rstrip("/") == SESSIONS:
            if sent != {"UserName": "admin", "Password": "secret"}:
                self._reply(401, {"error": {"message": "wrong password"}})
            elif token := self.bmc.log_in():
                place = f"{SESSIONS}/{token}"
                self._reply(201, {"@odata.id": place}, Location=place, X_Auth_Token=token)
            else:
                self._reply(503, {"error": {"message": "no session is free"}})
        elif self.bmc.settles:
            self._reply(409, {"error": {"message": "the power is changing"}})
        elif self._may():
            self._reset(sent["ResetType"])

    def _reset(self, kind: str) -> None:
        power = {"On": "On", "ForceOff": "Off"}[kind]
        if self.bmc.refuses_repeats and power == self.bmc.power:
            self._reply(409, {"error": {"message": f"the power is already {power}"}})
            return
        self.bmc.orders.append(kind)
        self.bmc.power = power
        if self.bmc.lost_responses:
            self.bmc.lost_responses -= 1
            self.close_connection = True
        else:
            self._reply(204)

    def do_DELETE(self) -> None:
        if self._may():
            self.bmc.sessions.discard(self.path.rpartition("/")[2])
            self._reply(204)
