"""The agent that the manual shows keeps the manual's rules, and its line of health is shown."""

import re
from pathlib import Path

from pcsx.agents.invoke import Call, Host, invocation_of, metadata_invocation
from pcsx.agents.metadata import parse_metadata
from pcsx.agents.names import AgentName
from pcsx.agents.outcome import outcome_of
from pcsx.status.agent_health import PREFIX, add_health, health_problems, lines_in
from tests.agents.running import run

PAGE = Path(__file__).parents[2] / "docs/services/custom-agent.md"


def test_the_agent_of_the_page_works(tmp_path: Path):
    file = tmp_path / "resource.d/mine/flag"
    file.parent.mkdir(parents=True)
    file.write_text(re.search(r"```bash\n(.*?)```", PAGE.read_text(), re.S)[1])
    file.chmod(0o755)
    host = Host(ocf_root=str(tmp_path))
    agent = ("ocf", "mine", "flag")

    def call(task: str, path: str = "active"):
        invocation = invocation_of(Call(agent, task, "r", (("file", str(tmp_path / path)),)), host)
        return outcome_of("ocf", task, run(invocation))

    described = parse_metadata(run(metadata_invocation(AgentName(*agent), host)).stdout)
    assert [each.name for each in described.parameters] == ["file"]
    tasks = ("monitor", "stop", "validate-all", "start", "start", "monitor", "stop", "monitor")
    assert [call(task).rc for task in tasks] == [7, 0, 0, 0, 0, 0, 0, 7]
    assert "cannot write" in call("start", "missing/file").reason


def test_a_line_of_health_counts_only_where_the_resource_is_active():
    stored = {"n1": "primary\x1b[2J\nnow", "n2": "warning: behind", "n3": "critical: left over"}
    nodes = [{"name": n, "agent_health": lines_in({f"{PREFIX}db": x})} for n, x in stored.items()]
    instances = [{"id": f"db:{i}", "nodes": on} for i, on in enumerate((["n1"], ["n2"], []))]
    add_health(instances, nodes)
    assert [one.get("health") for one in instances] == ["primary [2J now", "behind", None]
    problems = [(each["severity"], each["text"]) for each in health_problems(instances)]
    assert problems == [("warning", "db on n2: behind")]
