"""A program's output has one form, whatever the caller's locale."""

import pytest

from pcsx.system.programs import run_program, try_program


def test_program_runs_untranslated_with_the_callers_character_set():
    env = {"LC_ALL": "de_DE.UTF-8", "LANGUAGE": "de"}
    lines = run_program(["/usr/bin/env"], env=env).stdout.split()
    assert sorted(lines) == ["LANG=C", "LC_CTYPE=de_DE.UTF-8"]


def test_output_that_is_not_utf_8_is_no_error():
    result = run_program(["sh", "-c", r"cat; printf '\351' >&2; exit 3"], stdin="é")
    assert (result.returncode, result.stdout, result.stderr) == (
        3,
        "é",
        "\N{REPLACEMENT CHARACTER}",
    )


def test_timeout_is_an_os_error_that_names_the_program():
    with pytest.raises(OSError, match=r"sleep did not finish within 0\.01 s"):
        run_program(["sleep", "60"], timeout_s=0.01)


def test_try_program_tells_a_failure_from_empty_output():
    outputs = [try_program([name], timeout_s=60) for name in ("true", "false", "/no/such/program")]
    assert outputs == ["", None, None]
