"""Recipes: common configurations in crm's language, generated from a few values.

A recipe is a text with `$NAME` for each value. A line that begins with `?NAME` is used only if that
value is given. A shape (`shapes.py`) generates its lines by a function instead.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Finding, Refused, did_you_mean
from pcsx.lean import dataclass
from pcsx.shell.crm import postgresql_recipe, shapes


@dataclass(frozen=True, slots=True)
class Value:
    """One value: its name, its purpose, and its default (None: it is required)."""

    name: str
    text: str
    default: str | None = None


@dataclass(frozen=True, slots=True)
class Recipe:
    """One recipe: its *text*, or the function *lines*, which generates the text from the values."""

    name: str
    summary: str
    values: tuple[Value, ...]
    text: str
    lines: Callable[[Mapping[str, str]], Iterator[str]] | None = None
    chosen: Callable[[Mapping[str, str], Cib], Mapping[str, str]] | None = None
    """Returns the values that depend on the cluster's configuration."""
    advice: Callable[[Mapping[str, str]], str] | None = None
    """Returns how to use the new service."""
    is_checked: bool = False
    """Whether each node is asked first if it could start the resources."""

    def completed(self, given: Mapping[str, str], cib: Cib | None = None) -> dict[str, str]:
        """Return all values, for a cluster if *cib* is given; raises `Refused` with all errors."""
        if found := list(self._faults(given)):
            raise Refused(found)
        values = {value.name: value.default or "" for value in self.values} | dict(given)
        return values | dict(self.chosen(values, cib)) if self.chosen and cib else values

    def made(self, given: Mapping[str, str]) -> str:
        """Return the text with all values filled in; raises `Refused` with all errors."""
        return self.text_of(self.completed(given))

    def text_of(self, values: Mapping[str, str]) -> str:
        """Return the text for the *values* that `completed` has returned."""
        if self.lines is not None:
            return "".join(f"{line}\n" for line in self.lines(values))
        lines = []
        for line in self.text.strip("\n").splitlines():
            condition = re.match(r"\?(\w+) ", line)
            if condition:
                if not values[condition[1]]:
                    continue
                line = line[condition.end() :]
            lines.append(re.sub(r"\$\{?(\w+)\}?", lambda m: values[m[1]], line))
        return "\n".join(lines) + "\n"

    def _faults(self, given: Mapping[str, str]) -> Iterator[Finding]:
        known = {value.name: value for value in self.values}
        for name, text in given.items():
            if name not in known:
                hint = did_you_mean([name], known) or f"Its values: {', '.join(known)}"
                fault = f"the recipe {self.name} has no value {name}"
                yield Finding.error("recipe-value", name, fault, hint=hint)
            elif not re.fullmatch(r"[\w./:,@%+-]*", text):
                fault = f"{name}='{text}': blanks, quotes and shell characters are not allowed"
                yield Finding.error("recipe-value", name, fault)
        for name, value in known.items():
            if value.default is None and not given.get(name):
                fault = f"the recipe {self.name} needs {name}: {value.text}"
                yield Finding.error("recipe-value", name, fault)


_ID: Final = Value("id", "the beginning of all ids")


def _recipe(name: str, summary: str, values: str, text: str) -> Recipe:
    """Return a recipe with the values *values* and `id`, which every recipe has."""
    return Recipe(name, summary, (_ID, *_values(values)), text)


def _values(text: str) -> Iterator[Value]:
    """Yield the value of each line, `name[=default]: meaning`."""
    for line in text.strip().splitlines():
        head, _, meaning = line.strip().partition(": ")
        word, equals, default = head.partition("=")
        yield Value(word, meaning, default if equals else None)


