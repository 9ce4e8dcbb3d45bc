"""Run C(pcsx) on the managed host, and report its answers as Ansible expects."""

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
}
PLACES = ["/usr/local/bin", "/opt/pcsx/bin"]
NO_CLUSTER = 5
"""The exit status of pcsx where no daemon answers, or where it is in no cluster."""

SECRET = re.compile(
    r"passw|passphrase|pass$|pwd$|secret|credential|community$|psk$|token|key$", re.IGNORECASE
)
"""Parameters whose values Ansible must not print. pcsx itself also asks the agents."""

MISSING = (
    "agent-not-installed", "agent-unknown", "no-resource", "no-such-device", "no-such-node",
    "no-such-resource", "not-in-group",
)  # fmt: skip
"""Codes of errors that an earlier task may prevent, which check mode has not carried out."""


class DiscreetModule(AnsibleModule):
    """A module whose options *hidden* may contain secrets, so they are not logged or returned.

    With `no_log`, Ansible would also hide every harmless value of these options, in the difference
    and in the output of later tasks.
    """

    def __init__(self, *, hidden: tuple[str, ...], **rules) -> None:
        """Read the options, as `AnsibleModule` does with *rules*."""
        self._hidden_options = hidden
        super().__init__(**rules)

    def log(self, msg, log_args=None) -> None:
        """Write to the host's log; *log_args* are the options of the task."""
        if log_args:
            log_args = self._without_hidden(log_args)
            msg = "Invoked with " + " ".join(f"{name}={each}" for name, each in log_args.items())
        super().log(msg, log_args=log_args)

    def exit_json(self, **result) -> None:
        """End the task well."""
        super().exit_json(**{"invocation": self._invocation(), **result})

    def fail_json(self, msg, **result) -> None:
        """End the task with an error."""
        super().fail_json(msg=msg, **{"invocation": self._invocation(), **result})

    def _invocation(self) -> dict:
        return {"module_args": self._without_hidden(getattr(self, "params", {}))}

    def _without_hidden(self, options: dict) -> dict:
        return {
            name: "NOT_LOGGING_PARAMETER" if name in self._hidden_options else value
            for name, value in options.items()
        }


class Pcsx:
    """All calls of one task, and what came of them."""

    def __init__(self, module: AnsibleModule) -> None:
        """Look for the program."""
        self.module = module
        self.changed = False
        self.diffs: list[dict] = []
        self.plan: list = []
        name = module.params["executable"]
        required = not module.check_mode
        self.program = module.get_bin_path(name, required=required, opt_dirs=PLACES)

    def call(self, *words: str, script: str | None = None, stdin: str | None = None) -> dict:
        """Return what `pcsx --json WORDS` printed, whether it succeeded or not.

        With *script*, that line is run by `pcsx shell` and given on standard input, so that its
        secrets do not stand in the list of processes.
        """
        if self.program is None:
            return {"ok": False, "exit": NO_CLUSTER, "error": {"message": "pcsx is not installed"}}
        words = (self.program, "--json", *words, *(["shell"] if script else []))
        socket = self.module.params["socket"]
        status, out, err = self.module.run_command(
            list(words),
            data=script or stdin,
            environ_update={"PCSX_SOCKET": socket} if socket else {},
        )
        line = next((line for line in out.splitlines() if line.startswith("{")), "")
        try:
            return json.loads(line)
        except ValueError:
            text = (err or out).strip() or f"exit status {status}"
            return self.module.fail_json(msg=f"{self.program}: {text}", rc=status)

    def ask(self, *words: str) -> dict:
        """Return the data of a command that only reads; fail the task if it fails."""
        return self.data(self.call(*self._target(), *words))

    def make(
        self, *words: str, secret: bool = False, stdin: str | None = None, waits: bool = True
    ) -> dict:
        """Run a command that changes something, or its dry run in check mode.

        Without *waits*, a later command completes the change, and waits for the cluster.
        """
        options = [*self._target(), "--idempotent", "--update"]
        params = self.module.params
        if params.get("force"):
            options.append("--force")
        if self.module.check_mode:
            options.append("--dry-run")
        elif waits and params.get("wait") and not params.get("file"):
            options.append(f"--wait={params['wait']}")
        if secret:
            answer = self.call(*options, script=shlex.join(words) + "\n")
        else:
            answer = self.call(*options, *words, stdin=stdin)
        if self.module.check_mode and answer["exit"] == NO_CLUSTER:
            self.changed = True
            return answer
        if self.module.check_mode and lacks_only_earlier_tasks(answer):
            self.assume(answer["error"]["message"])
            self.changed = True
            return answer
        self.changed = self.changed or bool(answer.get("changed"))
        self.data(answer)
        if any((answer.get("diff") or {}).values()):
            self.diffs.append(answer["diff"])
        self.plan += answer.get("plan") or []
        return answer

    def assume(self, fault: str) -> None:
        """Warn of *fault* in check mode, in which earlier tasks have changed nothing."""
        self.module.warn(f"{fault}. Check mode assumes that an earlier task mends this.")

    def data(self, answer: dict) -> dict:
        """Return the data of *answer*, and pass its warnings on; fail the task if it failed."""
        for finding in answer.get("findings", []):
            if finding["severity"] == "warning":
                self.module.warn(finding["message"])
        if not answer["ok"]:
            self.fail(answer)
        return answer.get("data")

    def fail(self, answer: dict) -> None:
        """End the task with the error of *answer*."""
        error = answer["error"]
        text = ". ".join(filter(None, (error["message"].rstrip("."), error.get("hint"))))
        self.module.fail_json(
            msg=text, code=error.get("code", "failed"), rc=answer["exit"], changed=self.changed
        )

    def finish(self, **returned) -> None:
        """End the task well."""
        diff = {side: "".join(each[side] for each in self.diffs) for side in ("before", "after")}
        self.module.exit_json(changed=self.changed, diff=diff, plan=self.plan, **returned)

    def _target(self) -> list[str]:
        path = self.module.params.get("file")
        return ["-f", path] if path else []


def lacks_only_earlier_tasks(answer: dict) -> bool:
    """Return whether *answer* is a refusal for missing resources, nodes or agents alone."""
    error = answer.get("error", {})
    if error.get("message", "").startswith("Unable to find a node"):  # the text of pcs has no code
        return True
    findings = error.get("facts", {}).get("findings", [])
    codes = {finding["code"] for finding in findings if finding["severity"] == "error"}
    return bool(codes) and codes <= set(MISSING)


def pairs(values: dict | None) -> list[str]:
    """Return *values* as the words NAME=VALUE; a value of None removes."""
    return [f"{name}={text(value)}" for name, value in sorted((values or {}).items())]


def text(value) -> str:
    """Return *value* as pcsx reads it."""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def hide(module: AnsibleModule, values: dict | None) -> None:
    """Keep the secrets in *values* out of all that Ansible prints."""
    for name, value in (values or {}).items():
        if value and SECRET.search(name):
            (register_secret or module.no_log_values.add)(str(value))
