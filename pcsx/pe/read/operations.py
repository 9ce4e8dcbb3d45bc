"""Look up a resource's configured operations (`op`), their options and `on-fail`."""

from typing import Final

from pcsx.cib.evaluate import duration_ms_of, fill, moment_of, truth_of
from pcsx.cib.objects.resources import Operation
from pcsx.pe.model import Node, OnFail, Resource, Role, WorkingSet
from pcsx.pe.read.meta import role_of
from pcsx.pe.read.parameters import params_of, rule_context
from pcsx.values import OPERATION_MS_MAX

_DEFAULT_TIMEOUT_MS: Final = 20_000
_ON_FAIL: Final = {
    "ignore": OnFail.IGNORE,
    "nothing": OnFail.IGNORE,
    "block": OnFail.BLOCK,
    "fence": OnFail.FENCE,
    "standby": OnFail.STANDBY,
    "migrate": OnFail.BAN,
    "stop": OnFail.STOP,
    "restart": OnFail.RESTART,
    "restart-container": OnFail.RESTART_CONTAINER,
    "demote": OnFail.DEMOTE,
}
_MIGRATIONS: Final = ("migrate_to", "migrate_from")


def interval_of(op: Operation) -> int:
    """Return the interval of *op* in ms; 0 if it is not recurring."""
    return duration_ms_of(op.interval)


def is_enabled(op: Operation) -> bool:
    """Return whether *op* is enabled."""
    return truth_of(op.enabled, default=True)


def find_op(
    rsc: Resource, task: str, interval_ms: int, *, only_enabled: bool = False
) -> Operation | None:
    """Return the first `op` of *rsc* for *task* with this interval.

    If there is none, a migration uses the `op` called `migrate`, a notification the one called
    `notify`.
    """
    for op in rsc.ops:
        if (
            op.name == task
            and interval_of(op) == interval_ms
            and (not only_enabled or is_enabled(op))
        ):
            return op
    if task in _MIGRATIONS:
        return find_op(rsc, "migrate", 0, only_enabled=only_enabled)
    return None


def op_options(
    work: WorkingSet, rsc: Resource, op: Operation | None, task: str, interval_ms: int
) -> dict[str, str]:
    """Return the options of an operation as text, with their names in the CIB.

    Attributes of the `op` override its meta attributes, and these override the defaults. The
    interval and the timeout are in ms.
    """
    context = rule_context(work, rsc=rsc, operation=(task, interval_ms))
    options: dict[str, str] = {}
    is_probe = task == "monitor" and interval_ms == 0

    if op is not None:
        options = op.options()
        if op.meta:
            fill(options, op.meta, context, work.cib)
        options.pop("id", None)

    if is_probe and "timeout" not in options and (timeout := _probe_timeout(rsc)) is not None:
        options["timeout"] = timeout
    if work.cib.op_defaults:
        fill(options, work.cib.op_defaults, context, work.cib)

    if interval_ms > 0:
        options["interval"] = str(interval_ms)
    else:
        options.pop("interval", None)

    if rsc.is_fence_device and (task == "start" or is_probe):
        device_timeout = params_of(work, rsc, None).get("pcmk_monitor_timeout")
        if device_timeout is not None:
            options["timeout"] = device_timeout

    options["timeout"] = str(timeout_ms_of(options.get("timeout")))
    _check_on_fail(rsc, task, interval_ms, options)
    _apply_delay(work, options, interval_ms)
    return options


def timeout_ms_of(text: str | None) -> int:
    """Return a timeout in ms; Pacemaker's default if it is missing or invalid."""
    ms = duration_ms_of(text, _DEFAULT_TIMEOUT_MS)
    return min(ms, OPERATION_MS_MAX) if ms > 0 else _DEFAULT_TIMEOUT_MS


def _probe_timeout(rsc: Resource) -> str | None:
    """Return the timeout of the most frequent monitor."""
    best: Operation | None = None
    for op in rsc.ops:
        if op.name != "monitor" or not interval_of(op) or not is_enabled(op):
            continue
        if best is None or interval_of(op) < interval_of(best):
            best = op
    return best.timeout if best is not None else None


