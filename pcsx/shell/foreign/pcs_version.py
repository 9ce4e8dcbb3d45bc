"""The version that pcsx reports to programs that call it as `pcs`."""

from typing import Final

PCS_VERSION: Final = "0.11.5"
"""The version of pcs whose commands and output pcsx provides."""
CAPABILITIES: Final = (
    "pcmk.cib.roles.promoted-unpromoted",
    "pcmk.resource.clone.custom-id",
    "pcmk.resource.promotable.custom-id",
)
"""Features that Ansible roles look for before they use an option of pcs."""


def pcs_version(words: list[str]) -> str | None:
    """Return the output of `pcs WORDS` if it only asks for the version, else None."""
    if not {"--version"} <= set(words) <= {"--version", "--full"}:
        return None
    return "\n".join([PCS_VERSION, *([" ".join(CAPABILITIES)] if "--full" in words else [])])
