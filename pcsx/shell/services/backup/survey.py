"""Check the key `backup` against the cluster, and choose the time zone of its schedule."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from pcsx.errors import Finding, PcsxError
from pcsx.services.app.build import AppSpec
from pcsx.services.backup.config import PASSWORD, list_backup_secrets
from pcsx.shell.services.job.survey import read_timezone
from pcsx.shell.services.recipes.recipe import Site


def resolve_backup(spec: AppSpec, site: Site) -> AppSpec:
    if not spec.backup_entries or site.configured.has(spec.backup_id):
        return spec

    if site.shipper and site.shipper.run.is_live and (cib := site.cib):
        site.findings.append(
            _check_password(spec.id, PASSWORD in list_backup_secrets(cib, spec.id))
        )

    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            return replace(spec, backup_timezone=read_timezone(node))
    return spec


def _check_password(app: str, is_stored: bool) -> Finding:
    advice = f"Keep {PASSWORD} outside the cluster too. Without it, no backup can be restored."
    if is_stored:
        return Finding.info("note", app, advice)

    hint = f"Run:\n    pcsx app secret set {app} {PASSWORD} <FILE\n{advice}"
    return Finding.error(
        "recipe-value", "backup", f"the backups of {app} need a password", hint=hint
    )
