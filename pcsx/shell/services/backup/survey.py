"""Check the key `backup` against the cluster, and choose the time zone of its schedule."""

from contextlib import suppress
from dataclasses import replace

from pcsx.errors import Finding, PcsxError
from pcsx.services.app.build import AppSpec
from pcsx.services.backup.config import PASSWORD, list_backup_secrets
from pcsx.shell.services.job.survey import read_timezone
from pcsx.shell.services.recipes.recipe import Site
from pcsx.text.mount_table import parse_mounts


def resolve_backup(spec: AppSpec, site: Site) -> AppSpec:
    if not spec.backup_entries:
        return spec

    if not spec.present_volume.get("snapshots") and _is_mounted_directly(spec, site):
        text = f"{spec.id} restarts once, to mount its volume with snapshots."
        site.findings.append(Finding.info("note", spec.id, text))
        spec = replace(spec, needs_remount=True)
    if site.configured.has(spec.backup_id):
        return spec

    if site.shipper and site.shipper.run.is_live and (cib := site.cib):
        site.findings.append(
            _check_password(spec.id, PASSWORD in list_backup_secrets(cib, spec.id))
        )

    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            return replace(spec, backup_timezone=read_timezone(node))
    return spec


def _is_mounted_directly(spec: AppSpec, site: Site) -> bool:
    """Release 0.7.0 has put no mapping between a file system and DRBD."""
    if not (minor := spec.present_volume.get("minor")):
        return False

    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            mounts = parse_mounts(node.lines("/proc/self/mounts"))
            if any(mount.source == f"/dev/drbd{minor}" for mount in mounts):
                return True
    return False


def _check_password(app: str, is_stored: bool) -> Finding:
    advice = f"Keep {PASSWORD} outside the cluster too. Without it, no backup can be restored."
    if is_stored:
        return Finding.info("note", app, advice)

    hint = f"Run:\n    pcsx app secret set {app} {PASSWORD} <FILE\n{advice}"
    return Finding.error(
        "recipe-value", "backup", f"the backups of {app} need a password", hint=hint
    )
