"""Let a deploy's migration, or a user's command, run Compose on the stack as the cluster does."""

import json
import time
from typing import Final

from pcsx.errors import Failed
from pcsx.services.compose.agent import actions
from pcsx.services.compose.agent.engine import Engine
from pcsx.services.compose.agent.record import MIGRATION, load_record, locate_override
from pcsx.services.compose.agent.stopping import kill_stack, stop_stack
from pcsx.services.compose.config import DOCKER, StackSettings
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.kill import KILL_S

_PREPARE_S: Final = 1200
_STOP_S: Final = 90


def list_unit_settings(settings: StackSettings) -> list[str]:
    """Return the settings of a unit in which Compose needs no options to find the stack."""
    variables = {
        "COMPOSE_PROJECT_NAME": settings.project,
        "COMPOSE_FILE": ":".join((*settings.files, str(locate_override(settings.project)))),
        "COMPOSE_PROFILES": ",".join(settings.profiles),
        "COMPOSE_ENV_FILES": settings.env_file,
    }
    words = (f"{name}={value}" for name, value in variables.items() if value)
    lines = [f"Environment={json.dumps(word, ensure_ascii=False)}" for word in words]

    if settings.engine != DOCKER:
        # With this variable, Podman's monitors of the containers would end with the unit.
        lines.append("UnsetEnvironment=INVOCATION_ID")
        if settings.env_file:  # podman-compose has no variable for it
            lines.append(f"EnvironmentFile={settings.env_file}")
    return lines


def prepare_migration(settings: StackSettings) -> None:
    """Without this, `compose run` would migrate new volumes on this node's own disk."""
    try:
        actions.prepare(Engine(settings.engine, time.monotonic() + _PREPARE_S), settings, MIGRATION)
    except ActionFailed as error:
        raise Failed(str(error)) from None


def stop_migration(settings: StackSettings, *, is_kill: bool = False) -> None:
    """Stop the containers of a migration, which outlive its command, or raise `ActionFailed`."""
    record = load_record(settings.project)
    if record is None or record.version != MIGRATION or not record.is_active:
        return

    if is_kill:
        kill_stack(Engine(settings.engine, time.monotonic() + KILL_S), settings.project)
    else:
        stop_stack(Engine(settings.engine, time.monotonic() + _STOP_S), settings.project)
