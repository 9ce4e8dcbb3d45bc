"""Look up agents by name, and read their metadata.

Metadata comes from the file that `PCSX_AGENT_METADATA` names, or else from the local daemon, or
else from running the agent, whose output is cached (`agents/metadata_cache.py`). The error
messages match those of `pcs`, because scripts search for them.
"""

import contextlib
import json
import os
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, Final
lazy from difflib import get_close_matches

from pcsx.agents.metadata import AdvisedAction, AgentDescription, metadata_from_json, parse_metadata
from pcsx.agents.names import AgentName, parse_agent
from pcsx.change.rules.parameters import TARGET_REFUSED, is_systemd_target
from pcsx.errors import Failed, Finding, PcsxError, Refused, did_you_mean
from pcsx.shell.agents.metadata_cache import Fingerprint, load_cached, store_cached
from pcsx.values import RoleName, count_of
lazy from pcsx.agents.find import InstalledAgents, ocf_root_of
lazy from pcsx.agents.invoke import Host, metadata_invocation
lazy from pcsx.agents.outcome import outcome_of
lazy from pcsx.agents.types import Invocation
lazy from pcsx.protocol import AgentMetadata as AskMetadata
lazy from pcsx.shell.context import CommandContext
lazy from pcsx.tools.local.run_here import run_here

ENVIRONMENT: Final = "PCSX_AGENT_METADATA"
_PACKAGES: Final = {
    "heartbeat": ("resource-agents", "Dummy"),
    "pacemaker": ("pacemaker-resource-agents (Red Hat and SUSE: pacemaker-cli)", "Stateful"),
}
"""By provider: the package that ships its agents, and one agent to test whether it is there."""

APP_HINT: Final = "To run your own program, use: pcsx recipe app ID command=PROGRAM"
_ABBREVIABLE_STANDARDS: Final = ("ocf", "stonith")


