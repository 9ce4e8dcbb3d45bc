"""Loads the modules that other code imports only when it needs them, to keep commands quick.

A daemon keeps running while an upgrade replaces its files. If it imported one of these modules
after that, it would get the module of another release.
"""

import pcsx.cib.schema
import pcsx.common.blake2_fallback
import pcsx.services.vm.agent.disks
import pcsx.system.app_secrets  # noqa: F401
