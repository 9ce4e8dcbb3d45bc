"""Messages of the codecs, and files: backups, agents' metadata, tokens, `corosync.conf`."""

import bz2
import gzip
import io
import lzma
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import fields, is_dataclass
from enum import Enum
from random import Random
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

from lxml import etree

from pcsx.agents.metadata import parse_metadata
from pcsx.daemon.services import services
from pcsx.daemon.state import ledger, messages
from pcsx.errors import PcsxError
from pcsx.group_wire import pack_send, read_send
from pcsx.protocol import GroupSend
from pcsx.ring import codec
from pcsx.ring import messages as ring_messages
from pcsx.ring.transport.first_trust import Token
from pcsx.shell.foreign import corosync_conf
from pcsx.shell.history import backup
from tests.fuzz.inputs.odd import NUMBERS, TEXTS, spoil_xml, spoiled_bytes, spoiled_words
from tests.fuzz.inputs.tools import ELEMENTS

METADATA = """<resource-agent name="a"><version>1.1</version><parameters>
<parameter name="p" required="1" unique-group="g"><content type="select" default="1">
<option value="1"/></content><deprecated><replaced-with name="q"/></deprecated></parameter>
</parameters><actions><action name="monitor" interval="10s" timeout="20s" depth="0" role="Master"/>
</actions></resource-agent>"""
COROSYNC = "totem { \n cluster_name: a \n } \n nodelist { \n node { \n nodeid: 1 \n } \n } \n"


def value_of(chance: Random, kind: Any) -> Any:
    """Return a value of the type *kind*, as the codecs know types."""
    kind, parts = getattr(kind, "__supertype__", kind), get_args(kind)
    if get_origin(kind) in (Union, UnionType):
        return value_of(chance, chance.choice(parts))
    if get_origin(kind) is tuple:
        kinds = parts[:1] * chance.randrange(3) if parts[-1] is ... else parts
        return tuple(value_of(chance, each) for each in kinds)
    if is_dataclass(kind):
        hints = get_type_hints(kind)
        return kind(**{f.name: value_of(chance, hints[f.name]) for f in fields(kind) if f.init})
    if issubclass(kind, Enum):
        return chance.choice(list(kind))
    return chance.choice(
        {
            int: NUMBERS,
            bool: (False, True),
            float: (0.5, -1e300),
            NoneType: (None,),
            str: ("", "n1", "é\0"),
            bytes: (b"", b"\xff" * 32),
        }[kind]
    )


def codecs(chance: Random) -> Iterator[object]:
    """Decode spoiled messages of every kind."""
    modules = (codec, ring_messages, messages, ledger, services)
    for module in modules:
        decode = getattr(module, "decode", services.CODEC.decode)
        family = next(each for each in vars(module).values() if isinstance(each, codec.Codec))
        for kind in chance.sample(list(family._numbers), 5):
            whole = family.encode(value_of(chance, kind))
            for _ in range(30):
                yield (data := spoiled_bytes(chance, whole))
                with suppress(codec.Malformed):
                    decode(data)
    for _ in range(30):
        yield (data := spoiled_bytes(chance, pack_send(1, GroupSend("g", b"text"))[4:]))
        with suppress(ValueError):
            read_send(data)


def _archive(chance: Random) -> bytes:
    """Return a backup with a spoiled header, whose checksum fits, or with spoiled compression."""
    entry = tarfile.TarInfo(chance.choice(("cib.xml", "é" * 200 + "/cib.xml")))
    root = etree.fromstring(ELEMENTS[0])
    spoil_xml(chance, root)
    text = etree.tostring(root)
    entry.size = len(text)
    if chance.random() < 0.5:
        name = chance.choice(("size", "mtime", "GNU.sparse.map", "GNU.sparse.size", "hdrcharset"))
        entry.pax_headers = {name: chance.choice(TEXTS)}
    whole = io.BytesIO()
    with tarfile.open(fileobj=whole, mode="w") as tar:
        tar.addfile(entry, io.BytesIO(text))
    data = whole.getvalue()
    if chance.random() < 0.5:
        head = tarfile.TarInfo("cib.xml")
        head.type, head.size = bytes(chance.choices(b"0125xgLKS")), chance.choice((0, 9, 2**32))
        data = head.tobuf(tarfile.USTAR_FORMAT) * chance.choice((1, 1, 600)) + data
    data = chance.choice(
        (bytes, bz2.compress, gzip.compress, lambda d: lzma.compress(d, preset=0))
    )(data)
    return spoiled_bytes(chance, data) if chance.random() < 0.3 else data


def files(chance: Random) -> Iterator[object]:
    """Read spoiled backups, metadata of agents, tokens and `corosync.conf`."""
    for _ in range(40):
        yield (data := _archive(chance))
        with suppress(PcsxError):
            backup.unpack_backup(data, "backup")
        root = etree.fromstring(METADATA)
        spoil_xml(chance, root)
        yield (data := etree.tostring(root))
        with suppress(PcsxError):
            parse_metadata(spoiled_bytes(chance, data) if chance.random() < 0.2 else data)
        hint = f"{chance.choice(TEXTS)[:99]} {chance.choice(TEXTS)[:5000]}"
        yield (text := Token("c" * 32, bytes(16), bytes(16), (hint,)).to_text())
        with suppress(ValueError):
            Token.from_text("".join(spoiled_words(chance, [text[:20], text[20:]])))
        assert all(0 < each.port < 65536 for each in Token.from_text(text).addresses)
        yield (text := " ".join(spoiled_words(chance, COROSYNC.split(" "))))
        with suppress(PcsxError):
            corosync_conf.parse(text)
