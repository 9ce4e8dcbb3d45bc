"""Find duplicate service instances ("extra copies") that the cluster did not start.

`pcsx cluster check` reports them.
"""

from dataclasses import replace
from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.errors import Finding, NoCluster, PcsxError, Severity
from pcsx.protocol import GetStatus, SearchCopies
from pcsx.shell.nodes.readiness import TIMEOUT_S
from pcsx.status.build import status_object
from pcsx.status.extra_copies import extra_copy_problems


def find_extra_copies(client: Client) -> list[Finding]:
    """Return a finding for each duplicate instance, and a warning if the search is incomplete."""
    try:
        report = client.call(SearchCopies(), timeout_s=TIMEOUT_S)
    except NoCluster:
        raise
    except PcsxError as error:
        report = {"incomplete": str(error), "extra_copies": []}

    findings = []
    if report["extra_copies"]:
        live_status = client.call(GetStatus())
        # This node may lag behind the DC.
        live_status["cluster"]["extra_copies"] = report["extra_copies"]
        status, _ = status_object(
            Cib.from_bytes(live_status["cib"].encode()), live_status, datetime.now(UTC)
        )
        for problem in extra_copy_problems(status):
            hint = problem["next"].splitlines()[-1]
            finding = Finding.warning(
                "extra-copy", problem["resources"][0], problem["text"], hint=hint
            )
            is_critical = problem["severity"] == "critical"
            findings.append(replace(finding, severity=Severity.ERROR) if is_critical else finding)

    if reason := report["incomplete"]:
        text = f"the check for duplicate service instances is incomplete, because {reason}"
        findings.append(Finding.warning("not-checked", "copies", text))
    return findings
