"""What the refused move of an application says if its local data holds it."""

from datetime import datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.resources.required_data import DATA, DISPENSABLE
from pcsx.cib.state.status import DATA_ON
from pcsx.services.problem_hooks import ServiceProblems

_MEMBERS: Final = "configuration/resources//*[@id=$id]/descendant-or-self::primitive/@id"


def advise_move(cib: Cib, _wall: datetime, id: str, _target: str) -> str:
    """Return the choices that release the resource *id*; "" if it is not held."""
    names = {pair.get("name") for pair in cib.tree.iterfind("status/node_state//nvpair")}
    members = cib.tree.xpath(_MEMBERS, id=id)
    assert isinstance(members, list)

    for member in map(str, members):
        if DATA_ON + member in names:
            return (
                "To mirror its data, repeat its recipe with data= and --update. If the data is "
                f"dispensable, run pcsx resource meta {member} {DATA}={DISPENSABLE}"
            )
    return ""


PROBLEMS: Final = ServiceProblems(advise_move=advise_move)
