"""The base classes of specifications: the typed values from which resources are built.

A field that is declared with `key` is the user's, and without a default required. A recipe may
*detect* a better default on the nodes. Any other field is *resolved*: pcsx chooses it, such as a
password. A `resolved_key` is stored with the revision, like the detected values, and `recall` finds
the others in the resources.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import ClassVar, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import confine_to_nodes
from pcsx.apps.keys import SpecKey, Texts, Value, Values, invalid_value, key, keys_in
from pcsx.cib.edit.tree import id_fault
from pcsx.cib.editable import Element
from pcsx.cib.elements import RESOURCES
from pcsx.errors import Finding, Refused, did_you_mean


@dataclass(frozen=True, kw_only=True)
class RecipeSpec:
    """What a recipe builds from. A service's `build.py` defines a subclass."""

    recipe: ClassVar[str]
    """Its name in commands and files."""

    nodes: tuple[str, ...] = key("the nodes that can run it, separated by commas; default: all", ())

    @classmethod
    @cache
    def keys_by_name(cls) -> Mapping[str, SpecKey]:
        return keys_in(cls)

    @classmethod
    @cache
    def user_keys(cls) -> Mapping[str, SpecKey]:
        """Return the keys except the resolved ones."""
        return {name: known for name, known in cls.keys_by_name().items() if not known.is_resolved}

    @classmethod
    def parse_texts(cls, texts: Texts) -> dict[str, Value]:
        """Return the values that a command line's *texts* stand for."""
        keys = cls.keys_by_name()
        return {
            name: keys[name].parse(text) if name in keys else text for name, text in texts.items()
        }

    @classmethod
    def from_values(cls, values: Values, resolved: Values | None = None) -> Self:
        """Return the specification with a user's *values*, or raise `Refused` with the errors.

        *resolved* are values that pcsx has chosen.
        """
        errors: list[Finding] = []
        for name, value in values.items():
            try:
                known = cls.require_key(name)
                known.check(known.convert(value))
            except Refused as refusal:
                errors += refusal.findings

        if errors := [*errors, *cls._find_missing(values)]:
            raise Refused(errors)

        spec = cls.from_stored({**values, **(resolved or {})})
        spec.check()
        return spec

    @classmethod
    def from_stored(cls, values: Values) -> Self:
        """Return the specification with *values* that are in use, even if `check` rejects them."""
        required = (name for name, known in cls.keys_by_name().items() if known.default is None)
        arguments: dict[str, object] = {}
        for name, value in {**dict.fromkeys(required, ""), **values}.items():
            known = cls.keys_by_name().get(name) or cls.require_key(name)
            arguments[known.field_name] = known.convert(value)

        # Each subclass has other fields.
        create: Callable[..., Self] = cls
        return create(**arguments)

    @classmethod
    def require_key(cls, name: str) -> SpecKey:
        keys = cls.user_keys()
        if name not in keys:
            others = f"For the keys, run pcsx recipe show {cls.recipe}. A newer pcsx may have more."
            text = f"the recipe {cls.recipe} has no key {name}"
            raise invalid_value(name, text, did_you_mean([name], keys) or others)
        return keys[name]

    @classmethod
    def _find_missing(cls, values: Values) -> Iterable[Finding]:
        keys = cls.keys_by_name()
        unknown = values.keys() - keys.keys()
        for name, known in keys.items():
            is_empty = values.get(name, "") in ("", ",", ())  # the comma is a list without entries
            if known.default is not None or not is_empty or cls.can_omit(name, values):
                continue

            is_mistyped = bool(did_you_mean(unknown, [name]))
            if not is_mistyped:  # that has been reported already
                text = f"the recipe {cls.recipe} needs {name} ({known.text})"
                yield Finding.error("recipe-value", name, text)

    @classmethod
    def can_omit(cls, name: str, values: Values) -> bool:
        """Return whether the other *values* make the required key *name* unnecessary."""
        return False

    def to_values(self) -> dict[str, Value]:
        """Return the value of each key, including the defaults."""
        return {
            name: getattr(self, known.field_name) for name, known in self.keys_by_name().items()
        }

    def check(self) -> None:
        """Raise `Refused` if the values do not fit together."""

    def recall(self, configured: ResourceIndex) -> Self:
        """Return it with the resolved fields that follow from the configuration."""
        return self

    def list_resolved(self) -> dict[str, Value]:
        """Return the resolved keys that are set."""
        values = self.to_values()
        return {
            name: values[name] for name in sorted(values.keys() - self.user_keys()) if values[name]
        }

    def build(self) -> Iterable[Element]:
        """Return its resources and constraints."""
        raise NotImplementedError

    def build_all(self) -> list[Element]:
        """Return what `build` does, with the constraints that every recipe has."""
        return list(self.build())

    @property
    def named_nodes(self) -> tuple[str, ...]:
        """All nodes that its keys name as places to run."""
        return self.nodes

    @property
    def dependencies(self) -> tuple[str, ...]:
        """The other services that must exist before it."""
        return ()


