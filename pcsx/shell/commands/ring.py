"""`pcsx ring`: the connections between this node and the other nodes.

The daemon has two processes: the *heart* exchanges heartbeats, and the *brain* does everything
else. A *view* is a numbered membership, and *doubt* is how far a node distrusts its own timing.
"""

from pcsx.change.intent import Intent
from pcsx.replies import LinkStats, TransportStats
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.protocol import GetStatus, RingStats, RingStatus

command = CommandGroup(
    "ring",
    """Show this node's view of the cluster: membership, links and packet counters.

    \b
    Example:
        pcsx ring status
    """,
    default="status",
)


def _read_stats(run: Run) -> tuple[TransportStats, dict[str, str]]:
    """Return the counters of the heart process, and the node names by id."""
    run.live_only("it queries the cluster")
    names = {str(node["id"]): node["name"] for node in run.source.call(GetStatus())["nodes"]}
    return run.source.call(RingStats())["stats"], names


@command.verb("status", intent=Intent.READS)
def status(run: Run, words: list[str]) -> None:
    """Show the membership, the replicated log, this node's state, and the traffic to each peer.

    Byte counts cover encrypted packets since the daemon started, excluding IP headers.

    \b
    Example:
        pcsx ring status
    """
    stats, names = _read_stats(run)
    cluster = run.source.call(GetStatus())["cluster"]
    ring = run.source.call(RingStatus())
    log = ring["log"]
    peers = {names.get(id, id): peer for id, peer in stats.get("peers", {}).items()}

    summaries = {
        name: {key: peer[key] for key in ("reach", "why", "silent_ms", "brain_age_ms")}
        | {"links": _traffic(peer["links"])}
        for name, peer in peers.items()
    }
    suite = cluster["cipher_suite"]
    run.give(
        {
            "view": cluster["view"],
            "quorate": cluster["quorate"],
            "profile": cluster["profile"],
            "log": log,
            "rt": stats["rt"],
            "doubt": stats.get("doubt", 0),
            "missed": stats["schedmiss"]["count"],
            "peers": summaries,
            "held_out": ring["held_out"],
            "feature": ring["feature"],
            "cipher_suite": suite,
        }
    )

    view = cluster["view"]
    run.print(
        f"View: {f'{view[0]}.{view[1]}' if view else 'none yet'}, profile {cluster['profile']}"
    )
    run.print(f"Quorate: {'yes' if cluster['quorate'] else 'no'} ({cluster['quorum_reason']})")
    leader = names.get(str(log["leader"]), "none")
    run.print(f"Log: {log['role']}, term {log['term']}, leader {leader}, index {log['commit']}")
    run.print(
        f"rt: {'yes' if stats['rt'] else 'no'}, local health penalty {stats.get('doubt', 0)} "
        f"of 7, {stats['schedmiss']['count']} missed scheduling deadlines"
    )

    is_changing = cluster.get("cipher_stage", "settled") != "settled"
    run.print(f"Cipher suite: {suite}{' (a change is in progress)' if is_changing else ''}")

    feature = ring["feature"]
    level = feature["level"]
    lowest, highest = feature["speaks"]
    supported = str(highest) if lowest == highest else f"{lowest} to {highest}"
    run.print(f"Feature level: {level} (this version of pcsx supports {supported})")
    for name, text in feature["held_back"].items():
        run.print(f"  {name} is holding the cluster at this level, because it {text}")
    for name, text in ring["held_out"].items():
        run.print(f"  {name} is {text}")

    for name, peer in sorted(peers.items()):
        silent = "no heartbeat received"
        if peer["silent_ms"] is not None:
            silent = f"last heartbeat {peer['silent_ms']} ms ago"
        slow = ""
        if (age_ms := peer["brain_age_ms"]) > 5000:
            slow = f", main process unresponsive for {age_ms / 1000:.1f} s, so it cannot be managed"
        run.print(f"  {name}: {peer['reach'].lower()} ({peer['why'].lower()}), {silent}{slow}")
        for link in _traffic(peer["links"]):
            sent = _format_size(link["sent_bytes"])
            received = _format_size(link["received_bytes"])
            run.print(f"    link {link['link']}: sent {sent}, received {received}")


def _traffic(links: list[LinkStats]) -> list[dict[str, int]]:
    """Return the bytes sent and received on each link."""
    return [
        {"link": number, **{key: link[key] for key in ("sent_bytes", "received_bytes")}}
        for number, link in enumerate(links)
    ]


def _format_size(count: int) -> str:
    """Return *count* bytes with a readable unit."""
    for power, unit in ((4, "TB"), (3, "GB"), (2, "MB"), (1, "kB")):
        if count >= 1000**power:
            return f"{count / 1000**power:.1f} {unit}"
    return f"{count} B"


@command.verb("links", intent=Intent.READS)
def links(run: Run, words: list[str]) -> None:
    """Show the state, round-trip time, packet loss and maximum packet size of every link.

    \b
    Example:
        pcsx ring links
    """
    stats, names = _read_stats(run)
    rows = [
        (names.get(id, id), number, link)
        for id, peer in stats.get("peers", {}).items()
        for number, link in enumerate(peer["links"])
    ]
    run.give([{"node": node, "link": number, **link} for node, number, link in rows])

    for node, number, row in rows:
        silent = row["silent_ms"]
        heartbeat = "no heartbeat received" if silent is None else f"last heartbeat {silent} ms ago"
        direction = (
            "both ways" if row["reaches"] else "the peer is not receiving this node's heartbeats"
        )
        rtt = "-" if row["rtt_ms"] is None else f"{row['rtt_ms']:.1f} ms"
        host, _, port = row["address"].partition(" ")
        address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

        run.print(
            f"{node} link {number} ({address}): {heartbeat}, {direction}, "
            f"round trip {rtt}, loss {row['loss_percent']} %, packets up to {row['size']}"
        )


@command.verb("stats", intent=Intent.READS)
def stats(run: Run, words: list[str]) -> None:
    """Show packet counters, drops by reason, and missed scheduling deadlines.

    \b
    Example:
        pcsx ring stats
    """
    counters, _ = _read_stats(run)
    run.give(counters)
    for name in ("received", "sent", "handshakes"):
        run.print(f"{name}: {counters[name]}")
    for reason, count in counters["drop"].items():
        run.print(f"drop.{reason}: {count}")
    run.print(f"not_taken: {counters['ring']['not_taken']}")
    run.print(f"schedmiss: {counters['schedmiss']['count']}")
    for miss in counters["schedmiss"]["last"]:
        run.print(f"  at {miss['timestamp']} ms: {miss['delay']} ms late")
