"""The request with which a client gains access to the nodes' file services."""

import re

from pcsx.common.file_access import CHALLENGE_BYTES, derive_agent_key, derive_session_key
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed
from pcsx.protocol import FileAccess
from pcsx.replies import FileAccessReply, FileServiceNode
from pcsx.values import Now


def grant(context: RequestContext, request: FileAccess, _now: Now) -> FileAccessReply:
    """Return where the services are, and the key for the request's challenge."""
    state = context.member.cluster_state
    nodes = [
        FileServiceNode(
            name=str(node.name),
            hosts=[address.host for address in node.addresses],
            port=node.addresses[0].port,
            is_online=node.id in state.members,
        )
        for node in state.config.nodes
        if node.addresses
    ]

    key = b""
    if request.challenge:
        agent_key = derive_agent_key(context.member.keys.rotation.keys[0])
        key = derive_session_key(agent_key, _parse_challenge(request.challenge))

    return FileAccessReply(
        me=str(state.name),
        nodes=nodes,
        is_upgraded=True,
        config_version=str(state.ledger.replica.cib.version),
        key=key.hex(),
    )


def _parse_challenge(text: str) -> bytes:
    if not re.fullmatch(f"[0-9a-f]{{{2 * CHALLENGE_BYTES}}}", text):
        raise Failed("the challenge is invalid")
    return bytes.fromhex(text)