class Agents:
    """The available agents and their metadata, cached for one command."""

    def __init__(self, run: CommandContext) -> None:
        """Look up agents for *run*."""
        self._run = run
        self._descriptions: dict[str, AgentDescription | None] = {}
        # Why the metadata of an agent could not be read, by agent name.
        self.load_errors: dict[str, str] = {}

    @cached_property
    def _metadata_file(self) -> Mapping[str, Any] | None:
        """Return the content of the file in `PCSX_AGENT_METADATA`, or None if it is not set."""
        path = os.environ.get(ENVIRONMENT)
        if not path:
            return None
        try:
            by_agent = json.loads(Path(path).read_text("utf-8"))
        except (OSError, ValueError) as error:
            raise Failed(f"cannot read agent metadata from {path}: {error}") from error
        if not isinstance(by_agent, dict):
            raise Failed(f"{path} does not contain a JSON object of agents")
        return by_agent

    @cached_property
    def installed(self) -> InstalledAgents:
        """Return the agents that are installed on this machine."""
        return InstalledAgents(Host(ocf_root=ocf_root_of(os.environ)))

    def names(self) -> list[AgentName]:
        """Return the names of all agents, sorted."""
        if self._metadata_file is not None:
            parsed = (parse_agent(name) for name in self._metadata_file)
            return sorted(name for name in parsed if name is not None)
        return self.installed.agents()

    def resolve(self, text: str) -> AgentName:
        """Return the agent that *text* names, in full or by its type alone; raise if unknown."""
        if ":" in text:
            name = parse_agent(text)
            if name is None:
                raise Refused([_invalid_name_error(text)])
            return name

        matches = [name for name in self.names() if name.type.lower() == text.lower()]
        exact = [name for name in matches if name.type == text] or matches
        candidates = [name for name in exact if name.standard in _ABBREVIABLE_STANDARDS]

        if not candidates:
            hint = f"{self.near(text)} For a systemd unit, use systemd:{text}.".strip()
            if parse_agent(f"systemd:{text}") is None:  # a path, or a command with arguments
                hint = APP_HINT
            message = f"Unable to find agent '{text}', try specifying its full name"
            raise Refused([Finding.error("agent-unknown", text, message, hint=hint)])
        if len(candidates) > 1:
            choices = " or ".join(f"'{name}'" for name in sorted(map(str, candidates)))
            message = f"Multiple agents match '{text}', please specify full name: {choices}"
            raise Refused([Finding.error("agent-ambiguous", text, message)])

        self._run.note(f"Assumed agent name '{candidates[0]}' (deduced from '{text}')")
        return candidates[0]

    def metadata(self, name: AgentName) -> AgentDescription | None:
        """Return the metadata of agent *name*, or None if it cannot be read."""
        key = str(name)
        if key not in self._descriptions:
            self._descriptions[key] = description = self._load_metadata(name)
            self._run.hide_parameters(description.secrets if description else (), of_agent=key)
        return self._descriptions[key]

    def _load_metadata(self, name: AgentName) -> AgentDescription | None:
        if self._metadata_file is not None:
            entry = self._metadata_file.get(str(name))
            return None if entry is None else metadata_from_json(name.type, entry)
        if self._run.is_live:
            try:
                return parse_metadata(
                    str(self._run.source.call(AskMetadata(str(name)))["xml"]).encode()
                )
            except PcsxError as error:
                self.load_errors[str(name)] = str(error)
        return self._run_agent(name)

    def _run_agent(self, name: AgentName) -> AgentDescription | None:
        if not self.installed.has(name):
            self.load_errors[str(name)] = "it is not installed on this node"
            return None
        if (described := self.installed.described(name)) is not None:
            return described
        fingerprint = self.installed.fingerprint(name)
        if (cached := load_cached(name, fingerprint)) is not None:
            with contextlib.suppress(Refused):
                return parse_metadata(cached)
        return None if self._run.is_read_only else self._run_for_metadata(name, fingerprint)

    def _run_for_metadata(
        self, name: AgentName, fingerprint: Fingerprint | None
    ) -> AgentDescription | None:
        invocation = metadata_invocation(name, self.installed.host)
        if not isinstance(invocation, Invocation):
            self.load_errors[str(name)] = invocation.reason
            return None

        exit = run_here(invocation)
        if exit.code is None:
            self.load_errors[str(name)] = outcome_of(name.standard, "meta-data", exit).reason
            return None

        try:
            description = parse_metadata(exit.stdout)
        except Refused as error:
            self.load_errors[str(name)] = str(error)
            return None

        if exit.code == 0:
            store_cached(name, fingerprint, exit.stdout)
        return description

    def near(self, text: str) -> str:
        """Return the question "Did you mean …?" with the agent names that are most like *text*."""
        if ":" in text:
            types = {name.type for name in self.names()}
            similar_types = set(get_close_matches(text.rpartition(":")[2], types))
            known = (
                str(agent_name) for agent_name in self.names() if agent_name.type in similar_types
            )
            return did_you_mean([text], known, 1)
        by_type = {
            name.type: str(name) for name in self.names() if name.standard in _ABBREVIABLE_STANDARDS
        }
        return did_you_mean([text], by_type, 1)

    def _package_hint(self, name: AgentName) -> str:
        """Return a hint to install the package that ships the agent *name*, if it is missing."""
        package, sample_agent = _PACKAGES.get(name.provider, ("", ""))
        if (
            not package
            or self._metadata_file is not None
            or AgentName("ocf", name.provider, sample_agent) in self.names()
        ):
            return ""
        return f"The ocf:{name.provider}:* agents are provided by the package {package}."

    def unknown(self, name: AgentName) -> Finding:
        """Return the finding for an agent without readable metadata."""
        if self._run.is_read_only and (self._run.file or self.installed.has(name)):
            text = f"the parameters of {name} were not checked, because no agent is run"
            return Finding.warning("not-checked", str(name), text)
        reason = self.load_errors.get(str(name), "it is not installed on this node")
        hint = self._package_hint(name) or self.near(str(name))
        if is_systemd_target(name):
            reason = TARGET_REFUSED
            hint = "Create a group with one resource for each of the target's services."
        return Finding.error(
            "agent-not-installed",
            str(name),
            f"Agent '{name}' is not installed or does not provide valid metadata: {reason}",
            hint=hint,
            force="agent-not-installed",
        )


def _invalid_name_error(text: str) -> Finding:
    return Finding.error(
        "agent-name",
        text,
        f"Invalid resource agent name '{text}'. Use standard:provider:type when standard is 'ocf' "
        "or standard:type otherwise. List of standards and providers can be obtained by using "
        "commands 'pcsx resource standards' and 'pcsx resource providers'.",
        hint=APP_HINT if ":/" in text else "",
    )


def advised_operations(metadata: AgentDescription) -> list[dict[str, str]]:
    """Return the operations that the agent recommends, with its values unchanged."""
    operations = []
    for action in metadata.actions:
        if _is_deep_monitor(action, metadata):
            continue
        operation = {
            "name": action.name,
            "interval": action.interval,
            "timeout": action.timeout,
            "start-delay": action.start_delay,
            "role": str(action.role) if action.role else "",
            "OCF_CHECK_LEVEL": "" if action.depth in ("", "0") else action.depth,
        }
        operations.append({name: value for name, value in operation.items() if value})
    return operations


def _is_deep_monitor(action: AdvisedAction, metadata: AgentDescription) -> bool:
    """Return whether *action* is a monitor, and the agent has a lighter one for the same role.

    A deep monitor needs a status page, a test account or a script, and the metadata does not say
    which. As a default, it would fail and stop a healthy service.
    """
    return action.name == "monitor" and any(
        other.name == "monitor"
        and (other.role or RoleName.STARTED) == (action.role or RoleName.STARTED)
        and count_of(other.depth) < count_of(action.depth)
        for other in metadata.actions
    )
