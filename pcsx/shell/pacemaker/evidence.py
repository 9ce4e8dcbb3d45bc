"""What is known about a Pacemaker cluster: its CIB, its settings and its scheduler inputs."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from pcsx.cib.document import Cib


class StoredFile(NamedTuple):
    """A file on disk or in an archive. *read* raises `Failed`."""

    path: str
    modified_s: float
    read: Callable[[], bytes]


class Evidence(NamedTuple):
    """The newest *cib*, where it is from, and the texts of other files, which may be empty."""

    cib: Cib
    origin: str
    corosync_conf: str = ""
    sbd_config: str = ""
    list_inputs: Callable[[], Sequence[StoredFile]] = tuple
    node: str = ""
    """The name of this node in a running cluster; empty for files."""
    status_text: str = ""
    """The output of crm_mon or pcs status in a report."""
