"""Run the user's commands `prepare` and `check`, with the application's user and variables."""

from pcsx.common import app_environment
from pcsx.errors import Failed
from pcsx.files.places import find_run_dir
from pcsx.services.app.build import AppSpec
from pcsx.services.job.config import backup_hook_unit, command_unit
from pcsx.system.programs import run_attached
from pcsx.system.transient_units import build_systemd_run


def run_hook(spec: AppSpec, name: str, command: str, *settings: str) -> None:
    """Raise `Failed` unless *command* succeeds. Its output is a part of the backup's."""
    job_unit = command_unit(spec.backup_id)
    meta = spec.environment_meta.get(app_environment.META, "")
    params = spec.deployment_params
    own_settings = [
        f"User={spec.owner or 'root'}",
        f"WorkingDirectory={params['directory'] or '/'}",
        *([f"EnvironmentFile={params['env_file']}"] if params["env_file"] else []),
        *app_environment.list_unit_settings(meta, find_run_dir()),
        # It must not outlast a backup that was stopped or has timed out.
        f"BindsTo={job_unit}",
    ]

    argv = build_systemd_run(
        backup_hook_unit(spec.backup_id, name),
        ["/bin/sh", "-c", command],
        [*own_settings, *settings],
        f"The {name} command of {spec.backup_id}",
        "--service-type=oneshot",  # for any other type, SIGTERM counts as a success
        "--pipe",
    )
    if status := run_attached(argv):
        raise Failed(f"the {name} command has exited with status {status}")
