"""A SQLite program whose data is on a volume, and a client that knows what it has acknowledged."""

import contextlib
import json
import re
import time
from collections.abc import Iterator
from typing import Final

from pcsx.services.volume.record import VolumeRecord, parse_record
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import VolumeCluster, volume_cluster
from tests.machines.writes import NumberWriter

VIP: Final = f"{NET}.9"
PORT: Final = 8080
MIRROR_PORT: Final = 7800
DIRECTORY: Final = "/var/lib/shop"
ROW: Final = "order of a customer"
"""Each row has this text."""
BLOCK_MIRROR: Final = f"""
tc qdisc add dev eth0 ingress
tc filter add dev eth0 ingress protocol ip u32 match ip dport {MIRROR_PORT} 0xffff action drop
tc filter add dev eth0 ingress protocol ipv6 u32 match ip6 dport {MIRROR_PORT} 0xffff action drop
"""
PROGRAM: Final = f"""#!/usr/bin/python3
# A line with a number stores it, and is answered once that is durable. "list" returns all numbers.
import socketserver, sqlite3, threading
database = sqlite3.connect("{DIRECTORY}/db", isolation_level=None, check_same_thread=False)
database.execute("PRAGMA journal_mode=WAL")
database.execute("PRAGMA synchronous=FULL")
database.execute("CREATE TABLE IF NOT EXISTS orders (number INTEGER PRIMARY KEY, note)")
lock = threading.Lock()

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                if line == b"list\\n":
                    rows = database.execute("SELECT number FROM orders").fetchall()
                else:
                    database.execute("INSERT INTO orders VALUES (?, '{ROW}')", (int(line),))
                    rows = [(int(line),)]
            self.wfile.write(" ".join(str(row[0]) for row in rows).encode() + b"\\n")

class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    def handle_error(self, request, address):
        pass

Server(("", {PORT}), Handler).serve_forever()
"""


