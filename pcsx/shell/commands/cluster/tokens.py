"""`pcsx cluster token list` and `revoke`; their help text is that of `members.token`."""

import time

from pcsx.errors import Failed
from pcsx.protocol import TokenList, TokenRevoke
from pcsx.shell.core import args
lazy from pcsx.client import Client
lazy from pcsx.shell.core.run import Run


def show(run: Run, client: Client, words: list[str]) -> None:
    """Print the valid tokens."""
    if words:
        raise args.misused("pcsx cluster token list")
    answer = client.call(TokenList())
    run.give(answer)
    for token in answer["tokens"]:
        minutes = int(token["until_s"] - time.time()) // 60
        run.print(f"{token['id']}: created by {token['by']}, valid for {minutes} min")
    if not answer["tokens"]:
        run.print("There are no valid tokens.")


def revoke(run: Run, client: Client, words: list[str]) -> None:
    """Revoke the join tokens with the ids *words*, or all of them."""
    if not words:
        raise args.misused("pcsx cluster token revoke ID... | all")

    valid = [token["id"] for token in client.call(TokenList())["tokens"]]
    ids = valid if words == ["all"] else list(dict.fromkeys(words))
    for id in ids:
        if id not in valid:
            raise Failed(
                f"token {id!r:.40} does not exist or is no longer valid", "pcsx cluster token list"
            )

    for id in ids:
        if run.acts(f"revoke the token {id}"):
            client.call(TokenRevoke(id))
            run.mark_changed()
            run.print(f"Revoked the token {id}.")
    run.give({"revoked": ids})