def _apply_delay(work: WorkingSet, options: dict[str, str], interval_ms: int) -> None:
    """Convert `start-delay`, or else `interval-origin`, to a delay in ms."""
    if "start-delay" in options:
        delay_ms = min(duration_ms_of(options["start-delay"]), OPERATION_MS_MAX)
        options["start-delay"] = str(delay_ms)
    elif "interval-origin" in options and interval_ms >= 1000:
        origin = moment_of(options["interval-origin"], work.wall.tzinfo, work.wall)
        if origin is None:
            return

        # Wait until a whole number of intervals lies between the origin and the operation.
        interval_s = interval_ms // 1000
        delay_s = (int(origin.timestamp()) - work.now_s) % interval_s
        options["start-delay"] = str(delay_s * 1000)


# --- Reactions to failures ------------------------------------------------------------------


def _check_on_fail(rsc: Resource, task: str, interval_ms: int, options: dict[str, str]) -> None:
    """Remove an `on-fail` value that is invalid for *task*.

    A demote without `on-fail` uses that of the monitor for the promoted role.
    """
    if task == "lrm_delete":
        options["on-fail"] = "ignore"
        return
    text = options.get("on-fail")
    lower = text.lower() if text is not None else None
    if task == "stop" and lower in ("standby", "demote", "stop"):
        del options["on-fail"]
    elif task == "demote" and text is None:
        inherited = _on_fail_of_promoted_monitors(rsc)
        if inherited is not None:
            options["on-fail"] = inherited
    elif lower == "demote" and not _can_demote_on_failure(task, interval_ms, options):
        del options["on-fail"]


def _can_demote_on_failure(task: str, interval_ms: int, options: dict[str, str]) -> bool:
    """Return whether the operation is a promotion, or a recurring monitor of the promoted role."""
    if task == "promote":
        return True
    return task == "monitor" and interval_ms > 0 and role_of(options.get("role")) == Role.PROMOTED


def _on_fail_of_promoted_monitors(rsc: Resource) -> str | None:
    value = None
    for op in rsc.ops:
        if (
            op.name == "monitor"
            and interval_of(op)
            and is_enabled(op)
            and role_of(op.role) == Role.PROMOTED
            and op.on_fail is not None
            and op.on_fail.lower() != "demote"
        ):
            value = op.on_fail
    return value


def on_fail(work: WorkingSet, rsc: Resource, task: str, interval_ms: int) -> OnFail:
    """Return the reaction to a failure of this operation of *rsc*."""
    op = find_op(rsc, task, interval_ms)
    options = op_options(work, rsc, op, task, interval_ms)
    return on_fail_from(work, rsc, task, interval_ms, options.get("on-fail"))


def on_fail_from(
    work: WorkingSet, rsc: Resource, task: str, interval_ms: int, text: str | None
) -> OnFail:
    """Return the reaction for the validated value *text*; Pacemaker's default if it is None."""
    fencing = work.options.fencing_enabled
    is_remote = rsc.is_connection and rsc.launcher is None
    is_probe = task == "monitor" and interval_ms == 0
    if is_remote and not rsc.managed and not is_probe and task != "start":
        return OnFail.STOP
    wanted = _ON_FAIL.get(text.lower()) if text is not None else None
    if wanted == OnFail.FENCE and not fencing:
        return OnFail.STOP
    if wanted == OnFail.RESTART_CONTAINER and rsc.launcher is None:
        wanted = None
    if wanted is not None:
        return wanted
    if rsc.launcher is not None:
        return OnFail.RESTART_CONTAINER
    if is_remote and not is_probe and task != "start":
        return OnFail.RESET_REMOTE
    if task == "stop":
        return OnFail.FENCE if fencing else OnFail.BLOCK
    return OnFail.RESTART


def role_after_failure(rsc: Resource, task: str, result: OnFail) -> Role:
    """Return the highest role of *rsc* after *task* failed with this reaction."""
    if result == OnFail.STOP or (result == OnFail.RESET_REMOTE and rsc.reconnect_ms):
        return Role.STOPPED
    return Role.UNPROMOTED if task == "promote" else Role.STARTED


def op_params(
    work: WorkingSet, rsc: Resource, op: Operation | None, node: Node | None
) -> dict[str, str]:
    """Return the agent parameters of a single operation."""
    if op is None or not op.params:
        return {}
    context = rule_context(work, rsc=rsc, node=node, operation=(op.name or "", interval_of(op)))
    return fill({}, op.params, context, work.cib)
