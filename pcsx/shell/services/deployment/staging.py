"""Have every node that may run an application prepare its next revision."""

import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Final

from pcsx.apps.keys import invalid_value
from pcsx.catalog.deployment import AGENT
from pcsx.cib.resources.required_data import DISPENSABLE
from pcsx.errors import Finding, PcsxError
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.app.build import AppSpec
from pcsx.services.deployment.config import Account, Deployment
from pcsx.services.deployment.requests import PREPARE, Prepared, PrepareRequest
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.recipes.shipping import Shipper
from pcsx.text.listing import listed
from pcsx.values import parse_whole

NEW_IDS: Final = range(60800, 61184)
"""Neither distributions nor systemd assign these, so they are free on a new machine too."""


def stage_deployment(spec: AppSpec, site: Site) -> AppSpec:
    """Return *spec* with its user's IDs, once the nodes have all that it needs."""
    if not spec.ships_files:
        return spec

    _require_own_files(spec, site)
    shipper = site.shipper
    if shipper is None or not shipper.run.is_live:
        return spec

    if spec.unit and not spec.user:
        spec = replace(spec, unit_user=_find_unit_user(spec, site))
    if spec.user and not (spec.account or spec.user.isdecimal() or spec.user == "root"):
        spec = replace(spec, account=str(_choose_account(spec.user, site)))

    if shipper.is_active:
        shipper.upload()
        # At once, because the checks that follow would report the same as missing files.
        shipper.run.judge(_prepare(spec, site, shipper))

        # Otherwise a new volume would not know of the new user, and belong to root.
        for node in site.nodes:
            node.forget()
    else:
        site.is_unprepared = True
    return spec


def _require_own_files(spec: AppSpec, site: Site) -> None:
    """Two applications that install one path would keep replacing each other's file."""
    if not spec.files:
        return

    for id in site.configured.with_type(AGENT.type):
        try:
            other = Deployment.parse(site.configured.params(id))
        except ValueError:
            continue

        if other.app != spec.id and (shared := other.files.keys() & spec.files.keys()):
            raise invalid_value("files", f"{min(shared)} is already installed by {other.app}")


def _find_unit_user(spec: AppSpec, site: Site) -> str:
    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            if user := node.unit_properties("unit-places", spec.unit).get("User"):
                return user if node.query("user", user).out else ""
    return spec.unit_user


def _choose_account(user: str, site: Site) -> Account:
    """Return the IDs that *user* has on some node, or else new ones that are free on all."""
    nodes = []
    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            if account := _read_account(node, user):
                return account
            nodes.append(node)

    groups = (node.query("group", user).out.split(":") for node in nodes)
    gid = next((int(fields[2]) for fields in groups if len(fields) > 2), None)

    chosen = set(_list_chosen_ids(site))
    for number in list_candidate_ids(user):
        entries = (node.query(kind, str(number)) for node in nodes for kind in ("user", "group"))
        if number not in chosen and not any(entry.out for entry in entries):
            return Account(number, user, number if gid is None else gid)
    raise invalid_value("user", f"there is no free ID for the user {user}", "Create it yourself.")


def list_candidate_ids(user: str) -> list[int]:
    """The first depends on the name, or deploys at the same time would all choose one ID."""
    first = zlib.crc32(user.encode()) % len(NEW_IDS)
    return [*NEW_IDS[first:], *NEW_IDS[:first]]


def _list_chosen_ids(site: Site) -> Iterator[int]:
    """Another application's user may exist only on nodes that were not asked."""
    for id in site.configured.with_type(AGENT.type):
        with suppress(ValueError):
            yield Account.parse(site.configured.params(id).get("account", "")).uid


def _read_account(node: MachineFacts, user: str) -> Account | None:
    fields = node.query("user", user).out.split(":")
    if len(fields) < 4:
        return None

    group = node.query("group", fields[3]).out.partition(":")[0]
    return Account(int(fields[2]), group or user, int(fields[3]))


def _prepare(spec: AppSpec, site: Site, shipper: Shipper) -> Iterator[Finding]:
    peers = shipper.peers
    names = [node.name for node in site.nodes]
    if remote := [name for name in names if name not in (*peers.online, *peers.offline)]:
        text = f"{listed(remote)} cannot receive the files of {spec.id}, because only members can"
        raise invalid_value("nodes", text, "Exclude remote and guest nodes with nodes=.")

    replaced = _find_replaced(spec, site)
    last_migration = site.configured.params(spec.deployment_id).get("migration", "")
    request = PrepareRequest(
        params=spec.deployment_params,
        replaced_release=replaced,
        will_migrate=spec.migration > (parse_whole(last_migration) or 0),
    )
    online = [name for name in names if name in peers.online]  # the survey reports the others

    prepared = {}
    for node, reply in shipper.ask_all(online, PREPARE, request, Prepared).items():
        if isinstance(reply, PcsxError):
            text = f"{node} cannot be prepared for {spec.id}, because {reply}"
            yield Finding.error("cannot-start", node, text, hint=reply.hint, force="cannot-start")
        else:
            prepared[node] = reply

    yield from _check_losses(spec, prepared, overwrites=shipper.run.flag("overwrite"))


def _find_replaced(spec: AppSpec, site: Site) -> str:
    """Return the release that the program has been running in, if it leaves that."""
    with suppress(ValueError):
        directory = Deployment.parse(site.configured.params(spec.deployment_id)).release_directory
        if directory != spec.release_directory and DISPENSABLE not in spec.data:
            return directory
    return ""


def _check_losses(
    spec: AppSpec, prepared: Mapping[str, Prepared], *, overwrites: bool
) -> Iterator[Finding]:
    for node, reply in prepared.items():
        if reply["edited_files"] and not overwrites:
            text = f"{listed(reply['edited_files'])} was edited on {node} after the last deploy"
            hint = "Add the edit to your own file. To replace it and keep a copy, add --overwrite."
            yield Finding.error("manual-change", "files", text, hint=hint)

        if written := reply["written_data"]:
            text = f"{spec.id} has written {written[0]} on {node}, which the new release would lack"
            hint = (
                "Stop the application, move its data to a directory outside the release, and name "
                "that in data=. If it is dispensable, add none to data=."
            )
            yield Finding.error("recipe-value", "release", text, hint=hint, force="recipe-value")
