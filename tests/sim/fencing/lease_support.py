"""A cluster that only watchdogs fence, with one service that must run once."""

from tests.sim.cluster import PREVIOUS, Cluster

SERVICE = '<primitive id="db" class="ocf" provider="pcsx" type="dummy"/>'
KILLABLE = '<primitive id="db" class="ocf" provider="heartbeat" type="podman"/>'
FENCED = (("stonith-watchdog-timeout", "-1"),)
AUTOMATIC = (("watchdog_timeout", "auto"),)


def start(
    count: int = 3,
    *,
    properties=FENCED,
    options=AUTOMATIC,
    seed: int = 1,
    resources: str = SERVICE,
    previous: tuple[int, ...] = (),
    has_filters: bool = False,
    watchdog_ms: int = 10_000,
    profile: str = "standard",
) -> Cluster:
    """Return an idle cluster that runs `db`. Its nodes' own watchdog timeout is 10 s.

    The nodes in *previous* speak the protocol of the previous release. With *has_filters*, the
    nodes can hold leases that the kernel enforces.
    """
    cluster = Cluster(
        seed,
        count,
        resources=resources,
        properties=properties,
        options=options,
        watchdog_ms=watchdog_ms,
        profile=profile,
    )
    cluster.judge.exclusive = {"db"}
    cluster.leases.is_available = has_filters
    for id in previous:
        cluster.machines[id].features = PREVIOUS

    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    if count == 2:
        cluster.add_witness()
    cluster.run(2000)
    return cluster


def leader_of(cluster: Cluster) -> int:
    return cluster.members()[0].member.cluster_state.leader


def place_service(cluster: Cluster, *, on_leader: bool) -> int:
    """Move `db` to the leader or to a follower, and return that node."""
    leader = leader_of(cluster)
    id = leader if on_leader else max(cluster.machines.keys() - {leader})

    def prefer(tree) -> None:
        constraints = tree.find("configuration/constraints")
        attributes = {"id": "home", "rsc": "db", "node": f"n{id}", "score": "1000"}
        constraints.append(constraints.makeelement("rsc_location", attributes))

    cluster.commit(leader, prefer)
    cluster.run(2000)
    assert cluster.active("db") == [f"n{id}"]
    return id


def isolate(cluster: Cluster, id: int) -> None:
    cluster.partition((id,), tuple(cluster.machines.keys() - {id}))
    if cluster.witness is not None:
        cluster.witness.cut_off.add(id)


def await_takeover(cluster: Cluster, id: int) -> int:
    """Return how long it takes until `db` runs on another node than *id*."""
    return cluster.until(lambda: bool({*cluster.active("db")} - {f"n{id}"}), 120_000, 20)


def powered_off(cluster: Cluster) -> list[int]:
    return [id for id, machine in cluster.machines.items() if not machine.powered]
