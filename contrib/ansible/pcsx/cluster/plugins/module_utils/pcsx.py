"""Run C(pcsx) on the managed host, and report its responses as Ansible expects."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

import json
import re
import shlex

from ansible.module_utils.basic import AnsibleModule

try:
    from ansible.module_utils.secrets import register_secret
except ImportError:  # before ansible-core 2.22
    register_secret = None

COMMON = {
    "socket": {"type": "path"},
    "executable": {"type": "path", "default": "pcsx"},
}
CHANGES = {
    **COMMON,
    "file": {"type": "path"},
    "force": {"type": "bool", "default": False},
    "wait": {"type": "int", "default": 0},
    "rollback": {"type": "int", "default": 0},
}
SEARCH_DIRS = ["/usr/local/bin", "/opt/pcsx/bin"]
NO_CLUSTER = 5
"""The exit status of pcsx if the daemon is not running, or the node is not in a cluster."""

SECRET = re.compile(
    r"passw|passphrase|pass$|pwd$|secret|credential|community$|psk$|token|key$", re.IGNORECASE
)
"""Parameters whose values Ansible must not print. pcsx itself also asks the agents."""

MISSING_PREREQUISITE_CODES = (
    "agent-not-installed",
    "agent-unknown",
    "no-resource",
    "no-such-device",
    "no-such-node",
    "no-such-resource",
    "not-in-group",
)
"""Errors that an earlier task might prevent, although check mode has not run that task."""

RELEASED_CAUSES = {
    "no fence device can be asked": "no-fence-device",
    "Unable to find a node": "no-such-node",
}
"""The causes that pcsx before 0.5.0 states only at the beginning of an error's message."""


class RedactingModule(AnsibleModule):
    """A module whose options *hidden* can contain secrets, so they are not logged or returned.

    With `no_log`, Ansible would also hide every harmless value of these options, in the diff
    and in the output of later tasks.
    """

    def __init__(self, *, hidden: tuple[str, ...], **settings) -> None:
        """Read the options, as `AnsibleModule` does with *settings*."""
        self._hidden_options = hidden
        super().__init__(**settings)

    def log(self, msg, log_args=None) -> None:
        """Write to the host's log; *log_args* are the options of the task."""
        if log_args:
            log_args = self._without_hidden(log_args)
            msg = "Invoked with " + " ".join(f"{name}={value}" for name, value in log_args.items())
        super().log(msg, log_args=log_args)

    def exit_json(self, **result) -> None:
        """Exit the module successfully."""
        super().exit_json(**{"invocation": self._invocation(), **result})

    def fail_json(self, msg, **result) -> None:
        """Fail the task."""
        super().fail_json(msg=msg, **{"invocation": self._invocation(), **result})

    def _invocation(self) -> dict:
        return {"module_args": self._without_hidden(getattr(self, "params", {}))}

    def _without_hidden(self, options: dict) -> dict:
        return {
            name: "NOT_LOGGING_PARAMETER" if name in self._hidden_options else value
            for name, value in options.items()
        }


