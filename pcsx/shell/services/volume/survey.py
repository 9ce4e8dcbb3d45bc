"""Check the directories in an application's `data=`, and complete the parameters of its volume."""

from collections.abc import Iterator
from dataclasses import replace

from pcsx.cib.edit.read import node_names
from pcsx.errors import Finding, Refused
from pcsx.services.volume.build import DataSpec
from pcsx.services.volume.configured import ConfiguredVolume, find_volumes
from pcsx.services.volume.paths import find_overlap, find_unsuitable
from pcsx.shell.services.recipes.recipe import Site
from pcsx.text.listing import listed
lazy from pcsx.shell.services.volume.survey_plan import VolumePlan


def resolve_volume[SpecT: DataSpec](
    spec: SpecT, site: Site, source: str, extra_bytes: int
) -> SpecT:
    """Return *spec* with its volume, whose data comes from *source* if that is not empty.

    *extra_bytes* is the size of data that is not in the directories yet.
    """
    if not (spec.directories or spec.present_volume):
        return spec

    cib = site.cib
    volumes = find_volumes(cib) if cib else []
    own = next((volume for volume in volumes if volume.primitive == spec.volume_id), None)
    if errors := [*_check_directories(spec, own, volumes)]:
        raise Refused(errors)
    if not spec.directories:
        return spec

    plan = VolumePlan(replace(spec, source=source), own, extra_bytes)
    if plan.needs_survey:
        if cib and all(node.name in node_names(cib) for node in site.nodes):
            plan.complete(cib, site.nodes)
        else:
            plan.complete_offline(cib)

    site.findings += plan.findings
    owners = {**spec.owners, **plan.meta}
    return replace(spec, planned_volume=plan.params, owners=owners, promote_s=plan.promote_s)


def _check_directories(
    spec: DataSpec, own: ConfiguredVolume | None, volumes: list[ConfiguredVolume]
) -> Iterator[Finding]:
    for text in find_unsuitable(spec.directories):
        yield Finding.error("recipe-value", "data", text)

    # No update or rollback may take a service from its data, even with --force.
    if own and (omitted := [path for path in own.moved_in if path not in spec.directories]):
        text = f"the data of {listed(omitted)} is on {own.id}, but data= leaves it out"
        hint = (
            f"Keep data={','.join(own.directories)}, or first go back to plain directories:\n"
            f"    pcsx volume release {own.id}"
        )
        yield Finding.error("volume-in-use", own.id, text, hint=hint)

    for volume in volumes:
        if volume != own and (path := find_overlap(spec.directories, volume.directories)):
            text = f"{path} overlaps with the directories of the volume {volume.id}"
            hint = f"To free them, run: pcsx volume release {volume.id}"
            yield Finding.error("recipe-value", "data", text, hint=hint)
