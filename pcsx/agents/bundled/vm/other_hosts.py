"""The former name of a module, for a call of the 0.6.0 agent that began before the upgrade."""

import sys

from pcsx.services.vm.agent import other_hosts

sys.modules[__name__] = other_hosts
