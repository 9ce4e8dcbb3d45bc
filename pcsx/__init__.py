"""pcsx, a high-availability cluster manager. One program is both the daemon and the shell."""

__version__ = "0.9.0"
