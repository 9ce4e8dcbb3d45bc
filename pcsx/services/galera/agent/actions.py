"""The actions of the agent for Galera's TLS."""

import base64
import contextlib
import os
import pwd
import shutil
from collections.abc import Callable
from typing import Final

from pcsx.common.health import AgentHealth, warning
from pcsx.services.galera import config
from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    ActionFailed,
    get_parameter,
    is_probe,
    run_action,
)
from pcsx.services.ocf.files import read, remove
from pcsx.services.ocf.instance_state import InstanceState
from pcsx.system.files import write_atomically
from pcsx.system.programs import run_program

_DIRECTORIES: Final = ("/etc/mysql/mariadb.conf.d", "/etc/my.cnf.d")
_TRANSFER_PROGRAMS: Final = {"mariabackup": ("openssl", "socat"), "rsync": ("openssl", "stunnel")}
"""The methods of state transfer that can be encrypted, and what each needs for that."""


def _find_directory() -> str:
    for directory in _DIRECTORIES:
        if os.path.isdir(directory):
            return directory
    raise ActionFailed(f"MariaDB has no directory {' or '.join(_DIRECTORIES)}", NOT_INSTALLED)


def _list_options() -> str:
    if not (program := shutil.which("my_print_defaults")):
        raise ActionFailed("MariaDB is not installed", NOT_INSTALLED)

    result = run_program((program, "--mysqld"))
    if result.returncode:
        raise ActionFailed(f"MariaDB's option files are invalid ({result.stderr.strip()})")
    return result.stdout


def _read_key() -> str:
    with contextlib.suppress(ValueError):
        key = base64.b64decode(get_parameter("private_key"), validate=True).decode()
        if "PRIVATE KEY-----" in key and "CERTIFICATE-----" in key:
            return key
    raise ActionFailed("private_key must be a key and its certificate, in Base64", NOT_CONFIGURED)


def _find_group() -> int:
    user = get_parameter("user", "mysql")
    try:
        return pwd.getpwnam(user).pw_gid
    except KeyError:
        raise ActionFailed(f"the account {user} does not exist", NOT_INSTALLED) from None


def _validate() -> int:
    _read_key()
    if get_parameter("stage") not in ("", config.OPTIONAL, config.REQUIRED):
        raise ActionFailed(f"stage must be {config.OPTIONAL} or {config.REQUIRED}", NOT_CONFIGURED)
    _find_directory()
    _find_group()

    options = _list_options()
    if config.has_own_tls(options):
        raise ActionFailed("wsrep_provider_options already has TLS settings", NOT_INSTALLED)

    method = config.parse_options(options).get("wsrep_sst_method", "rsync")
    if method not in _TRANSFER_PROGRAMS:
        raise ActionFailed(f"wsrep_sst_method={method} cannot be encrypted", NOT_INSTALLED)
    for program in _TRANSFER_PROGRAMS[method]:
        if not shutil.which(program):
            raise ActionFailed(f"encrypted state transfers need {program}", NOT_INSTALLED)
    return OK


def _replace(path: str, text: str, mode: int) -> None:
    if read(path) == text:
        return

    # A server that starts now must find either file complete and readable.
    write_atomically(path, text, mode=mode, owner=(-1, _find_group()), is_durable=False)


def _write_files() -> None:
    prefix = f"{_find_directory()}/{config.TLS_FILES}"
    _replace(f"{prefix}.pem", _read_key(), 0o640)

    options = _list_options()
    text = config.format_tls_options(
        config.find_own_provider_options(options),
        f"{prefix}.pem",
        accepts_clear_text=get_parameter("stage") == config.OPTIONAL,
    )
    _replace(f"{prefix}.cnf", text, 0o644)

    # The server would otherwise start, and give its data to any machine.
    if not config.has_cluster_tls(options) and not config.has_cluster_tls(_list_options()):
        raise ActionFailed(f"MariaDB does not read {prefix}.cnf, or a later file overrides it")


def _refresh() -> int:
    """Update the files. A failure would restart the server, which does not need them now."""
    health = AgentHealth()
    try:
        _write_files()
    except (ActionFailed, OSError) as failure:
        health = warning(str(failure))

    if get_parameter("stage"):
        health = health.plus(warning("clear text may be accepted until pcsx galera encrypt ends"))
    InstanceState().report(health)
    return OK


def _start() -> int:
    _write_files()
    InstanceState().mark_started()
    return OK


def _stop() -> int:
    # The key must not stay on a node that leaves the cluster.
    for directory in _DIRECTORIES:
        for suffix in ("cnf", "pem"):
            with contextlib.suppress(OSError):  # a failed stop would get the node fenced
                remove(f"{directory}/{config.TLS_FILES}.{suffix}")

    InstanceState().mark_stopped()
    return OK


def _monitor() -> int:
    if not InstanceState().is_started():
        return NOT_RUNNING
    return OK if is_probe() else _refresh()


_ACTIONS: Final[dict[str, Callable[[], int]]] = {
    "start": _start,
    "stop": _stop,
    "monitor": _monitor,
    "reload-agent": _refresh,
    "validate-all": _validate,
}


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_action(action, _ACTIONS, os.path.dirname(__file__))
