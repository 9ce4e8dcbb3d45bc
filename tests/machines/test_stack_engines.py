"""What pcsx assumes about Docker, Podman and their Compose, tried on the real programs."""

import contextlib

import pytest

from tests.machines.cluster import WEB
from tests.machines.container_support import container_cluster, install_engine
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

COMPOSE = {"docker": "docker compose", "podman": "podman-compose"}
FILE = "/srv/site/compose.yaml"
RECIPE = f"pcsx recipe app site compose={FILE} ip={WEB} port=80"
SERVER = """\
services:
  web:
    image: localhost/web:1
    command: [sh, -c, 'trap "exit 0" TERM; httpd -f -p 80 -h /www & wait']
    restart: always
    ports: ["80:80"]
"""
IDLE = """\
    image: localhost/web:1
    command: [sh, -c, 'trap "exit 0" TERM; sleep 9999 & wait']
"""
HEALTH_CHECK = """\
    volumes: ["/srv/flags:/flags:ro"]
    healthcheck: {test: [CMD, test, "!", -e, /flags/ill], interval: 1s, retries: 2}
"""


@pytest.fixture(scope="module")
def engines():
    with container_cluster("engines", is_light=True, has_witness=True) as cluster:
        for engine in COMPOSE:
            install_engine(cluster.machines, engine)
        cluster.prepare_services()
        yield cluster


@pytest.fixture
def cluster(engines):
    """Two nodes with both engines, and no stack."""
    engines.machines.everywhere("rm -rf /srv/site /srv/flags; mkdir -p /srv/site /srv/flags")
    yield engines

    engines.machines.run("n1", "pcsx resource delete site --force --wait=120", check=False)
    for engine in COMPOSE:
        engines.machines.everywhere(
            f"{engine} ps -aq | xargs -r {engine} rm -f; {engine} volume ls -q | "
            f"xargs -r {engine} volume rm; {engine} network prune -f"
        )


def is_answering(cluster):
    with contextlib.suppress(OSError), cluster.machines.connect(WEB, 80, 5) as client:
        client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return "shop" in client.makefile().read()
    return False


def serve(cluster, text):
    """Have the cluster run the stack *text* with Docker; return its node and the standby."""
    cluster.machines.put(FILE, text)
    cluster.run(f"{RECIPE} engine=docker data=none --wait=120")
    active = cluster.place("site-server")
    return active, "n2" if active == "n1" else "n1"


def list_starts(cluster, node, container="site-web-1"):
    return cluster.run(f"docker inspect --format '{{{{.State.StartedAt}}}}' {container}", node)


def output_of(cluster, line):
    return " ".join(cluster.machines.run("n1", f"{line} 2>&1", check=False).out.split())


@pytest.mark.parametrize("engine", COMPOSE)
def test_stack_is_adopted_only_as_it_is_running(cluster, engine):
    machines = cluster.machines
    machines.put("/srv/site/more.yaml", "services: {web: {labels: {a: b}}}")
    machines.put("/srv/site/app.env", "FROM_FILE='a$b c'\n")
    machines.put(
        FILE,
        f"""{SERVER}\
    environment: {{MODE: "${{MODE:-live}}", PRICE: "5$$", COUNT: 3, UNSET: null}}
    env_file: app.env
    volumes: ["${{STORE:-./store}}:/store", "orders:/orders", /scratch]
    tmpfs: [/tmp]
  debug:
{IDLE}    profiles: [debug]
volumes: {{orders: null}}
""",
    )
    compose = COMPOSE[engine]
    recipe = f"{RECIPE} engine={engine} data=none"
    machines.everywhere("mkdir /srv/site/store /srv/site/other")

    for start, message in {
        f"STORE=./other {compose}": "web has /srv/site/other at /store",
        f"MODE=test {compose}": "another value of MODE",
        f"{compose} -p old": "add project=old",
        f"{compose} -f compose.yaml -f more.yaml": "also started from /srv/site/more.yaml",
        f"{compose} --profile debug": "the service debug is running",
    }.items():
        cluster.run(f"cd /srv/site && {start} up -d", "n2")
        assert message in output_of(cluster, recipe)
        cluster.run(f"cd /srv/site && {start} down", "n2")

    cluster.run(f"cd /srv/site && {compose} up -d", "n2")
    cluster.run(f"{recipe} --wait=120")
    assert cluster.place("site-server") == "n2"


