"""The subcommands of `pcsx witness` that manage a witness's tokens and clusters."""

import argparse
import json
import time
from collections.abc import Sequence
from typing import Final

from pcsx.daemon.io.own_addresses import own_addresses, routed_addresses
from pcsx.daemon.io.state_lock import lock_state_directory
from pcsx.daemon.io.tcp_peers import peers_of
from pcsx.daemon.io.witness import Files, describe_clusters, new_token
from pcsx.daemon.witness.dependents import LISTEN_MS, dependent_clusters
from pcsx.errors import Failed
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.values import parse_duration_ms

TTL_MAX_MS: Final = 7 * 86_400_000


def run(options: argparse.Namespace, suites: Sequence[CipherSuite]) -> None:
    """Run the subcommand in *options*, on a machine that allows *suites*; raise `Failed`."""
    files = Files(options.state_dir)
    if not (files.path / "identity.key").exists():
        hint = (
            "Start the witness first with pcsx witness, or specify its directory with --state-dir."
        )
        raise Failed(f"{options.state_dir} contains no witness state", hint)

    match options.do:
        case "token":
            _print_new_token(files, options, suites)
        case "tokens":
            _print_tokens(files, as_json=options.json)
        case "revoke":
            _revoke_token(files, options.cluster)
        case "status":
            _print_clusters(files, as_json=options.json)
        case "can-restart":
            _require_safe_restart(files, options.address, options.port)
        case "forget":
            _forget_cluster(files, options.state_dir, options.cluster)


def _print_new_token(
    files: Files, options: argparse.Namespace, suites: Sequence[CipherSuite]
) -> None:
    ttl_ms = parse_duration_ms(options.ttl)
    if ttl_ms is None or not 1000 <= ttl_ms <= TTL_MAX_MS:
        raise Failed(
            f"{options.ttl!r} is not a valid token lifetime",
            "Specify a duration between 1 second and 7 days, such as 1h.",
        )

    addresses = _reachable_addresses(options.address, options.port)
    suite = CipherSuite(options.cipher or suites[0])
    if suite not in suites:
        raise Failed(
            f"the cipher suite {suite} is not allowed on this machine",
            f"On a cluster node, run: pcsx cluster cipher set {suite.other}",
        )

    identity = (files.path / "identity.key").read_bytes()
    token = new_token(files, identity, addresses, ttl_ms // 1000, suite)
    print(json.dumps({"token": token, "addresses": addresses}) if options.json else token)


def _reachable_addresses(address: str, port: int) -> tuple[str, ...]:
    """Return the `HOST PORT` pairs at which nodes can reach this machine, for a token."""
    if address:
        return (f"{address} {port}",)

    hosts = routed_addresses() or [cidr.partition("/")[0] for cidr in own_addresses()]
    if not hosts:
        raise Failed(
            "this machine has no address that other machines can reach",
            "Specify one with --address.",
        )
    return tuple(f"{host} {port}" for host in hosts)


def _print_tokens(files: Files, *, as_json: bool) -> None:
    expiries = files.valid_tokens().items()
    if as_json:
        print(json.dumps({"tokens": [{"id": id, "until_s": until_s} for id, until_s in expiries]}))
        return

    lines = [f"{id}: valid for {int(until_s - time.time())} s" for id, until_s in expiries]
    print("\n".join(lines) or "There are no valid tokens.")


def _revoke_token(files: Files, wanted: str) -> None:
    """Revoke the token with the id *wanted*, or every token if that is `all`."""
    ids = [id for id in files.valid_tokens() if wanted in (id, "all")]
    if not ids and wanted != "all":
        raise Failed(
            f"token {wanted!r} does not exist or is no longer valid",
            "To list the tokens, run: pcsx witness tokens",
        )

    for id in ids:
        files.use_token(bytes.fromhex(id))


def _print_clusters(files: Files, *, as_json: bool) -> None:
    rows = describe_clusters(files)
    if as_json:
        print(json.dumps({"clusters": rows}))
    elif not rows:
        print("No clusters are using this witness.")
    else:
        for row in rows:
            nodes = " ".join(row["nodes"])
            last_vote = f"term {row['term']}, voted for {row['voted_for'] or 'nobody'}"
            print(f"{row['cluster']} ({row['uuid']}): {nodes}; {last_vote}")


def _require_safe_restart(files: Files, address: str, port: int) -> None:
    """Raise `Failed` if a cluster needs the vote of the witness now."""
    configs = [state.config for state in files.read_voter_states().values()]
    if not configs:
        return

    before = peers_of(address, port)
    time.sleep(LISTEN_MS / 1000)
    after = peers_of(address, port)

    if names := dependent_clusters(configs, before, after):
        clusters = " and ".join(f"cluster {name}" for name in names)
        raise Failed(
            f"{clusters} could lose quorum if the witness is restarted, because too few "
            "nodes are in contact with the witness",
            "To find out why, run pcsx status on a cluster node. When the cause is fixed, "
            "run: pcsx witness can-restart && systemctl restart pcsx-witness",
        )


def _forget_cluster(files: Files, state_dir: str, cluster: str) -> None:
    lock_state_directory(state_dir)  # fails while the witness is running
    if cluster not in files.read_voter_states():
        raise Failed(
            f"cluster {cluster!r} is not registered with this witness",
            "To list the clusters, run: pcsx witness status",
        )
    files.forget(cluster)
