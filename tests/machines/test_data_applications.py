"""Six real programs, each set up with the manual's one command, have their data after a power cut.

The tests share one cluster, and run in this order.
"""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from pcsx.services.volume.agent.seals import MARKER
from tests.machines import pages
from tests.machines.images import cached_directory
from tests.machines.rig import NET, sh, until
from tests.machines.volume_support import DiskMachines, VolumeCluster

pytestmark = pytest.mark.live

PAGE: Final = "services/data"
PATIENCE_S: Final = 900
RELAX: Final = (
    "sed -E 's/monitor interval=10s timeout=[0-9]+s/monitor interval=180s timeout=180s/; "
    "s/(start interval=0) timeout=[0-9]+s/\\1 timeout=600s/; "
    "s/interval=2s/interval=30s start=600s/'"
)

SHOP: Final = """#!/usr/bin/python3
import http.server, sqlite3

database = sqlite3.connect("/var/lib/shop/shop.db", isolation_level=None)
database.execute("create table if not exists orders (item)")

class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        database.execute("insert into orders values (?)", (self.path[1:],))
        self.do_GET()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        items = [row[0] for row in database.execute("select * from orders")]
        self.wfile.write(" ".join(items).encode())

http.server.HTTPServer(("", 8080), Shop).serve_forever()
"""

DHCP_CLIENT: Final = f"""#!/usr/bin/python3
import socket, struct

# A relay agent asks for a lease by unicast, so the test needs no raw socket.
relay = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
relay.bind(("", 67))
relay.settimeout(20)
header = struct.pack("!4BI16x4s16s192x", 1, 1, 6, 1, 7, socket.inet_aton("{NET}.3"), b"\\2pcsx!")
options = b"\\x63\\x82\\x53\\x63\\x35\\1\\3\\x0c\\7printer\\x32\\4" + socket.inet_aton("{NET}.200")
relay.sendto(header + options + b"\\xff", ("{NET}.10", 67))
relay.recv(1500)
"""

DNS_CLIENT: Final = f"""#!/usr/bin/python3
import socket

query = b"\\0\\1\\1\\0\\0\\1\\0\\0\\0\\0\\0\\0\\7printer\\0\\0\\1\\0\\1"
with socket.create_connection(("{NET}.10", 53), 20) as server:
    server.sendall(len(query).to_bytes(2) + query)
    print(socket.inet_ntoa(server.makefile("rb").read(2 + len(query) + 16)[-4:]))
"""

CONFIGURATION: Final = {
    "/opt/shop/bin/serve": SHOP,
    "/opt/lease": DHCP_CLIENT,
    "/opt/resolve": DNS_CLIENT,
    "/etc/dnsmasq.d/test.conf": f"dhcp-range={NET}.200,{NET}.210,12h\ndhcp-authoritative\n",
    "/etc/mosquitto/conf.d/test.conf": (
        "listener 1883\nallow_anonymous true\nautosave_on_changes true\nautosave_interval 1\n"
    ),
    "/etc/caddy/Caddyfile": (
        f"{{\n skip_install_trust\n}}\nhttps://{NET}.12 {{\n tls internal\n respond trusted\n}}\n"
    ),
    # By default, InnoDB reserves 8 TB of address space, which User-mode Linux does not have.
    "/etc/mysql/mariadb.conf.d/99-test.cnf": (
        "[mysqld]\nbind-address=0.0.0.0\ninnodb_buffer_pool_size_max=128M\n"
    ),
}
APP_INI: Final = """WORK_PATH = /var/lib/gitea
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[git.config]
core.fsync = all
"""
GITEA_API: Final = f"curl -fsS -u ann:a-password http://{NET}.13:3000/api/v1"
CADDY_ROOT: Final = "/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt"


class Program(NamedTuple):
    """How a client on n3 *writes* to a service, and *reads* back what is *expected*."""

    size: str
    writes: str
    reads: str
    expected: str
    prepares: str = ":"
    """What its administrator first runs on the active node."""