@pytest.mark.parametrize("engine", COMPOSE)
def test_anonymous_volumes_follow_the_stack(cluster, engine):
    machines = cluster.machines
    machines.everywhere(
        f"id=$({engine} create localhost/web:1 true) && "
        f"{engine} commit -c 'VOLUME /data' $id localhost/keeper:1 && {engine} rm $id"
    )
    machines.put(FILE, f"{SERVER.replace('web:1', 'keeper:1')}    volumes: [/scratch]\n")
    compose = f"{COMPOSE[engine]} -f {FILE}"
    inside = f"{engine} exec $({engine} ps -q) sh -c"
    cluster.run(f"{compose} up -d && {inside} 'echo image >/data/a; echo file >/scratch/a'")

    # These machines have no DRBD, so the directory follows by hand.
    directory = "/srv/site/mirror"
    machines.everywhere(f"mkdir {directory}")
    cluster.run(f"{compose} stop && touch {directory}/imported")
    cluster.run(
        f"pcsx resource create site ocf:pcsx:compose file={FILE} project=site engine={engine} "
        f"volume_dir={directory} op monitor interval=2s --disabled && "
        "pcsx constraint location site prefers n1=100 && pcsx resource enable site --wait=120"
    )
    assert cluster.run(f"{inside} 'cat /data/a /scratch/a'").split() == ["image", "file"]

    cluster.run(f"{inside} 'echo later >>/data/a' && tar -cf /host/mirror.tar {directory}")
    archive = (machines.folder("n1") / "mirror.tar").read_bytes()
    (machines.folder("n2") / "mirror.tar").write_bytes(archive)
    cluster.run("tar -xf /host/mirror.tar -C /", "n2")
    cluster.run("pcsx resource move site n2 --keep-constraint --wait=120")

    def has_data():
        ran = machines.run("n2", f"{inside} 'cat /data/a /scratch/a'", check=False)
        return ran.out.split() == ["image", "later", "file"]

    assert has_data()

    # By hand, Compose gives the container new, empty volumes.
    machines.run("n2", f"{compose} down; {compose} up -d", check=False)
    until(has_data, PATIENCE_S, "the stack has its data again", 2)


def test_standby_is_checked_for_networks_devices_and_files(cluster):
    machines = cluster.machines
    machines.everywhere(
        "docker network create proxy; ln -sf null /dev/stick; touch /srv/site/a.env"
    )
    _, standby = serve(
        cluster,
        f"""{SERVER}\
    networks: [proxy]
    devices: [/dev/stick:/dev/stick]
    env_file: ${{SETTINGS:-/srv/site}}/a.env
networks: {{proxy: {{external: true}}}}
""",
    )
    cluster.run("pcsx cluster check")

    # Only the first fault is reported, so each of these comes before those that are left.
    for command, missing in {
        "rm /srv/site/a.env": "/srv/site/a.env",
        "docker system prune --force": "the network proxy",
        "rm /dev/stick": "the device /dev/stick",
    }.items():
        cluster.run(command, standby)
        report = output_of(cluster, "pcsx cluster check")
        assert f"{missing}, which the stack uses, does not exist" in report


def test_start_restores_dockers_firewall_rules_unless_other_containers_are_running(cluster):
    _, standby = serve(cluster, SERVER)
    cluster.run("docker run -d --name other localhost/web:1 sleep 9999", standby)
    cluster.run("for t in nat filter; do iptables -t $t -F; iptables -t $t -X; done", standby)
    assert "cannot start the stack" in output_of(cluster, "pcsx cluster check")

    cluster.run("docker rm --force other", standby)
    assert "must first restart it" in output_of(cluster, "pcsx cluster check")
    cluster.run(f"pcsx resource move site {standby} --wait=120")
    assert is_answering(cluster)


def test_finished_container_is_accepted_but_a_stopped_one_is_not(cluster):
    init = "  init: {image: localhost/web:1, command: [sleep, '65'], restart: on-failure}\n"
    active, _ = serve(cluster, f"{SERVER}{init}  db:\n{IDLE}")
    started = list_starts(cluster, active)

    cluster.run("docker wait site-init-1 && sleep 20", active)
    assert list_starts(cluster, active) == started

    cluster.run("docker stop site-db-1", active)
    until(lambda: list_starts(cluster, active) != started, PATIENCE_S, "the stack restarts", 2)


def test_unhealthy_worker_is_restarted_alone(cluster):
    active, _ = serve(cluster, f"{SERVER}  worker:\n{IDLE}    restart: always\n{HEALTH_CHECK}")
    started = list_starts(cluster, active)
    worker_starts = set()

    def has_given_up():
        assert is_answering(cluster)
        worker_starts.add(list_starts(cluster, active, "site-worker-1"))
        return len(worker_starts) > 3

    cluster.machines.everywhere("touch /srv/flags/ill")
    until(has_given_up, PATIENCE_S, "the worker has been restarted three times", 1)
    assert "a restart has not helped" in output_of(cluster, "pcsx status")
    assert list_starts(cluster, active) == started


def test_stack_moves_if_the_container_behind_its_port_stays_unhealthy(cluster):
    active, standby = serve(cluster, SERVER + HEALTH_CHECK)

    cluster.run("touch /srv/flags/ill", active)
    until(lambda: cluster.place("site-server") == standby, PATIENCE_S, "the stack has moved", 2)
    until(lambda: is_answering(cluster), PATIENCE_S, "the stack answers", 1)


def test_stack_that_is_unhealthy_everywhere_ends_up_running(cluster):
    active, standby = serve(cluster, SERVER + HEALTH_CHECK)

    cluster.machines.everywhere("touch /srv/flags/ill")
    until(lambda: cluster.place("site-server") == standby, PATIENCE_S, "the stack has moved", 2)
    cluster.run("sleep 120")
    assert cluster.place("site-server") in (active, standby)
    until(lambda: is_answering(cluster), PATIENCE_S, "the stack answers", 1)


def test_stray_copy_on_a_standby_is_stopped_and_the_proper_one_keeps_running(cluster):
    active, standby = serve(cluster, SERVER)
    started = list_starts(cluster, active)

    def is_stopped():
        assert is_answering(cluster)
        return not cluster.run("docker ps --quiet", standby).strip()

    cluster.run(f"docker compose -f {FILE} up -d", standby)
    until(is_stopped, PATIENCE_S, "the stray copy has stopped", 2)
    cluster.run("pcsx status wait")
    assert list_starts(cluster, active) == started
