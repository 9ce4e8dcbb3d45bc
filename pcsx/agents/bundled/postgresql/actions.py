"""The former name of a module, for the fork server of 0.6.0."""

import sys

from pcsx.services.postgresql.agent import actions

sys.modules[__name__] = actions
