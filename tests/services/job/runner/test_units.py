"""A job's units, which every local user can read, run its command without containing it."""

import subprocess
from pathlib import Path

import pytest

from pcsx.services.job.config import Job
from pcsx.services.job.runner import plan, units


@pytest.fixture
def unit_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    directory = tmp_path / "units"
    directory.mkdir()
    monkeypatch.setattr(units, "UNIT_DIRECTORY", directory)
    monkeypatch.setattr(units, "systemctl", lambda *_, **__: "")
    monkeypatch.setattr(plan, "_DIRECTORY", tmp_path / "jobs")
    return directory


def install(unit_directory: Path, command: str) -> Path:
    """Install a job, and return the file that its unit has as standard input."""
    job = Job.parse({"schedule": "daily", "command": command})
    job_plan = plan.JobPlan("dump", "n1", "", "pcsx-job-dump.service", ["daily"], 0, 0, "")
    units.install_units(job_plan, job, {})

    unit = (unit_directory / job_plan.service).read_text()
    return Path(unit.partition("StandardInput=file:")[2].partition("\n")[0])


def test_command_is_only_in_a_private_file(unit_directory: Path):
    script_file = install(unit_directory, "zip -P SECRET all.zip")

    assert not any("SECRET" in unit.read_text() for unit in unit_directory.iterdir())
    assert "SECRET" in script_file.read_text()
    assert script_file.stat().st_mode & 0o777 == 0o600

    units.remove_units("dump")
    assert not script_file.exists()


@pytest.mark.parametrize(
    "command",
    ["cat; echo \"$0 $# 'a  b'\" 100% \\$; exit 3", "echo one # comment\necho two; false"],
)
def test_script_runs_as_with_sh_c(unit_directory: Path, command: str):
    def run(script: str, stdin_path: Path) -> tuple[int, bytes]:
        with stdin_path.open() as stdin:
            argv = ["/bin/sh", "-c", script]
            result = subprocess.run(argv, stdin=stdin, capture_output=True, check=False)
        return result.returncode, result.stdout

    script_file = install(unit_directory, command)

    assert run(units._RUN_SCRIPT, script_file) == run(command, Path("/dev/null"))
