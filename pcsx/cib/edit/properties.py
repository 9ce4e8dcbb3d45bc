"""Set cluster properties so that they take effect, and list the ones that are set."""

from datetime import datetime

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import Element, Pairs, edited, free_id, put_pairs, section
from pcsx.cib.properties.property_sets import BOOTSTRAP, in_effect, key_of, settings_under


def set_properties(cib: Cib, values: Pairs) -> Cib:
    """Return *cib* with the cluster options *values*. An empty value removes one.

    Pairs that would compete with a new value are removed: those with another name of the option,
    and those in other sets. Pairs under a rule stay, if the option takes rules. Another program's
    property is changed in the set in which that program reads it.
    """

    def change(conf: Element) -> None:
        target = _ensure_default_set(conf)
        for name, value in values.items():
            _remove_competing_pairs(conf, target, name, value)
            for block in _sets_with_foreign_property(conf, name) or [target]:
                put_pairs(conf, block, {name: value}, as_given=True)

    return edited(cib, change)


def _sets_with_foreign_property(conf: Element, name: str) -> list[Element]:
    """Return the sets without a rule that have *name*, if it is another program's property."""
    return [
        setting.block
        for setting in settings_under(conf)
        if setting.name == name and setting.option is None and setting.rule is None
    ]


def _ensure_default_set(conf: Element) -> Element:
    """Return the cluster's own set, or else the first one without a rule. Create it if needed."""
    plain = [
        block
        for block in conf.iterfind("crm_config/cluster_property_set")
        if block.find("rule") is None and block.get("id-ref") is None
    ]
    if plain:
        return next((block for block in plain if block.get("id") == BOOTSTRAP), plain[0])
    id = free_id(conf, BOOTSTRAP)
    return etree.SubElement(section(conf, "crm_config"), "cluster_property_set", id=id)


def _remove_competing_pairs(conf: Element, target: Element, name: str, value: str) -> None:
    kept = next((pair for pair in target.iterfind("nvpair") if pair.get("name") == name), None)
    for setting in settings_under(conf):
        option = setting.option
        pair = setting.pair
        if setting.key != key_of(name) or (pair is kept and pair.get("id-ref") is None):
            continue
        is_competing = not value if option is None else setting.rule is None or option.clockless
        if is_competing and pair.getparent() is not None:  # a set may be listed twice, by reference
            setting.block.remove(pair)


def properties(cib: Cib, wall: datetime | None = None) -> dict[str, str]:
    """Return the properties that are set and in effect, by their configured names.

    Sets with rules apply if the rule is true at the time *wall*; without *wall*, they are ignored.
    """
    return {setting.name: setting.value for setting in in_effect(cib, wall).values()}
