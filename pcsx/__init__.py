"""pcsx keeps services running when machines die; the same program is the daemon and the shell."""

__version__ = "0.4.0"
