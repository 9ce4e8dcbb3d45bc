"""Data types for one call of an agent: what to run, how it exited, and the result."""

from enum import IntEnum

from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class UnitTask:
    """An action (`start`, `stop`, `monitor`) on the systemd *unit*.

    If the program *script* exists, it is an init script that is used instead of the unit. A start
    with a *definition* first creates the unit file with that text. A stop that *is_kill* does not
    wait for the unit's processes to exit, but kills them.
    """

    unit: str
    task: str
    script: str = ""
    definition: str = ""
    is_kill: bool = False
    settings: tuple[str, ...] = ()
    """For a start, further lines for the section `[Service]`."""


@dataclass(frozen=True, slots=True)
class Secret:
    """A secret value that is stored on the node, in the file *path*.

    It is passed in the environment variable *name*, or as that option on a fence agent's stdin.
    """

    name: str
    path: str
    is_hidden: bool = True
    """Whether the value is removed from the agent's output."""


@dataclass(frozen=True, slots=True)
class StartRecord:
    """The agent and the parameters with which a resource was started on this node.

    *in_progress* means that a start or a stop has begun and has not succeeded yet. *tracked* is
    false once an administrator has deleted the resource's history, to let it run without the
    cluster.
    """

    agent: tuple[str, str, str]
    params: tuple[tuple[str, str], ...]
    in_progress: bool = False
    tracked: bool = True


@dataclass(frozen=True, slots=True)
class RecordedOperation:
    """An on-disk record of *started* in *file*, so that a restarted daemon can stop the resource.

    It is marked as in progress before a start or a stop begins. The mark is cleared once a start
    has succeeded or a probe has found the resource running. A successful stop removes it.
    """

    file: str
    started: StartRecord
    task: str


@dataclass(frozen=True, slots=True)
class Inside:
    """How to run a call through the init process of *container*, if that process is pcsx's own.

    It runs *argv* in place of the invocation, with the invocation's variables listed in *names*.
    """

    container: str
    argv: tuple[str, ...]
    names: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ResourceAction:
    """The *task* that the cluster has the *agent* perform on *resource*, or on one *instance*."""

    resource: str
    agent: tuple[str, str, str]
    task: str
    instance: str = ""
    """The number of a globally unique clone's instance, of which a node can have several."""


@dataclass(frozen=True, slots=True)
class Invocation:
    """A child process to run: its *argv*, complete environment *env*, *stdin* and timeout.

    The values in *hidden* (passwords) are removed from the output, which is stored, shown and
    logged. *recorded* is what the daemon must remember about the resource across a restart.

    Three fields offer a cheaper way, which is used where possible. With *unit*, the action is sent
    to systemd. With *process*, the child only waits for that process to exit, which the kernel can
    report without a program. With *inside*, the call runs within a container.
    """

    argv: tuple[str, ...]
    env: tuple[tuple[str, str], ...]
    stdin: bytes
    timeout_ms: int
    unit: UnitTask | None = None
    secrets: tuple[Secret, ...] = ()
    hidden: tuple[str, ...] = ()
    recorded: RecordedOperation | None = None
    process: int = 0
    inside: Inside | None = None
    is_urgent: bool = False
    """Whether it runs at the daemon's priority. A service that it starts would inherit that."""
    action: ResourceAction | None = None
    """Set if the call manages a resource, which the node's lease may have to cover."""
    cgroup: str = ""
    """The directory of the cgroup that the child joins before its program runs, if any."""


@dataclass(frozen=True, slots=True)
class Exit:
    """How a child process ended: exit *code*, *signal*, timeout, or *errno* if it did not start.

    *stdout* and *stderr* have the last 64 kB of each. *secret* is the file of a secret value that
    could not be read, so the process was not started. *evidence* describes a process that was close
    to its time limit: its child processes, and what they were waiting for.
    """

    code: int | None = None
    signal: int | None = None
    timed_out: bool = False
    errno: int | None = None
    stdout: bytes = b""
    stderr: bytes = b""
    began_ms: int = 0
    took_ms: int = 0
    secret: str = ""
    evidence: str = ""


class OperationStatus(IntEnum):
    """The status of an operation in the CIB (`op-status`)."""

    UNKNOWN = -2
    PENDING = -1
    DONE = 0
    CANCELLED = 1
    TIMEOUT = 2
    NOT_SUPPORTED = 3
    ERROR = 4
    ERROR_HARD = 5
    ERROR_FATAL = 6
    NOT_INSTALLED = 7
    NOT_CONNECTED = 8
    INVALID = 9
    NO_FENCE_DEVICE = 10
    NO_SECRETS = 11


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of an operation: OCF code *rc*, *status*, and the agent's *reason*."""

    rc: int
    status: OperationStatus
    reason: str = ""
