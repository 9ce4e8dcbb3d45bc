"""`pcsx metrics`: the state of the cluster in the text format of Prometheus."""

from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import click

from pcsx.change.intent import Intent
from pcsx.errors import Failed, NoCluster
from pcsx.shell.core.words import Command
from pcsx.system.files import write_atomically
lazy from pcsx.cib.document import Cib
lazy from pcsx.protocol import FenceHistory, GetStatus, QuorumInfo, RingStats
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.monitor.ha_cluster_metrics import ha_cluster_metrics
lazy from pcsx.shell.monitor.metrics import metrics as pcsx_metrics
lazy from pcsx.shell.monitor.metrics_server import serve
lazy from pcsx.shell.web.incidents import IncidentJson
lazy from pcsx.status.build import status_object


def metrics(run: Run, words: list[str]) -> None:
    """Print or serve Prometheus metrics.

    The pcsx_* metrics are the full set. The ha_cluster_* metrics duplicate some of them under the
    names that Pacemaker dashboards use. If the daemon does not respond, pcsx_up is 0 and the exit
    status is still 0, so that the collector does not discard the sample.

    --listen serves the metrics at http://ADDRESS/metrics until you stop the program, and adds the
    duration of each failover. ADDRESS is an IP address or IP:PORT, and the default port is 9664.
    For load balancers, /runs/ID, /promoted/ID and /replica/ID return 200 if the resource is
    running, promoted or a current replica on this node, and 503 otherwise.

    \b
    Example: for the node exporter's textfile collector, like pcsx-metrics.timer
        pcsx metrics --output=/var/lib/prometheus/node-exporter/pcsx.prom
    Example: as an exporter, like pcsx-exporter.service
        pcsx metrics --listen=192.0.2.1
    """
    listen = run.option("listen")
    checks = run.option("checks")
    if listen or checks:
        run.live_only(f"--{'listen' if listen else 'checks'} requires a running cluster")
        serve(listen, lambda failovers: collect_metrics(run, failovers), run.print, checks)
        return
    text = collect_metrics(run)
    if path := run.option("output"):
        _write(Path(path), text)
    else:
        run.print(text.rstrip("\n"))


def _write(path: Path, text: str) -> None:
    """Replace the file *path* atomically, so that a collector never reads a partial file."""
    try:
        write_atomically(path, text, mode=0o644, is_durable=False)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error


def collect_metrics(run: Run, failovers: Sequence[IncidentJson] = ()) -> str:
    """Return all current metrics. *failovers* are the latest, newest first."""
    now = datetime.now(UTC)
    if not run.is_live:
        value, work = status_object(run.cib(), None, now)
        run.give(value)
        return pcsx_metrics(value) + ha_cluster_metrics(value, work, run.cib())

    try:
        live = run.source.call(GetStatus())
        fencings = run.source.call(FenceHistory(""))["history"]
        peers = run.source.call(RingStats())["stats"].get("peers", {})
        expected = run.source.call(QuorumInfo(()))["expected_votes"]
    except NoCluster:
        return pcsx_metrics(None)

    cib = Cib.from_bytes(live["cib"].encode())
    value, work = status_object(cib, live, now)
    run.give(value)
    links = [link for peer in peers.values() for link in peer["links"]]
    return pcsx_metrics(value, fencings, failovers) + ha_cluster_metrics(
        value, work, cib, links, expected
    )


command: click.Command = Command(
    "metrics",
    metrics,
    usage="",
    intent=Intent.READS,
    options={
        "listen": "Serve the metrics over HTTP at this address.",
        "checks=ADDRESS": "Serve only the load balancer checks there (default port 9665).",
        "output": "Write the metrics to this file atomically, instead of printing them.",
    },
)
