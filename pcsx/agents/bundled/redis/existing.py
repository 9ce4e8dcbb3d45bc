"""The former name of a module, for a call of the 0.6.0 agent that began before the upgrade."""

import sys

from pcsx.services.redis.agent import existing

sys.modules[__name__] = existing
