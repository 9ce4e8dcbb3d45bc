"""What a node reports about its stack."""

from __future__ import annotations

import json

from pcsx.services.compose.agent import inspection
from pcsx.services.compose.config_stack import StackInspection
from pcsx.text.typed_json import decode


def list_drifted(docker):
    answer = json.dumps(inspection.inspect(json.dumps(docker.params)))
    return decode(StackInspection, json.loads(answer)).drifted


def test_deployed_image_that_is_replaced_by_hand_is_reported(docker):
    docker.act("start")
    docker.images.add("web:2")
    docker.params["images"] = "web=web:2"
    assert list_drifted(docker) == ()  # the restart is still to come

    docker.act("start")
    assert list_drifted(docker) == ()

    docker.up()
    docker.act("monitor")
    assert list_drifted(docker) == ("web",)