def _gfs2(values: Mapping[str, str]) -> Iterator[str]:
    """Yield the lines of the recipe `gfs2`, on a disk or on a shared logical volume."""
    id, device, vg, lv = (values[name] for name in ("id", "device", "vg", "lv"))
    if bool(device) == bool(vg and lv):
        fault = "the recipe gfs2 needs either device, or vg and lv"
        raise Refused([Finding.error("recipe-value", "gfs2", fault)])
    yield "property no-quorum-policy=freeze"
    yield (
        f"primitive {id}-dlm ocf:pacemaker:controld op start timeout=90s op stop timeout=100s "
        "op monitor interval=30s timeout=60s on-fail=fence"
    )
    if vg:
        yield (
            f"primitive {id}-lvmlockd ocf:heartbeat:lvmlockd op start timeout=90s "
            "op stop timeout=90s op monitor interval=30s timeout=90s on-fail=fence"
        )
        yield (
            f"primitive {id}-lv ocf:heartbeat:LVM-activate params vgname={vg} lvname={lv} "
            "vg_access_mode=lvmlockd activation_mode=shared op start timeout=90s "
            "op stop timeout=90s op monitor interval=30s timeout=90s"
        )
    yield f"group {id}-locking {id}-dlm{f' {id}-lvmlockd' if vg else ''}"
    yield f"clone {id}-locks {id}-locking meta interleave=true"
    # Such a check may have to wait until another node is fenced.
    yield (
        f"primitive {id}-fs ocf:heartbeat:Filesystem params device={device or f'/dev/{vg}/{lv}'} "
        f"directory={values['directory']} fstype=gfs2 options=noatime op start timeout=60s "
        "op stop timeout=60s op monitor interval=10s timeout=120s on-fail=fence"
    )
    yield f"group {id}-mount{f' {id}-lv' if vg else ''} {id}-fs"
    yield f"clone {id} {id}-mount meta interleave=true"
    yield f"order {id}-after-locks Mandatory: {id}-locks {id}"
    yield f"colocation {id}-with-locks inf: {id} {id}-locks"


