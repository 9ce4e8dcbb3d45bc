"""The daemon's I/O layer: sockets, processes, clocks and disk.

The rest of the daemon consists of pure state machines. This package performs their effects and
feeds them events. Of the other modules, only `daemon.main` imports it.
"""