@dataclass(frozen=True, kw_only=True)
class ServiceSpec(RecipeSpec):
    """A service with resources of its own. The resource `id` stores its revisions."""

    irreversible_keys: ClassVar[tuple[str, ...]] = ()
    """The keys that a rollback does not turn back."""
    lasting_keys: ClassVar[tuple[str, ...]] = ()
    """Those that are not about the program. Only a rollback that is meant for them changes them."""
    local_keys: ClassVar[tuple[str, ...]] = ()
    """The keys that name files which a command reads, and sends to the nodes."""

    id: str = key("the prefix of all resource ids")

    @property
    def server_id(self) -> str:
        """The primitive that does the service's work."""
        return f"{self.id}-server"

    @property
    def lasting_ids(self) -> tuple[str, ...]:
        """The elements that hold its data, and therefore stay when it is pruned."""
        return ()

    @property
    def import_meta(self) -> Texts:
        """The meta attributes that it gains when its first revision is stored."""
        return {}

    def can_return_to(self, previous: Self) -> bool:
        """Return whether the cluster may roll this back to *previous* unasked, if it fails."""
        return False

    def can_return_after_use(self, previous: Self) -> bool:
        """Return whether that is harmless even after clients have written to the service."""
        return False

    def is_reloaded_after(self, previous: Self) -> bool:
        """Return whether the running program is asked to reload what differs from *previous*."""
        return False

    @classmethod
    def list_new_contents(cls, before: Values, after: Values) -> list[str]:
        """Describe what differs between the detected values of two revisions, for the history."""
        return []

    def check(self) -> None:
        if fault := id_fault(self.id):
            raise Refused([fault])
        if len(set(self.nodes)) < len(self.nodes):
            raise invalid_value("nodes", "nodes lists a node more than once")

    def build_all(self) -> list[Element]:
        elements = list(self.build())
        if self.nodes:
            resources = [element.id for element in elements if element.tag in RESOURCES]
            elements += (confine_to_nodes(id, self.nodes) for id in resources)
        return elements

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        """Return the values that its resources in *configured* have.

        This finds what an administrator has changed by hand. It is compared only with the result
        for the built resources, so it may miss a key, or spell a value differently.
        """
        parameters = configured.params(self.server_id)
        texts = {name: parameters[name] for name in self.user_keys() if name in parameters}

        location = configured.find(f"{self.id}-nodes")
        parts = () if location is None else location.walk()
        nodes = [part.get("value") for part in parts if part.tag == "expression"]
        return texts | {"nodes": ",".join(nodes)}

    @classmethod
    def import_values(cls, id: str, configured: ResourceIndex) -> Texts:
        """Return all values of the service *id* that has no revisions; none if they are unknown."""
        return {}

    @classmethod
    def update_values(cls, present: Values, given: Values) -> Values:
        """Return the values after `pcsx recipe` is repeated with *given*. Omitted ones stay."""
        merged = dict(given)  # first, so that the keys keep the command's order
        merged.update(present)
        merged.update((name, value) for name, value in given.items() if value)
        return merged
