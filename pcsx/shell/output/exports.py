"""Render alerts, tags and cluster properties for `--output-format=json` and `cmd`, as pcs does."""

import json
import shlex
from collections.abc import Iterable, Mapping, Sequence

from pcsx.cib.objects.others import Alert, AlertSelect, Recipient
from pcsx.cib.properties.options import Option
from pcsx.shell.output.pairs import pairs_of
from pcsx.shell.output.resources import block_object


def _commands(commands: Iterable[Sequence[str]]) -> str:
    return ";\n".join(shlex.join(["pcs", "--", *words]) for words in commands)


def tags_as(form: str, tags: Mapping[str, Sequence[str]]) -> str:
    """Return *tags*, each with its members, in *form*."""
    if form == "cmd":
        return _commands(["tag", "create", id, *ids] for id, ids in tags.items())
    return json.dumps({"tags": [{"id": id, "idref_list": ids} for id, ids in tags.items()]})


def properties_commands(values: Mapping[str, str]) -> str:
    """Return the command that sets the cluster options *values*."""
    pairs = [f"{name}={value}" for name, value in sorted(values.items())]
    return shlex.join(["pcs", "property", "set", "--force", "--", *pairs]) if pairs else ""


def descriptions_json(options: Iterable[Option], read_only: Sequence[str]) -> str:
    """Return the descriptions of the cluster's *options*."""
    described = [
        {
            "name": option.name,
            "shortdesc": option.text,
            "longdesc": None,
            "type": "select" if option.choices else str(option.kind),
            "default": option.default or None,
            "enum_values": list(option.choices) or None,
            "required": False,
            "advanced": option.advanced,
            "deprecated": False,
            "deprecated_by": [],
            "deprecated_desc": None,
            "unique_group": None,
            "reloadable": False,
        }
        for option in options
    ]
    return json.dumps({"properties_metadata": described, "readonly_properties": read_only})


def alerts_as(form: str, alerts: Sequence[Alert]) -> str:
    """Return *alerts* with their recipients in *form*. Commands cannot select events."""
    if form == "json":
        return json.dumps({"alerts": [_alert_object(alert) for alert in alerts]})
    commands = []
    for alert in alerts:
        commands.append(["alert", "create", f"path={alert.path}", *_setting_words(alert)])
        commands += [
            [
                "alert",
                "recipient",
                "add",
                str(alert.id),
                f"value={recipient.value}",
                *_setting_words(recipient),
            ]
            for recipient in alert.recipients
        ]
    return _commands(commands)


def _setting_words(owner: Alert | Recipient) -> list[str]:
    words = [f"id={owner.id}"]
    if owner.description:
        words.append(f"description={owner.description}")
    for keyword, blocks in (("options", owner.params), ("meta", owner.meta)):
        if pairs := [f"{name}={value}" for block in blocks for name, value in pairs_of(block)]:
            words += [keyword, *pairs]
    return words


def _settings_object(owner: Alert | Recipient) -> dict[str, object]:
    return {
        "id": owner.id,
        "description": owner.description,
        "meta_attributes": [block_object(block) for block in owner.meta],
        "instance_attributes": [block_object(block) for block in owner.params],
    }


def _alert_object(alert: Alert) -> dict[str, object]:
    return {
        **_settings_object(alert),
        "path": alert.path,
        "recipients": [
            {**_settings_object(recipient), "value": recipient.value}
            for recipient in alert.recipients
        ],
        "select": None if alert.select is None else _select_object(alert.select),
    }


def _select_object(select: AlertSelect) -> dict[str, object]:
    selected = () if select.attributes is None else select.attributes.attributes
    return {
        "nodes": select.nodes is not None,
        "fencing": select.fencing is not None,
        "resources": select.resources is not None,
        "attributes": select.attributes is not None,
        "attributes_select": [
            {"id": attribute.id, "name": attribute.name} for attribute in selected
        ],
    }
