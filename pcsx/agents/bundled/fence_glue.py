"""Adapts a cluster-glue STONITH plugin to the fence agent interface.

Usage: `fence_glue.py STONITH TYPE [-o metadata]`, where STONITH is cluster-glue's program that runs
plugins. It reads their parameters from the environment, so that no password appears on a command
line. A plugin cannot report a node's power state.
"""

import os
import re
import subprocess
import sys

PLUG = """<parameter name="plug"><content type="string"/>
<shortdesc lang="en">The node to fence (set by the cluster)</shortdesc></parameter>"""
ACTIONS = "".join(
    f'<action name="{name}"/>' for name in ("reboot", "off", "on", "list", "monitor", "metadata")
)
POWER_ACTIONS = {"reboot": "reset", "reset": "reset", "off": "off", "on": "on"}
QUERY_OPTIONS = {"list": "-l", "monitor": "-S", "status": "-S"}


def describe(command: list[str]) -> int:
    """Print the plugin's metadata, with the actions and the plug of a fence agent."""
    result = subprocess.run([*command, "-m"], stdout=subprocess.PIPE, check=False)
    text = result.stdout.decode(errors="replace")
    text = re.sub(r"(?s)<actions>.*</actions>", f"<actions>{ACTIONS}</actions>", text)
    sys.stdout.buffer.write(text.replace("</parameters>", f"{PLUG}</parameters>").encode())
    return 1 if result.returncode else 0


def run_action(command: list[str], options: dict[str, str]) -> int:
    """Carry out the action in *options*; the other options are the plugin's parameters."""
    action = options.pop("action", "")
    target = options.pop("plug", "")
    if action == "validate-all":
        return 0
    if action in QUERY_OPTIONS:
        arguments = [QUERY_OPTIONS[action]]
    elif action in POWER_ACTIONS and target and not target.startswith("-"):
        arguments = ["-T", POWER_ACTIONS[action], target]
    else:
        print(f"cannot run the action '{action}' on '{target}'", file=sys.stderr)
        return 1
    result = subprocess.run(
        [*command, "-E", *arguments], env={**os.environ, **options}, check=False
    )
    return 1 if result.returncode else 0


def main(program: str, type_: str, *rest: str) -> int:
    """Run the plugin *type_* by *program*; return the exit status."""
    command = [program, "-t", type_]
    try:
        if rest:
            return describe(command)
        lines = (line.rstrip("\n").partition("=") for line in sys.stdin)
        return run_action(command, {name: value for name, _, value in lines if name})
    except OSError as error:
        print(f"{program}: {error.strerror}; install cluster-glue", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
