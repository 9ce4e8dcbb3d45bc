"""Presents a plugin of cluster-glue as a fence agent: `fence_glue.py STONITH TYPE [-o metadata]`.

STONITH is cluster-glue's program that runs plugins. It takes their parameters from the environment,
so that no password is on a command line. A plugin cannot report a node's power.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys

PLUG = """<parameter name="plug"><content type="string"/>
<shortdesc lang="en">The node to fence; the cluster sets it</shortdesc></parameter>"""
ACTIONS = "".join(
    f'<action name="{name}"/>' for name in ("reboot", "off", "on", "list", "monitor", "metadata")
)
SWITCHES = {"reboot": "reset", "reset": "reset", "off": "off", "on": "on"}
QUESTIONS = {"list": "-l", "monitor": "-S", "status": "-S"}


def describe(command: list[str]) -> int:
    """Print the plugin's metadata, with the actions and the plug of a fence agent."""
    ran = subprocess.run([*command, "-m"], stdout=subprocess.PIPE, check=False)
    text = ran.stdout.decode(errors="replace")
    text = re.sub(r"(?s)<actions>.*</actions>", f"<actions>{ACTIONS}</actions>", text)
    sys.stdout.buffer.write(text.replace("</parameters>", f"{PLUG}</parameters>").encode())
    return 1 if ran.returncode else 0


def act(command: list[str], options: dict[str, str]) -> int:
    """Carry out the action in *options*; the other options are the plugin's parameters."""
    action, target = options.pop("action", ""), options.pop("plug", "")
    if action == "validate-all":
        return 0
    if action in QUESTIONS:
        words = [QUESTIONS[action]]
    elif action in SWITCHES and target and not target.startswith("-"):
        words = ["-T", SWITCHES[action], target]
    else:
        print(f"cannot do '{action}' to '{target}'", file=sys.stderr)
        return 1
    ran = subprocess.run([*command, "-E", *words], env={**os.environ, **options}, check=False)
    return 1 if ran.returncode else 0


def main(program: str, type_: str, *rest: str) -> int:
    """Run the plugin *type_* by *program*; return the exit status."""
    command = [program, "-t", type_]
    try:
        if rest:
            return describe(command)
        lines = (line.rstrip("\n").partition("=") for line in sys.stdin)
        return act(command, {name: value for name, _, value in lines if name})
    except OSError as error:
        print(f"{program}: {error.strerror}; install cluster-glue", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
