"""The files in the run directory that say what an application's deployment is doing here."""

import os
from pathlib import Path

from pcsx.common.app_environment import APP_ID, app_directory


class Markers:
    """Those of the application *app*. They end with the machine's boot."""

    def __init__(self, app: str) -> None:
        # Invalid parameters must not make a stop fail, or reach another directory.
        self.app = app if APP_ID.fullmatch(app) else "-"
        self.run_dir = os.environ.get("PCSX_RUN_DIR", "/run/pcsx")
        self.directory = Path(app_directory(self.run_dir, self.app))

        self.active = self.directory / "active"
        """The resource is running here, so only its own actions change the files."""
        self.hook = self.directory / "hook"
        """A migration or a reload may be running."""
        self.pending = self.directory / "pending"
        """A command has prepared a revision that it may be about to commit."""
        self.fault = self.directory / "fault"
        """Why the last attempt to prepare this node has failed."""

    def create_directory(self) -> None:
        self.directory.parent.mkdir(mode=0o700, exist_ok=True)
        self.directory.mkdir(mode=0o700, exist_ok=True)
