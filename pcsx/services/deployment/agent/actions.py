"""The actions of the deployment agent, which starts just before the application's program.

Clients wait during a stop and a start, so each action imports only what it needs.
"""

import os
import site
from collections.abc import Callable
from pathlib import Path

from pcsx.services.deployment.agent.markers import Markers
from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    ActionFailed,
    get_parameter,
    print_exit_reason,
    run_action,
)
lazy from pcsx.errors import PcsxError
lazy from pcsx.files.places import StorePlaces
lazy from pcsx.files.store import FileStore
lazy from pcsx.services.compose.agent.migration import stop_migration
lazy from pcsx.services.deployment.agent.data import guard_copy, swap_if_due
lazy from pcsx.services.deployment.agent.gate import ClientGate
lazy from pcsx.services.deployment.agent.hooks import run_reload, stop_hook
lazy from pcsx.services.deployment.agent.installation import Installation
lazy from pcsx.services.deployment.agent.migration import migrate_once
lazy from pcsx.services.deployment.config import PARAMETERS, Deployment, parse_stack
lazy from pcsx.services.ocf.tools import call_tool
lazy from pcsx.services.volume.settings import DATA_SETS, gate_file, mount_root


def _find_markers() -> Markers:
    return Markers(get_parameter("app"))


def _with_installation(work: Callable[[Installation], None]) -> int:
    site.main()  # the store needs `cryptography`
    run_dir = os.environ.get("PCSX_RUN_DIR", "/run/pcsx")
    os.environ.setdefault("PCSX_SOCKET", f"{run_dir}/pcsx.sock")

    try:
        deployment = Deployment.parse({name: get_parameter(name) for name in PARAMETERS})
    except ValueError as error:
        raise ActionFailed(str(error), NOT_CONFIGURED) from None

    try:
        places = StorePlaces.from_environment()
    except FileNotFoundError:
        text = f"this node has not received the files of {deployment.app} yet"
        raise ActionFailed(text, NOT_INSTALLED) from None

    try:
        work(Installation(FileStore(places), deployment))
    except PcsxError as error:
        raise ActionFailed(str(error)) from None
    return OK


def _start() -> int:
    def start(installation: Installation) -> None:
        if _has_data_sets():
            swap_if_due(installation.deployment)

        installation.activate()
        if installation.deployment.migrate:
            migrate_once(installation.deployment)
            _stop_containers()

        if _has_data_sets():
            guard_copy(installation.deployment)

    return _with_installation(start)


def _has_data_sets() -> bool:
    volume = get_parameter("volume")
    return bool(volume) and os.path.isdir(mount_root(volume) + DATA_SETS)


def _reload() -> int:
    def reload(installation: Installation) -> None:
        if installation.activate() and installation.deployment.reload:
            run_reload(installation.deployment)

    return _with_installation(reload)


def _validate() -> int:
    def require_prepared(installation: Installation) -> None:
        if reason := installation.explain_unprepared():
            raise ActionFailed(reason, NOT_INSTALLED)

    return _with_installation(require_prepared)


def _monitor() -> int:
    return OK if _find_markers().active.exists() else NOT_RUNNING


def _stop() -> int:
    markers = _find_markers()

    # A start that has timed out leaves its migration running, which must not go on beside another.
    if markers.hook.exists():
        stop_hook(markers.app, is_kill=os.environ.get("PCSX_KILL") == "1")

    _stop_containers()
    if get_parameter("gate"):
        _open_gate()

    markers.active.unlink(missing_ok=True)
    has_files = get_parameter("files") or get_parameter("reloaded_files")
    if has_files and os.environ.get("PCSX_KILL") != "1":
        _restore_files_if_deleted()
    return OK


def _stop_containers() -> None:
    """Those of a migration belong to the engine, so they do not end with its unit."""
    if not (get_parameter("stack") and get_parameter("migrate_command")):
        return

    try:
        stack = parse_stack(get_parameter("stack"))
    except ValueError:
        return  # no migration has started with it, and a failed stop would fence the node
    if stack:
        stop_migration(stack, is_kill=os.environ.get("PCSX_KILL") == "1")


def _open_gate() -> None:
    """The program has stopped, and the next revision may have no deployment that would do this."""
    if not os.path.exists(gate_file(get_parameter("volume"))):
        return

    try:
        ClientGate(get_parameter("volume")).open()
    except OSError as error:  # a failed stop would fence the node
        print_exit_reason(error)


def _restore_files_if_deleted() -> None:
    """After a rollback to a revision without files, the program needs its former ones at once."""
    path = f"//primitive[@id='{os.environ.get('OCF_RESOURCE_INSTANCE', '')}']"
    try:
        if not call_tool("cibadmin", "--query", f"--xpath={path}"):
            _with_installation(lambda installation: installation.remove_files())
    except (ActionFailed, OSError) as error:
        # A failed stop would fence the node. The file service tries again.
        print_exit_reason(error)


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    actions = {
        "start": _start,
        "stop": _stop,
        "monitor": _monitor,
        "reload-agent": _reload,
        "validate-all": _validate,
    }
    return run_action(action, actions, str(Path(__file__).parent))
