"""The agent's parameters, and the switch to the database's account."""

import glob
import os
import pwd
import re
from typing import Final

from pcsx.services.ocf.call import NOT_CONFIGURED, NOT_INSTALLED, ActionFailed, get_parameter
from pcsx.services.ocf.files import read
from pcsx.services.ocf.tls import check_encryption

MODES: Final = ("sync", "strict", "async")
ROLE: Final = "pcsx_replication"
"""The database role with which the servers connect to each other."""
VERSION_MIN: Final = 15
_PROGRAM_DIRS: Final = (
    "/usr/lib/postgresql/{}/bin",
    "/usr/pgsql-{}/bin",
    "/usr/lib/postgresql{}/bin",
)


class Parameters:
    """The parameters of one call, with their defaults."""

    def __init__(self) -> None:
        self.resource = os.environ.get("OCF_RESOURCE_INSTANCE", "postgresql").partition(":")[0]
        self.node = os.environ.get("PCSX_NODE") or get_parameter("CRM_meta_on_node")
        self.mode = get_parameter("mode", "sync")
        self.first = get_parameter("first")
        self.password = get_parameter("password")
        self.port = get_parameter("port", "5432")
        self.log_max = get_parameter("log_max", "10GB")
        timeout_ms = get_parameter("CRM_meta_timeout", "20000")
        self.timeout_s = int(timeout_ms) / 1000 if timeout_ms.isdigit() else 20.0

        user = get_parameter("user", "postgres")
        try:
            self.account = pwd.getpwnam(user)
        except KeyError:
            text = f"the account {user} does not exist; install the postgresql package"
            raise ActionFailed(text, NOT_INSTALLED) from None

        data = get_parameter("data", f"~/{self.resource}")
        self.data = os.path.realpath(re.sub("^~(?=/)", lambda _: self.account.pw_dir, data))
        self.config = get_parameter("config", f"{self.data}/postgresql.conf")
        self.state_dir = f"{self.data}.pcsx"
        """The directory for the agent's state and the server's log. A rebuild does not replace it.
        """
        self.options_file = f"{self.data}/postmaster.opts"
        """The file in which the server records its command line."""

    @property
    def version(self) -> int:
        """The major version of the data directory; 0 if it has no database."""
        text = read(f"{self.data}/PG_VERSION").strip()
        return int(text) if text.isdecimal() else 0

    def check(self) -> None:
        """Raise `ActionFailed` if a parameter is invalid on every node."""
        promoted_max = get_parameter(
            "CRM_meta_promoted_max", "1" if get_parameter("CRM_meta_promotable") else ""
        )
        is_single = promoted_max == "1" == get_parameter("CRM_meta_clone_node_max", "1")
        is_notified = get_parameter("CRM_meta_notify").lower() in ("true", "yes", "on", "y", "1")
        is_clone = bool(get_parameter("CRM_meta_clone_max"))

        faults = {
            f"mode must be one of {', '.join(MODES)}": self.mode not in MODES,
            "port must be a number no greater than 65535": not (
                re.fullmatch("[0-9]{1,5}", self.port) and 0 < int(self.port) < 65536
            ),
            "log_max must be a size, such as 10GB": not re.fullmatch("[0-9]+[MGT]B", self.log_max),
            "password must not be empty or contain a line break": not re.fullmatch(
                "[^\r\n]+", self.password
            ),
            "first must be the name of a node": not self.first,
            "data must begin with / or ~/": not get_parameter("data", "/").startswith(("/", "~/")),
            "the clone requires promotable=true, promoted-max=1 and notify=true": is_clone
            and not (is_single and is_notified),
        }

        for text, is_wrong in faults.items():
            if is_wrong:
                raise ActionFailed(text, NOT_CONFIGURED)
        check_encryption()

    def program(self, name: str) -> str:
        """Return the path of a program, in the data's PostgreSQL version or else the newest."""
        version = read(f"{self.data}/PG_VERSION").strip() or "[0-9][0-9]"
        directories = [get_parameter("bindir")]
        if not directories[0]:
            matches = (
                match for pattern in _PROGRAM_DIRS for match in glob.glob(pattern.format(version))
            )
            directories = [*sorted(matches, reverse=True), "/usr/bin"]
        for directory in directories:
            if os.access(f"{directory}/postgres", os.X_OK):
                return f"{directory}/{name}"
        raise ActionFailed(
            "the PostgreSQL server is not installed; run apt install postgresql", NOT_INSTALLED
        )

    def drop_privileges(self) -> None:
        """Switch to the database's account, so that its files and PIDs cannot mislead root."""
        if os.getuid() == 0:
            os.initgroups(self.account.pw_name, self.account.pw_gid)
            os.setresgid(*[self.account.pw_gid] * 3)
            # Only the saved UID stays root, and child programs do not inherit it.
            os.setresuid(self.account.pw_uid, self.account.pw_uid, 0)
