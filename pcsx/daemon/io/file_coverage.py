"""Tells the file service which files a readiness round has found, and reports its remarks."""

import os
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import resource_ids
from pcsx.daemon.settings import Settings
from pcsx.errors import PcsxError
from pcsx.file_service.follow.local_state import FollowPlaces
from pcsx.file_service.follow.model import COVER, CoverReply, CoverRequest, FollowRemarks
from pcsx.files.peers import FilePeers
from pcsx.files.places import StorePlaces
from pcsx.readiness.machine.config_sources import belongs_to_machine
from pcsx.readiness.reports import RISKS, UNCHECKED
from pcsx.readiness.round_model import Activity, CheckRemark, RoundResult
from pcsx.readiness.rounds import add_remarks
from pcsx.readiness.start_checks import StartCheck
from pcsx.text.plain_text import one_line


class CoverageReporter:
    """Its methods block, so they are for the child process of a round."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._places = StorePlaces(Path(settings.state_dir).resolve())

    def with_staged(self, check: StartCheck) -> StartCheck:
        """Return *check* with the files that its start would install."""
        places = FollowPlaces(self._places, self._settings.run_dir, check.resource)
        return replace(check, staged=places.read_staged())

    def add_to(
        self,
        result: RoundResult,
        checks: Sequence[StartCheck],
        cib: Cib,
        activity: Activity,
        wall: datetime,
    ) -> None:
        """Have the files of this round follow, and add the remarks about them to its report."""
        covered = dict(result.cache.coverages)
        sources = (path for coverage in covered.values() for path in coverage.sources)
        has_files = any(os.path.lexists(path) and not belongs_to_machine(path) for path in sources)
        if not (has_files or self._places.root.exists()):
            return  # so that a cluster without files needs no file service

        request = CoverRequest(
            covered=covered,
            unchecked=sorted(set(resource_ids(cib)) - {check.resource for check in checks}),
            healthy=[check.resource for check in checks if _is_healthy(check, activity)],
            checked_s=wall.timestamp(),
            staged={check.resource: [*check.staged] for check in checks},
        )
        try:
            remarks = self._send(request)
        except PcsxError as error:
            failure = FollowRemarks(unchecked=(f"its files were not compared ({error})",))
            remarks = dict.fromkeys(covered, failure)

        for resource in covered.keys() & remarks.keys():
            risks, unchecked = remarks[resource]
            add_remarks(
                result.report,
                resource,
                [CheckRemark(RISKS, _printable(text)) for text in risks]
                + [CheckRemark(UNCHECKED, _printable(text)) for text in unchecked],
            )

    def _send(self, request: CoverRequest) -> dict[str, FollowRemarks]:
        os.environ["PCSX_SOCKET"] = self._settings.socket_path
        peers = FilePeers()
        with peers.request(peers.me, COVER, request) as channel:
            return channel.receive(CoverReply)["remarks"]


def _is_healthy(check: StartCheck, activity: Activity) -> bool:
    run = activity.runs.get(check.resource)
    started_s = run.started_s if run else 1
    has_passed = all(activity.passed_s.get(name, 0) >= started_s for name, _ in check.health_checks)
    return check.resource in activity.running and has_passed


def _printable(text: str) -> str:
    return one_line(os.fsencode(text).decode(errors="replace"))