class Pcsx:
    """Runs the pcsx commands of one task, and collects their results."""

    def __init__(self, module: AnsibleModule) -> None:
        """Locate the executable."""
        self.module = module
        self.changed = False
        self.diffs: list[dict] = []
        self.plan: list = []
        name = module.params["executable"]
        required = not module.check_mode
        self.program = module.get_bin_path(name, required=required, opt_dirs=SEARCH_DIRS)

    def call(self, *arguments: str, script: str | None = None, stdin: str | None = None) -> dict:
        """Return what `pcsx --json WORDS` printed, whether it succeeded or not.

        With *script*, that line is run by `pcsx shell` and given on standard input, so that its
        secrets do not appear in the process list.
        """
        if self.program is None:
            return {"ok": False, "exit": NO_CLUSTER, "error": {"message": "pcsx is not installed"}}
        arguments = (self.program, "--json", *arguments, *(["shell"] if script else []))
        socket = self.module.params["socket"]
        status, stdout, stderr = self.module.run_command(
            list(arguments),
            data=script or stdin,
            environ_update={"PCSX_SOCKET": socket} if socket else {},
            expand_user_and_vars=False,  # otherwise Ansible would replace $NAME and ~ in values
        )
        line = next((line for line in stdout.splitlines() if line.startswith("{")), "")
        try:
            return json.loads(line)
        except ValueError:
            message = (stderr or stdout).strip() or f"exit status {status}"
            return self.module.fail_json(msg=f"{self.program}: {message}", rc=status)

    def query(self, *arguments: str) -> dict:
        """Return the data of a command that only reads; fail the task if it fails."""
        return self.data(self.call(*self._target(), *arguments))

    def apply(
        self,
        *arguments: str,
        secret: bool = False,
        stdin: str | None = None,
        should_wait: bool = True,
    ) -> dict:
        """Run a command that changes something, or its dry run in check mode.

        Without *should_wait*, a later command completes the change and waits for the cluster.
        """
        options = [*self._target(), "--idempotent", "--update"]
        params = self.module.params
        if params.get("force"):
            options.append("--force")
        if self.module.check_mode:
            options.append("--dry-run")
        elif params.get("rollback") and not params.get("file"):
            options.append(f"--rollback={params['rollback']}")
        elif should_wait and params.get("wait") and not params.get("file"):
            options.append(f"--wait={params['wait']}")
        if secret:
            response = self.call(*options, script=shlex.join(arguments) + "\n")
        else:
            response = self.call(*options, *arguments, stdin=stdin)
        if self.module.check_mode and response["exit"] == NO_CLUSTER:
            self.changed = True
            return response
        if self.module.check_mode and is_missing_prerequisite(response):
            self.warn_in_check_mode(response["error"]["message"])
            self.changed = True
            return response
        self.changed = self.changed or bool(response.get("changed"))
        self.data(response)
        if any((response.get("diff") or {}).values()):
            self.diffs.append(response["diff"])
        self.plan += response.get("plan") or []
        return response

    def warn_in_check_mode(self, problem: str) -> None:
        """Warn of *problem* in check mode, in which earlier tasks have changed nothing."""
        self.module.warn(f"{problem}. Check mode assumes that an earlier task fixes this.")

    def data(self, response: dict) -> dict:
        """Return the data of *response*, and forward its warnings; fail the task if it failed."""
        for finding in response.get("findings", []):
            if finding["severity"] == "warning":
                self.module.warn(finding["message"])
        if not response["ok"]:
            self.fail(response)
        return response.get("data")

    def fail(self, response: dict) -> None:
        """Fail the task with the error of *response*."""
        error = response["error"]
        message = ". ".join(filter(None, (error["message"].rstrip("."), error.get("hint"))))
        self.module.fail_json(
            msg=message, code=error.get("code", "failed"), rc=response["exit"], changed=self.changed
        )

    def finish(self, **returned) -> None:
        """Exit the module successfully."""
        diff = {
            side: "".join(change[side] for change in self.diffs) for side in ("before", "after")
        }
        self.module.exit_json(changed=self.changed, diff=diff, plan=self.plan, **returned)

    def _target(self) -> list[str]:
        path = self.module.params.get("file")
        return ["-f", path] if path else []


def cause_of(response: dict) -> str:
    """Return the code for the cause of the error in *response*, or an empty string."""
    error = response.get("error", {})
    message = error.get("message", "")
    released = (cause for text, cause in RELEASED_CAUSES.items() if message.startswith(text))
    return error.get("cause") or next(released, "")


def is_missing_prerequisite(response: dict) -> bool:
    """Return whether *response* failed only because of missing resources, nodes or agents."""
    error = response.get("error", {})
    if cause_of(response) == "no-such-node":
        return True
    findings = error.get("facts", {}).get("findings", [])
    codes = {finding["code"] for finding in findings if finding["severity"] == "error"}
    return bool(codes) and codes <= set(MISSING_PREREQUISITE_CODES)


def as_assignments(values: dict | None) -> list[str]:
    """Return *values* as NAME=VALUE arguments; None unsets a name."""
    return [f"{name}={format_value(value)}" for name, value in sorted((values or {}).items())]


def format_value(value) -> str:
    """Return *value* as pcsx reads it."""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def register_secrets(module: AnsibleModule, values: dict | None) -> None:
    """Keep the secrets in *values* out of Ansible's output."""
    for name, value in (values or {}).items():
        if value and SECRET.search(name):
            (register_secret or module.no_log_values.add)(str(value))