RECIPES: Final = {
    recipe.name: recipe
    for recipe in (
        _recipe(
            "virtual-ip",
            "An address that moves to a node that lives",
            """ip: the address
            prefix=: how long its network's prefix is, as 24
            nic=: the interface""",
            """
primitive $id ocf:heartbeat:IPaddr2 params ip=$ip \\
?prefix  cidr_netmask=$prefix \\
?nic  nic=$nic \\
  op monitor interval=10s timeout=20s
""",
        ),
        _recipe(
            "web",
            "A web server behind an address, side by side on one node",
            """ip: the address
            configfile=/etc/httpd/conf/httpd.conf: apache's configuration
            statusurl=: the URL of its status page""",
            """
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
primitive ${id}-server ocf:heartbeat:apache params configfile=$configfile \\
?statusurl  statusurl=$statusurl \\
  op start timeout=40s op stop timeout=60s op monitor interval=10s timeout=20s
group $id ${id}-ip ${id}-server
""",
        ),
        _recipe(
            "filesystem",
            "A file system that one node at a time has mounted",
            """device: the block device
            directory: where it is mounted
            fstype=xfs: its type""",
            """
primitive $id ocf:heartbeat:Filesystem params device=$device directory=$directory fstype=$fstype \\
  op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
""",
        ),
        _recipe(
            "nfs",
            "An NFS server: file system, exports and an address, in this order",
            """ip: the address
            device: the block device
            directory: where it is mounted, and what is exported
            fstype=xfs: the type of the file system
            clients=*: who may mount it
            fsid=1: the number of the export, as on no other""",
            """
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
primitive ${id}-server ocf:heartbeat:nfsserver params nfs_shared_infodir=$directory/.nfsinfo \\
  op start timeout=40s op stop timeout=20s op monitor interval=10s timeout=20s
primitive ${id}-export ocf:heartbeat:exportfs params clientspec="$clients" directory=$directory \\
  fsid=$fsid options="rw,sync" op start timeout=40s op stop timeout=120s \\
  op monitor interval=10s timeout=20s
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
group $id ${id}-fs ${id}-server ${id}-export ${id}-ip
""",
        ),
        _recipe(
            "drbd-db",
            "A replicated disk, and a database on the node where it is primary",
            """resource: the name of DRBD's resource
            device: its device, as /dev/drbd0
            directory: where it is mounted
            unit: the systemd unit of the database, as postgresql
            ip: the address
            fstype=xfs: the type of the file system""",
            """
primitive ${id}-drbd ocf:linbit:drbd params drbd_resource=$resource \\
  op start timeout=240s op promote timeout=90s op demote timeout=90s op stop timeout=100s \\
  op monitor interval=10s role=Promoted timeout=20s \\
  op monitor interval=20s role=Unpromoted timeout=20s
clone ${id}-disk ${id}-drbd meta promotable=true promoted-max=1 clone-max=2 notify=true
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
primitive ${id}-db systemd:$unit op start timeout=120s op stop timeout=120s \\
  op monitor interval=20s timeout=60s
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
group $id ${id}-fs ${id}-db ${id}-ip
colocation ${id}-with-disk inf: $id ${id}-disk:Promoted
order ${id}-after-disk Mandatory: ${id}-disk:promote $id:start
""",
        ),
        Recipe(
            "postgresql",
            "PostgreSQL that copies, rewinds and rejoins by itself, and an address of the primary",
            (_ID, *_values(postgresql_recipe.VALUES)),
            "",
            postgresql_recipe.lines,
            chosen=postgresql_recipe.chosen,
            advice=postgresql_recipe.advice,
            is_checked=True,
        ),
        _recipe(
            "pgsql",
            "PostgreSQL with streaming replication, and an address of the primary",
            """ip: the address of the primary
            pgdata=/var/lib/pgsql/data: the directory of the data
            bindir=/usr/bin: where psql and pg_ctl are
            nodes: the names of the nodes, with a comma between""",
            """
primitive ${id}-server ocf:heartbeat:pgsql params pgdata=$pgdata pgctl=$bindir/pg_ctl \\
  psql=$bindir/psql rep_mode=sync node_list="$nodes" master_ip=$ip restart_on_promote=true \\
  op start timeout=120s op stop timeout=120s op promote timeout=120s op demote timeout=120s \\
  op monitor interval=7s timeout=60s op monitor interval=4s role=Promoted timeout=60s \\
  op notify timeout=90s
clone $id ${id}-server meta promotable=true notify=true interleave=true
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
colocation ${id}-ip-with-primary inf: ${id}-ip ${id}:Promoted
order ${id}-ip-after-promote Mandatory: ${id}:promote ${id}-ip:start symmetrical=false
order ${id}-ip-till-demote Optional: ${id}:demote ${id}-ip:stop symmetrical=false
""",
        ),
        Recipe(
            "gfs2",
            "A file system that all nodes have mounted: the lock manager, and gfs2 on it",
            (
                _ID,
                *_values(
                    """directory: where it is mounted
                    device=: the shared disk, as /dev/sdb
                    vg=: instead of a disk, a shared volume group
                    lv=: and its logical volume"""
                ),
            ),
            "",
            _gfs2,
        ),
        _recipe(
            "galera",
            "A Galera cluster of MariaDB: every node may write",
            """nodes: the names of the nodes, with a comma between
            user=mysql: who runs it""",
            """
primitive ${id}-server ocf:heartbeat:galera params wsrep_cluster_address="gcomm://$nodes" \\
  user=$user op start timeout=120s op stop timeout=120s op promote timeout=300s \\
  op demote timeout=120s op monitor interval=20s timeout=30s \\
  op monitor interval=10s role=Promoted timeout=30s op monitor interval=30s role=Unpromoted \\
  timeout=30s
clone $id ${id}-server meta promotable=true promoted-max=3 interleave=true
""",
        ),
        _recipe(
            "vm",
            "A virtual machine that moves while it runs",
            """config: the XML file of the machine, the same on every node
            hypervisor=qemu:///system: the hypervisor's address""",
            """
primitive $id ocf:heartbeat:VirtualDomain params config=$config hypervisor="$hypervisor" \\
  migration_transport=ssh meta allow-migrate=true op start timeout=90s op stop timeout=90s \\
  op migrate_to timeout=120s op migrate_from timeout=60s op monitor interval=10s timeout=30s
""",
        ),
        *(
            Recipe(shape.name, shape.summary, tuple(_values(shape.values)), "", shape.lines)
            for shape in shapes.SHAPES
        ),
    )
}
"""All recipes, by name."""


def recipe_named(name: str) -> Recipe:
    """Return the recipe *name*; raises `Refused` if it does not exist."""
    if name not in RECIPES:
        about = [each.name for each in RECIPES.values() if name.lower() in each.summary.lower()]
        hint = f"Did you mean: {', '.join(about)}?" if about else f"Recipes: {', '.join(RECIPES)}."
        raise Refused([Finding.no_such("no-such-recipe", "recipe", name, RECIPES, hint)])
    return RECIPES[name]
