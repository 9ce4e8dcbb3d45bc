"""Tell quickly, without the scheduler, whether a change could affect a running resource."""

from typing import Final

from lxml import etree

from pcsx.cib.document import Cib

_GLOBAL_SECTIONS: Final = ("crm_config", "nodes", "rsc_defaults", "op_defaults", "tags")
_MAY_BE_ACTIVE: Final = (
    "status/node_state/lrm/*/lrm_resource[lrm_rsc_op[@operation!='stop' and @rc-code!='7']]"
)
_HAS_INDIRECT_EFFECTS: Final = (
    "boolean(configuration/resources//*[self::template or self::bundle or self::utilization"
    " or @id-ref or @name='remote-node' or @name='pcsx-memory']"
    " | configuration/constraints//*[@rsc-pattern or @id-ref] | configuration/tags/*)"
)
"""Whether a resource can affect another one that no constraint names along with it."""
_REFERENCES: Final = ("id", "rsc", "with-rsc", "first", "then")
_PARAMETERS: Final = "configuration/resources//instance_attributes/nvpair/@*"
_IS_PARAMETER: Final = "parent::instance_attributes/ancestor::resources"
_MAINTENANCE: Final = ("maintenance", "maintenance-mode")


def may_affect_services(base: Cib, new: Cib) -> bool:
    """Return False if changing *base* to *new* certainly leaves all running resources alone."""
    changed = {
        name
        for name in (*_GLOBAL_SECTIONS, "resources", "constraints")
        if base.sections.get(name) != new.sections.get(name)
    }

    if changed and base.tree.find("status/node_state") is None:  # ACLs hide what is running
        return True
    if not changed or not (active := _active_ids(base)):
        return False
    if not changed.isdisjoint(_GLOBAL_SECTIONS) or any(
        cib.tree.xpath(_HAS_INDIRECT_EFFECTS) for cib in (base, new)
    ):
        return True

    before = _definitions(base)
    after = _definitions(new)
    definitions = before | after
    touched = {id for text in before.keys() ^ after.keys() for id in definitions[text]}

    # Follow the groups, clones and constraints that name a touched resource.
    while touched.isdisjoint(active):
        linked = {id for ids in definitions.values() if not touched.isdisjoint(ids) for id in ids}
        if linked <= touched:
            return False
        touched |= linked
    return True


def pending_after_maintenance(base: Cib, new: Cib) -> Cib | None:
    """Return *new* with all maintenance ended; None unless it changes parameters during one."""

    def end_maintenance(tree: etree._Element) -> None:
        for pair in tree.iterfind("configuration//nvpair"):
            if pair.get("name") in _MAINTENANCE and not pair.xpath(_IS_PARAMETER):
                pair.set("value", "false")

    is_same = base.tree.xpath(_PARAMETERS) == new.tree.xpath(_PARAMETERS)
    return None if is_same or (ended := new.edited(end_maintenance)) == new else ended


def _active_ids(cib: Cib) -> set[str]:
    histories = cib.tree.xpath(_MAY_BE_ACTIVE)
    assert isinstance(histories, list)
    elements = (history for history in histories if isinstance(history, etree._Element))
    return {history.get("id", "").partition(":")[0] for history in elements}


def _definitions(cib: Cib) -> dict[bytes, set[str]]:
    """Return the ids that each top-level resource and each constraint defines or refers to."""
    return {
        etree.tostring(top, with_tail=False): {
            id for element in top.iter("*") for name in _REFERENCES if (id := element.get(name))
        }
        for section in ("resources", "constraints")
        for top in cib.tree.iterfind(f"configuration/{section}/*")
    }
