"""Logical decoding is an explicit choice where a failover would lose its slots."""

import pytest

from pcsx.services.postgresql.agent.server_report import ServerReport, decode_reports
from pcsx.shell.services.postgresql.commands.set import check_logical_slots


@pytest.mark.parametrize(("version", "is_refused"), [(16, True), (17, False), (0, False)])
def test_logical_decoding_needs_force_before_postgresql_17(version, is_refused):
    report = ServerReport("", "", [], [], {}, version=version)
    reports = decode_reports(f'name="db-settings" host="n1" value="{report.encode()}"')

    assert [finding.force for finding in check_logical_slots("db", reports)] == [
        "hazard"
    ] * is_refused
