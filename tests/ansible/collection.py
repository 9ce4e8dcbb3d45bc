"""Run modules of the collection without Ansible: a stand-in reads their arguments and results."""

import importlib.util
import json
import os
import subprocess
import sys
import types
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[2] / "contrib/ansible/pcsx/cluster"
EMPTY = """\
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0"
 admin_epoch="0"><configuration><crm_config/><nodes><node id="1" uname="n1"/>
<node id="2" uname="n2"/></nodes><resources/><constraints/></configuration><status/></cib>
"""


class Ended(Exception):
    """A module ended; its result is the argument."""


class StandInModule:
    """What the modules use of `AnsibleModule`."""

    given: dict[str, Any] = {}
    check = False

    def __init__(self, argument_spec: dict, **rules: Any) -> None:
        unknown = self.given.keys() - argument_spec.keys()
        assert not unknown, f"unknown options: {unknown}"
        self.params = {name: spec.get("default") for name, spec in argument_spec.items()}
        self.params |= self.given
        shown = {n: self.params[n] for n in self.given if not argument_spec[n].get("no_log")}
        self.log(f"Invoked with {shown}", log_args=shown)
        self.check_mode = self.check
        self.no_log_values: set[str] = set()
        self.warnings: list[str] = []
        self.commands: list[list[str]] = []

    def get_bin_path(self, name: str, required: bool, opt_dirs: list[str]) -> str | None:
        return name if Path(name).exists() else None

    def run_command(
        self,
        words: list[str],
        data: str | None = None,
        environ_update: dict | None = None,
        expand_user_and_vars: bool = True,
    ) -> tuple[int, str, str]:
        if expand_user_and_vars:
            words = [os.path.expanduser(os.path.expandvars(word)) for word in words]
        self.commands.append(words)
        ran = subprocess.run(
            words,
            input=data or "",
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
            env={**os.environ, **(environ_update or {})},
        )
        return ran.returncode, ran.stdout, ran.stderr

    def log(self, msg: str, log_args: dict | None = None) -> None:
        self.logged = f"{msg} {log_args}"

    def warn(self, text: str) -> None:
        self.warnings.append(text)

    def exit_json(self, **result: Any) -> None:
        json.dumps(result)
        raise Ended(
            {
                **result,
                "commands": self.commands,
                "hidden": self.no_log_values,
                "logged": self.logged,
                "warnings": self.warnings,
            }
        )

    def fail_json(self, **result: Any) -> None:
        raise Ended({**result, "failed": True, "commands": self.commands})


class Collection:
    """The modules, and a CIB file that they work on."""

    def __init__(self, place: Path) -> None:
        self.file = place / "cib.xml"
        self.file.write_text(EMPTY)
        self.program = place / "pcsx"
        self.program.write_text(f'#!/bin/sh\nexec {sys.executable} -m pcsx "$@"\n')
        self.program.chmod(0o755)

    def run(self, name: str, /, *, check: bool = False, live: bool = False, **given: Any) -> dict:
        """Return the result of the module *name*."""
        if not live:
            given["file"] = str(self.file)
        StandInModule.given = {"executable": str(self.program), **given}
        StandInModule.check = check
        try:
            load(name).main()
        except Ended as ended:
            return ended.args[0]
        raise AssertionError(f"{name} did not end")


def load(name: str) -> Any:
    """Return the module *name*, imported with stand-ins for Ansible's packages."""
    basic = types.ModuleType("ansible.module_utils.basic")
    basic.AnsibleModule = StandInModule  # type: ignore[attr-defined]
    shared = "ansible_collections.pcsx.cluster.plugins.module_utils.pcsx"
    names = [
        "ansible",
        "ansible.module_utils",
        *(shared.rsplit(".", n)[0] for n in range(5, 0, -1)),
    ]
    before = {name: sys.modules.get(name) for name in (*names, basic.__name__, shared)}
    sys.modules |= {name: types.ModuleType(name) for name in names}
    sys.modules[basic.__name__] = basic
    try:
        sys.modules[shared] = _from_file(shared, ROOT / "plugins/module_utils/pcsx.py")
        return _from_file(f"tested_{name}", ROOT / f"plugins/modules/{name}.py")
    finally:
        for name, module in before.items():
            if module is None:
                sys.modules.pop(name, None)
            else:
                sys.modules[name] = module


def _from_file(name: str, path: Path) -> types.ModuleType:
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
