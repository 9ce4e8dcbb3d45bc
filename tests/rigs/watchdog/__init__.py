"""An emulated machine with the watchdog drivers of Linux."""
