"""The recipe `app`: a command, a unit or a Compose stack, with a virtual IP and a health check."""

from __future__ import annotations

from typing import Final

from pcsx.agents.command_unit import STOP_TIMEOUT
from pcsx.services.job.config import DRAIN_TIMEOUT
from pcsx.shell.services.app.parts import HINT, ApplicationGroup, ApplicationServer
from pcsx.shell.services.app.parts_data import DataChoice
from pcsx.shell.services.compose.parts import COMPOSE_VALUES, ComposeStack, LauncherCheck
from pcsx.shell.services.job.parts import JobPlacement, ScheduledJob
from pcsx.shell.services.recipes.common_parts import ClientCheck
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, service_values
from pcsx.shell.services.virtual_ip.parts import ADDRESS_VALUES, OptionalAddress
from pcsx.shell.services.volume.parts import DATA_VALUES, MirroredData

_VALUES: Final = f"""command=: the program and its arguments; it must stay in the foreground
    unit=: an existing systemd unit or timer, instead of command
    user=: the user who runs the command; defaults to root
    directory=: the working directory of the command
    env_file=: a file on each node with the command's environment variables
    stop_timeout=: the time between SIGTERM and SIGKILL; defaults to {STOP_TIMEOUT}
    schedule=: run the command as a job, at a crontab's five fields or a systemd calendar event
    timezone=: the time zone of a job's schedule; defaults to that of the nodes
    drain_timeout=: how long a move waits for a job's run; defaults to {DRAIN_TIMEOUT}
    with=: the service on whose node a job runs
{COMPOSE_VALUES}
    ip=: virtual IPs that move with the program, separated by commas
    {ADDRESS_VALUES}
    port=: the port to check, such as 8080 or 51820/udp
    url=: the URL to check, or only its path, such as /health
{DATA_VALUES}
    requires=: nothing, if a brief second copy is harmless; it then fails over without fencing"""


def _advice(values: Values) -> str:
    id = values["id"]
    if values.get("is_job"):
        return f"To see when {id} is due, run pcsx status. To try it, run pcsx job run {id} --wait."
    return f"To see where {id} is running, run pcsx status. To read its output, run pcsx logs {id}."


RECIPE: Final = Recipe(
    "app",
    "Your own program, from a command, a systemd unit or a Compose file",
    service_values(_VALUES),
    parts=(
        ScheduledJob(),
        ComposeStack(),
        LauncherCheck(),
        DataChoice(),
        ApplicationGroup(OptionalAddress(HINT), ApplicationServer(ClientCheck(HINT))),
        JobPlacement(),
        MirroredData(),
    ),
    advice=_advice,
    shows_template=False,
    is_declarative=True,
    may_keep_local_data=True,
)