class Shop:
    """The service `shop` of a cluster."""

    def __init__(self, cluster: VolumeCluster) -> None:
        self.cluster = cluster
        self.machines = cluster.machines

    def create(self, options: str = f"data={DIRECTORY} size=128M", *, waits: bool = True) -> None:
        """Install the program, and run the recipe."""
        self.machines.put("/opt/shop/serve", PROGRAM)
        self.machines.everywhere(f"mkdir -p {DIRECTORY} && sync")
        recipe = f"pcsx recipe app shop command=/opt/shop/serve ip={VIP} port={PORT} {options}"
        recipe += " backup=none"
        self.cluster.run(f"{recipe} --wait={PATIENCE_S}" if waits else recipe)

    def ask(self, request: object, timeout_s: float) -> str | None:
        """Return the program's answer to a client outside, or None if there is none in time."""
        with contextlib.suppress(OSError), self.machines.connect(VIP, PORT, 0.5) as client:
            client.settimeout(timeout_s)
            client.sendall(f"{request}\n".encode())
            answer = client.makefile().readline()
            return answer if answer.endswith("\n") else None
        return None

    def write(self, number: int) -> bool:
        """Store *number*, and return whether that was acknowledged."""
        return self.ask(number, timeout_s=1) == f"{number}\n"

    def writer(self, pause_s: float = 0.1) -> NumberWriter:
        return NumberWriter(self.write, pause_s)

    def list_numbers(self) -> set[int] | None:
        """Return the numbers that the program has, or None if it does not answer."""
        answer = self.ask("list", timeout_s=10)
        return None if answer is None else set(map(int, answer.split()))

    def count_lost(self, writer: NumberWriter) -> int:
        """Return how many acknowledged numbers the program does not have."""
        acknowledged = set(writer.acknowledged)
        assert acknowledged

        deadline = time.monotonic() + PATIENCE_S
        while (stored := self.list_numbers()) is None:
            assert time.monotonic() < deadline, "the program does not answer"
            time.sleep(1)
        return len(acknowledged - stored)

    def drbd(self, node: str) -> str:
        """Return what the kernel says, such as `Connected Primary/Secondary UpToDate/UpToDate`."""
        if not self.machines.is_on(node):
            return ""
        line = "grep -o 'minor [0-9]*' /run/pcsx-volumes/shop-*/drbd.conf; cat /proc/drbd"
        shown = self.machines.run(node, line, check=False, timeout_s=20).out
        minor = re.match(r"minor (\d+)", shown)
        state = minor and re.search(rf"^ *{minor[1]}: cs:(\S+) ro:(\S+) ds:(\S+)", shown, re.M)
        return " ".join(state.groups()) if state else ""

    def record(self, node: str) -> VolumeRecord | None:
        """Return the volume's record as *node* has it."""
        line = "pcsx cluster cib scope=crm_config"
        properties = self.machines.run(node, line, check=False, timeout_s=20).out
        value = re.search(r'name="pcsx-volume-shop-[^"]+" value="([^"]+)"', properties)
        return parse_record(value[1].replace("&quot;", '"')) if value else None

    def find_copies(self) -> tuple[str, str] | None:
        """Return the primary and the standby, if DRBD and the record call both current."""
        for node in self.machines.nodes:
            if self.drbd(node).endswith(" Primary/Secondary UpToDate/UpToDate"):
                record = self.record(node)
                if record is not None and len(record.current) == 2:
                    return node, record.peer_of(node)
        return None

    def wait_until_mirrored(self) -> tuple[str, str]:
        """Wait until the program answers with two current copies; return primary and standby."""
        copies = None

        def is_mirrored() -> bool:
            nonlocal copies
            copies = self.write(time.time_ns()) and self.find_copies()
            return bool(copies)

        until(is_mirrored, PATIENCE_S, "the volume has two current copies", 3)
        return copies

    def wait_until_green(self, node: str) -> None:
        def is_green() -> bool:
            return self.machines.run(node, "pcsx status --check", check=False).status == 0

        until(is_green, PATIENCE_S, "the status is green", 5)

    @contextlib.contextmanager
    def broken_mirror(self, node: str) -> Iterator[None]:
        """Drop the mirror's packets on *node*, as a firewall would, until the end or its reboot."""
        self.machines.run(node, BLOCK_MIRROR, check=False)
        try:
            yield
        finally:
            if self.machines.is_on(node):
                self.machines.run(node, "tc qdisc del dev eth0 ingress", check=False)

    def are_images_equal(self) -> bool:
        """Stop all volumes for a moment, and return whether each has two identical copies."""
        rows = json.loads(self.cluster.run("pcsx volume status --json"))["data"]["volumes"]
        ids = " ".join(row["id"] for row in rows)

        self.cluster.run(f"pcsx resource disable {ids} --force --wait={PATIENCE_S}")
        digests = [
            [
                self.cluster.run(f"md5sum {row['storage']}", node["node"])
                for node in row["nodes"]
                if node["is_current"]
            ]
            for row in rows
        ]
        self.cluster.run(f"pcsx resource enable {ids} --force")
        return all(len(pair) == 2 and pair[0] == pair[1] for pair in digests)

    def list_split_brains(self) -> list[str]:
        """Return what the kernels have said about a split brain, in any of their boots."""
        consoles = [self.machines.folder(node) / "console" for node in self.machines.nodes]
        lines = "".join(console.read_text(errors="replace") for console in consoles).splitlines()
        return [line for line in lines if re.search("Split-Brain detected|Unrelated data", line)]


@contextlib.contextmanager
def shop_cluster(name: str, **options: bool | str) -> Iterator[Shop]:
    """Yield the running service on a new cluster. *options* are those of `volume_cluster`."""
    with volume_cluster(name, **options) as cluster:
        shop = Shop(cluster)
        if not cluster.machines.kept:
            shop.create()
        shop.wait_until_mirrored()
        yield shop
