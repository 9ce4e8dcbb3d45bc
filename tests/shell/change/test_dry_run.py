"""A dry run can describe every request that it holds back."""

from dataclasses import fields
from string import Formatter

from pcsx.shell.change.dry_run import ACTIONS


def test_each_description_uses_only_fields_of_its_request():
    for request, description in ACTIONS.items():
        used = {name for _, name, _, _ in Formatter().parse(description) if name is not None}
        assert used <= {field.name for field in fields(request)}, description
