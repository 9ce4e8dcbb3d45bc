"""The agent's part in a deploy: pinned images, the revision's variables, and migrations."""

import pytest

from pcsx.errors import Failed
from pcsx.services.compose.agent.migration import prepare_migration, stop_migration
from pcsx.services.compose.config import StackSettings
from pcsx.services.ocf.call import NOT_INSTALLED, NOT_RUNNING, OK


def test_start_uses_the_pinned_image(docker):
    docker.images.add("web@sha256:1")
    docker.params["pins"] = "web:1=web@sha256:1"

    assert docker.act("start") == OK
    assert docker.containers["web"]["Image"] == "web@sha256:1"


def test_stack_does_not_start_without_its_variables(docker):
    docker.params["inputs"] = "shop/abc"

    assert docker.act("start") == NOT_INSTALLED
    assert docker.running == []


def test_containers_of_a_migration_are_no_stray_copy_and_are_stopped(docker):
    settings = StackSettings.parse(docker.params)
    prepare_migration(settings)
    docker.up()
    assert docker.act("probe") == NOT_RUNNING

    stop_migration(settings)
    assert docker.running == []

    docker.up()
    assert docker.act("probe") == OK


def test_migration_needs_the_mirrored_volumes(docker, tmp_path):
    settings = StackSettings.parse(docker.params | {"volume_dir": str(tmp_path)})
    with pytest.raises(Failed, match="no file system is mounted"):
        prepare_migration(settings)
