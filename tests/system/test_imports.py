"""What a process imports, and what it keeps. Each test changes an interpreter of its own."""

import subprocess
import sys


def run_python(*lines: str) -> list[str]:
    program = "\n".join(["import sys", "from pcsx.system.imports import *", *lines])
    return subprocess.check_output([sys.executable, "-c", program], text=True).split()


def test_deferred_module_is_loaded_only_by_completion():
    report = "print('pcsx.cib.document' in sys.modules)"
    output = run_python(
        "from importlib import import_module",
        "defer_imports()",
        "import_module('pcsx.cib.new_cluster')",
        report,
        "complete_imports()",
        report,
    )
    assert output == ["False", "True"]


def test_only_the_annotations_of_functions_are_discarded():
    output = run_python(
        "discard_annotations()",
        "from pcsx.daemon.settings import Settings, read_settings",
        "print(read_settings.__annotations__, Settings.socket_path.fget.__annotations__)",
        "print(Settings.__annotations__['port'].__name__)",
    )
    assert output == ["{}", "{}", "int"]
