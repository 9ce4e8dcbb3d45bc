"""Build the call of `systemd-run` for a command that needs a service's user and environment."""

from collections.abc import Iterable, Sequence


def build_systemd_run(
    unit: str, argv: Sequence[str], settings: Iterable[str], description: str, *options: str
) -> list[str]:
    """Return the call that runs *argv* as the transient *unit*, and exits with its status."""
    return [
        "systemd-run",
        "--quiet",
        "--wait",
        "--collect",
        f"--unit={unit}",
        # By default it is the command, which may have a password, and which systemd would log.
        f"--description={description}",
        *options,
        *(f"--property={setting}" for setting in settings),
        "--",
        # systemd expands variables in the arguments.
        *(word.replace("$", "$$") for word in argv),
    ]