PROGRAMS: Final = {
    "shop": Program(
        "64M",
        writes=f"curl -fsS -X POST {NET}.9:8080/pear",
        reads=f"curl -fsS {NET}.9:8080",
        expected="apple pear",
    ),
    "dns": Program("64M", writes="/opt/lease", reads="/opt/resolve", expected=f"{NET}.200"),
    "mqtt": Program(
        "64M",
        writes=f"mosquitto_pub -h {NET}.11 -q 1 -r -t door -m locked",
        reads=f"mosquitto_sub -h {NET}.11 -t door -C 1 -W 20",
        expected="locked",
    ),
    "proxy": Program(
        "64M",
        prepares=f"cp {CADDY_ROOT} /host/root.crt",
        writes="cp /host/root.crt /root",
        reads=f"curl -fsS --cacert /root/root.crt https://{NET}.12",
        expected="trusted",
    ),
    "git": Program(
        "64M",
        prepares=(
            "cd / && runuser -u git -- gitea -c /etc/gitea/app.ini admin user create "
            "--username ann --password a-password --email ann@example.org "
            "--must-change-password=false"
        ),
        writes=f"{GITEA_API}/user/repos -d name=notes -d auto_init=true -d readme=Default",
        reads=f"{GITEA_API}/repos/ann/notes/raw/README.md",
        expected="# notes",
    ),
    "db": Program(
        "320M",
        prepares="mariadb -e \"create schema shop; grant all on shop.* to ann identified by 'x'\"",
        writes=f"mariadb -h {NET}.14 -uann -px shop -e 'create table t select 42 as answer'",
        reads=f"mariadb -h {NET}.14 -uann -px shop -Ne 'select * from t'",
        expected="42",
    ),
}


