"""Helpers that `test_rights_everywhere.py` shares with other tests."""

from lxml import etree

from pcsx import protocol as ask
from tests.daemon.requests.asking import asked, user
from tests.sim.cluster import set_property

LISTS = """<acls><acl_role id="admin"><acl_permission id="a" kind="write" xpath="/cib"/></acl_role>
<acl_role id="operator"><acl_permission id="o1" kind="read" xpath="/cib"/>
<acl_permission id="o2" kind="deny" reference="power"/>
<acl_permission id="o3" kind="write" xpath="//nvpair[@name='target-role' or @name='mine']"/>
<acl_permission id="o4" kind="deny" xpath="//nvpair[@name='hidden']"/></acl_role>
<acl_target id="carol"><role id="operator"/></acl_target>
<acl_group id="admins"><role id="admin"/></acl_group></acls>"""
DENIED = "not-authorised"
CAROL = user("carol")


def enable_lists(tree):
    tree.find("configuration").append(etree.fromstring(LISTS))
    set_property(tree, "enable-acl", "true")


def tool(made, at, caller, line):
    name, *words = line.split()
    return asked(made, at, ask.Tool(name, tuple(words)), caller)
