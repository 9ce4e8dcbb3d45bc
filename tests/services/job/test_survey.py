"""The recipe `app` creates a job from `schedule=` or a timer."""

import shlex

import pytest

from pcsx.catalog.job import JOB_AGENT
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.services.job.config import Job, first_command_of
from tests.services.compose.node_support import fake_node
from tests.services.recipes.recipes_support import resolve
from tests.shell.support import Shell

BACKUP = "recipe app backup command=/opt/backup schedule=@daily timezone=Europe/Berlin"


def job_of(shell: Shell) -> Job:
    return Job.parse(every_parameter(shell.cib, "backup-server"))


def test_crontab_line_reaches_the_shell_as_cron_passes_it(shell: Shell):
    command = r"""cd /srv && tar cz . > "/backup/$(date +\%F).tgz" 2>&1 # 'nightly'"""
    result = shell("recipe app backup timezone=UTC", "schedule=30 2  * * *", f"command={command}")
    assert result.status == 0 and "no shell" not in result.err

    job = job_of(shell)
    assert job.application.argv == ("/bin/sh", "-c", command.replace("\\%", "%"))
    assert job.calendars == ("*-*-* 02:30:00 UTC",)


@pytest.mark.parametrize(
    ("script", "program"),
    [
        ("A=1 /opt/x -v|cat", "/opt/x"),
        ("flock -n /run/x y", "flock"),
        ("cd /srv && ./x", "/bin/sh"),
        ("PATH=/opt x", "/bin/sh"),
        ("[ -x /a ] && /a", "/bin/sh"),
        ("$HOME/x", "/bin/sh"),
    ],
)
def test_only_an_evident_program_is_required_on_the_nodes(script: str, program: str):
    job = Job.parse({"command": script, "schedule": "daily"})
    assert first_command_of(job.application).argv[0] == program


def test_update_converges_and_the_stop_outlasts_the_drain_timeout(shell: Shell):
    shell.must(BACKUP)
    assert shell(f"{BACKUP} --json").json["changed"] is False

    shell.must(f"{BACKUP} drain_timeout=1h --update")
    assert shell.cib.tree.find(".//op[@name='stop']").get("timeout") == "3640s"

    shell.must("recipe app backup command=/opt/backup --update")
    assert every_parameter(shell.cib, "backup-server") == {"command": "/opt/backup"}


@pytest.mark.parametrize(
    "values",
    [
        "command=/a schedule=daily requires=nothing",
        "command=/a schedule=daily port=80",
        "command=/a schedule=daily with=none",
        "command=/a schedule=daily timezone=../x",
        "command=/a schedule=daily drain_timeout=soon",
        "command=/a schedule=daily;x",
        "command=/a schedule=@reboot",
        "command=/a timezone=UTC",
        "unit=a schedule=daily",
        "unit=a.timer user=me",
    ],
)
def test_invalid_values_are_refused(shell: Shell, values: str):
    answer = shell("recipe app backup --json", *shlex.split(values)).json
    assert answer["error"]["code"] == "refused" and not shell.ids("primitive")


def test_job_follows_a_primary_without_moving_it(shell: Shell):
    shell.must("resource create db ocf:pcsx:stateful --force promotable", f"{BACKUP} with=db")
    colocation = shell.at("backup-with-service")
    assert (colocation["with-rsc"], colocation["with-rsc-role"]) == ("db-clone", "Promoted")
    assert colocation["influence"] == "false"

    shell.must(f"{BACKUP} --update")
    assert not shell.ids("rsc_colocation") and not shell.ids("rsc_order")


def test_timer_of_an_earlier_release_is_converted_only_on_request(shell: Shell):
    recipe = "recipe app backup unit=backup.timer --update"
    shell.must(f"{recipe} requires=nothing")
    assert "plain unit" in shell(recipe).err
    assert agent_of(shell.cib, "backup-server") == ("systemd", "", "backup.timer")

    shell.must(f"{recipe} drain_timeout=5min", recipe)
    assert agent_of(shell.cib, "backup-server") == JOB_AGENT
    assert job_of(shell).timer == "backup.timer"


@pytest.mark.parametrize(("command", "hints"), [("root certbot renew", 1), ("docker ps", 0)])
def test_user_field_of_a_system_crontab_is_pointed_out(command: str, hints: int):
    _, survey = resolve("app schedule=@daily timezone=UTC", fake_node(), command=command)
    findings = survey.site.findings
    assert ["user=root" in finding.text for finding in findings] == [True] * hints