def find_gitea() -> Path:
    """Return Gitea's program, which Debian does not have."""
    if not shutil.which("micromamba"):
        pytest.skip("installing Gitea needs micromamba")

    def install(prefix: Path) -> None:
        sh("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "--no-deps", "gitea")

    return cached_directory("gitea", ("conda-forge",), install) / "bin/gitea"


def install_programs(machines: DiskMachines) -> None:
    for path, text in CONFIGURATION.items():
        machines.put(path, text)
    machines.everywhere("useradd -r -u 900 shop && useradd -r -m -u 901 git")

    for node in ("n1", "n2"):
        shutil.copy(find_gitea(), machines.folder(node))
    machines.everywhere("install /host/gitea /usr/local/bin && sync", ("n1", "n2"))

    # The configuration is on one node only, and /var/lib/gitea on none.
    machines.put("/etc/gitea/app.ini", APP_INI, ["n1"])
    machines.run("n1", "chown -R git: /etc/gitea && install -d -o shop -g shop /var/lib/shop")


@pytest.fixture(scope="module")
def cluster() -> Iterator[VolumeCluster]:
    with DiskMachines(3, "data", memory="1200M") as machines:
        cluster = VolumeCluster(machines)
        if not machines.kept:
            cluster.create()
            install_programs(machines)
        yield cluster


def run(cluster: VolumeCluster, line: str, node: str = "n3") -> str:
    return cluster.machines.run(node, line, timeout_s=PATIENCE_S).out


def read_volume(cluster: VolumeCluster, id: str) -> dict:
    return json.loads(run(cluster, f"pcsx volume status {id} --json"))["data"]["volumes"][0]


def find_node(cluster: VolumeCluster, id: str, role: str) -> str:
    return next(row["node"] for row in read_volume(cluster, id)["nodes"] if row["role"] == role)


def recipe_for(id: str) -> str:
    """Return the manual's command, with a volume that suits these machines' small disks."""
    commands = [line for _, line in pages.section(PAGE, "Create a volume")]
    assert [command.split()[3] for command in commands] == [*PROGRAMS]
    command = next(command for command in commands if command.split()[3] == id)
    return f"{command.replace('--wait', f'--wait={PATIENCE_S}')} size={PROGRAMS[id].size}"


def check_seldom(cluster: VolumeCluster, id: str) -> None:
    """Spare the one processor that each machine has for six services."""
    run(
        cluster,
        f"pcsx resource update {id}-volume op monitor interval=40s role=Promoted timeout=180s "
        "op monitor interval=41s timeout=180s",
    )
    run(
        cluster, f"pcsx configure show {id}-ip {id}-server | {RELAX} | pcsx configure load update -"
    )


def await_data(cluster: VolumeCluster, id: str, node: str = "n3") -> None:
    program = PROGRAMS[id]

    def has_data() -> bool:
        return program.expected in cluster.machines.run(node, program.reads, check=False).out

    until(has_data, PATIENCE_S, f"{id} answers with {program.expected}", 10)


def test_volume_never_starts_empty_while_another_node_has_files(cluster: VolumeCluster):
    create = (
        "pcsx resource create memos ocf:pcsx:volume name=memos directories=/srv/memos source=n1 "
        "size=32M minor=120 port=7820 op monitor interval=5s role=Promoted "
        "op monitor interval=6s op promote timeout=300s promotable --disabled"
    )
    restore = "mkdir -p /srv/memos && echo restored >/srv/memos/file"

    run(cluster, restore, "n2")
    refusal = cluster.machines.run("n3", f"{create} --force", check=False)
    assert refusal.status and "set source=n2" in " ".join(refusal.out.split())

    # Files that are restored after the gate are left to the agent.
    run(cluster, "rm /srv/memos/file", "n2")
    run(cluster, create)
    run(cluster, restore, "n2")
    run(cluster, "pcsx resource enable memos-clone")

    def is_held() -> bool:
        return "/srv/memos is empty here, but not on n2" in run(cluster, "pcsx status")

    until(is_held, PATIENCE_S, "the source waits", 2)
    assert "data.img" not in run(cluster, "find /var/lib -path '*/pcsx-volumes/memos/*'", "n1")

    run(cluster, "pcsx resource update memos source=n2")
    until(lambda: cluster.place("memos", "Promoted") == "n2", PATIENCE_S, "n2 is promoted", 2)
    assert run(cluster, "mountpoint -q /srv/memos && cat /srv/memos/file", "n2") == "restored\n"
    run(cluster, f"pcsx resource delete memos --force --wait={PATIENCE_S}")


def test_running_service_moves_in_with_its_data(cluster: VolumeCluster):
    without_data = recipe_for("shop").replace(" data=/var/lib/shop", "").partition(" size=")[0]
    run(cluster, f"{without_data} nodes=n1")
    run(cluster, f"curl -fsS -X POST {NET}.9:8080/apple")

    run(cluster, f"{recipe_for('shop')} --update")

    assert run(cluster, f"curl -fsS {NET}.9:8080") == "apple"
    nodes = read_volume(cluster, "shop")["nodes"]
    assert [row["is_current"] for row in nodes] == [True, True, False]
    assert nodes[0]["originals"] == ["/var/lib/shop.before-pcsx"]
    assert cluster.machines.run("n2", "touch /var/lib/shop/shop.db", check=False).status
    assert "volume release" in cluster.machines.run("n3", "pcsx undo 2>&1", check=False).out


def test_volume_grows_while_in_use(cluster: VolumeCluster):
    run(cluster, "pcsx volume grow shop 128M --wait")
    assert read_volume(cluster, "shop")["size_bytes"] > 100 << 20
    assert 'pcsx_volume_current_copies{resource="shop-volume"} 2' in run(cluster, "pcsx metrics")
    check_seldom(cluster, "shop")


@pytest.mark.parametrize("id", [*PROGRAMS][1:])
def test_one_command_sets_the_program_up(cluster: VolumeCluster, id: str):
    # The client n3 must not be one of the servers.
    output = run(cluster, f"{recipe_for(id)} nodes=n1,n2 2>&1")
    assert "cannot fail over" not in output
    assert find_node(cluster, id, "primary") == "n1"
    check_seldom(cluster, id)


def test_all_programs_have_their_data_after_a_power_cut(cluster: VolumeCluster):
    machines = cluster.machines
    for id, program in PROGRAMS.items():
        run(cluster, program.prepares, "n1")
        if id == "proxy":
            shutil.copy(machines.folder("n1") / "root.crt", machines.folder("n3"))
        run(cluster, program.writes)
        await_data(cluster, id)

    with machines.unplugged("n1"):
        for id in PROGRAMS:
            await_data(cluster, id)
        assert find_node(cluster, "db", "primary") == "n2"


def test_release_leaves_plain_directories_with_the_newest_data(cluster: VolumeCluster):
    ((_, command),) = pages.section(PAGE, "Stop mirroring")
    run(cluster, command)

    await_data(cluster, "shop")
    assert run(cluster, "findmnt -no TARGET -T /var/lib/shop", "n2").strip() == "/"
    assert "data.img" in run(cluster, "ls /var/lib/pcsx-volumes/shop-*", "n2")
    assert run(cluster, "touch /var/lib/shop/new && ls /var/lib/shop", "n3").split() == ["new"]


def test_packages_script_can_run_on_a_standby(cluster: VolumeCluster):
    cluster.machines.boot("n1")
    until(lambda: "n1" in cluster.online(), PATIENCE_S, "n1 has joined", 5)

    # These machines reach no mirror, but an upgrade runs the same script.
    unconfigure = (
        "sed -i '/^Package: mariadb-server$/{n;s/installed/unpacked/}' /var/lib/dpkg/status"
    )
    configure = "DEBIAN_FRONTEND=noninteractive dpkg --configure mariadb-server"
    assert "Setting up" in run(cluster, f"{unconfigure} && {configure}", "n1")

    def is_sealed_again() -> bool:
        return run(cluster, "ls /var/lib/mysql", "n1").split() == [MARKER]

    until(is_sealed_again, PATIENCE_S, "the script's files have been set aside", 5)
    await_data(cluster, "db")
