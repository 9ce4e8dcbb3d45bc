"""Where releases up to 0.6.0 look for `pcsx.services.vm.agent`."""
