"""Merge a file's values with those that `pcsx app set` has changed since, three ways."""

from collections.abc import Collection

from pcsx.apps.keys import Table, Value, Values, text_of


class OverrideMerge:
    """The *local_keys* name files that a command reads, so equal values can mean new content."""

    def __init__(self, local_keys: Collection[str]) -> None:
        self._local_keys = local_keys
        self.kept: list[str] = []
        self.conflicts: list[str] = []
        """The names of the overrides that stay, and of those that the file changes too."""

    def apply(self, base: Values, new: Values, live: Values, table: str = "") -> dict[str, Value]:
        """Return the *new* values, with the changes from the last file, *base*, to *live*."""
        merged: dict[str, Value] = {}
        for name in {**new, **live, **base}:
            versions = [values.get(name) for values in (base, new, live)]
            present = [value for value in versions if value is not None]

            if all(isinstance(value, Table) for value in present):
                old, wanted, used = (
                    value if isinstance(value, Table) else {} for value in versions
                )
                if entries := self.apply(old, wanted, used, name):
                    merged[name] = Table({key: text_of(text) for key, text in entries.items()})
            elif (value := self._choose(table, name, versions)) is not None:
                merged[name] = value
        return merged

    def _choose(self, table: str, name: str, versions: list[Value | None]) -> Value | None:
        base, new, live = (None if value is None else text_of(value) for value in versions)
        if live in (base, new):
            return versions[1]

        # A hotfix that stayed would silently keep each new build from being deployed.
        is_unchanged = new == base and (table or name) not in self._local_keys
        (self.kept if is_unchanged else self.conflicts).append(f"{table}.{name}".lstrip("."))
        return versions[2]
