"""Calls of the tools that are compared with Pacemaker 2.1's, and what differs on purpose.

A line is a call. After `#` come the results that differ (status, output, cib) and the name of the
reason in `REASONS`. All other results are equal.
"""

import shlex
from typing import NamedTuple

REASONS = {
    "agents": "pcsx has agents of its own, and prints metadata as the agent gives them.",
    "detail": "--show-detail lacks feature sets, the parts of bundles and the raw failures.",
    "empty": "A transient attribute without a value does not exist.",
    "lenient": "pcsx answers a call that Pacemaker refuses.",
    "order": "The same lines come in another order.",
    "own": "It describes the cluster itself: its times, ids or settings.",
    "page": "The HTML page is the text in a frame.",
    "refused": "The option is refused by its name, with exit status 3.",
    "remark": "A change that succeeds is not confirmed by a line.",
    "safer": "A resource is not made active twice, nor an unknown node confirmed as down.",
    "same-effect": "The XML differs, and means the same.",
    "truer": "Pacemaker's answer leaves a fault out, or calls a rule expired that will hold again.",
    "usage": "Wrong arguments end with 64, and an unreadable file with 66.",
    "version": "The output is that of Pacemaker 3.",
    "wording": "A text for people has other words, and errors go to standard error.",
}

ON_FILE = """
crm_attribute
crm_attribute -N n1 -G
crm_attribute -N n1 -n rack
crm_attribute "" "" -N N1 -n rack -q stray
crm_attribute -N n1 -n rack --output-as=xml
crm_attribute -N n1 -n rack --output-to=- --text-fancy -V
crm_attribute -N n1 -n nope
crm_attribute -N n1 -n nope --output-as=xml
crm_attribute -N n1 -n nope -d 5
crm_attribute -N nobody -n nope -G -d 5
crm_attribute -N n1 -i nodes-1-rack
crm_attribute -N n1 -n a -i mine -v 1
crm_attribute -N n1 -n a -s mine -v 1
crm_attribute -N n1 -n rack -v 1 -G
crm_attribute -N n1 -n rack -v ""
crm_attribute -N n1 -n rack -D  # output remark
crm_attribute -N n1 -n count -v value++
crm_attribute -N n1 --nam rack
crm_attribute -N n1 -z -n cpu
crm_attribute -N n1 -z -n cpu -v 8
crm_attribute -N n1 -n ping -t reboot
crm_attribute -N n1 -n ping -t nodes -l reboot -q
crm_attribute -N n1 -n rack -l reboot -t forever -q
crm_attribute -N n1 -n ping -l reboot -v 7
crm_attribute -N n1 -P ^r -G
crm_attribute -N n1 -p db -G
crm_attribute -N n1 -n rack -t nonsense  # status usage
crm_attribute -n batch-limit -v 3
crm_attribute -t crm_config -n cluster-infrastructure -q
crm_attribute -t rsc_defaults -n priority -v 3  # status cib lenient
crm_attribute -t tickets -n x -v 1  # status cib refused
crm_attribute --version  # output version
crm_master -N n1 -r db -l reboot -G
crm_master -N n1 -r db -l reboot -q --get-value
crm_master -N n2 -r db -v 5
crm_standby -N n3
crm_standby -N n1 -G -q
crm_standby -N n1 -v on
crm_standby -N n3 -D  # output remark
crm_standby --no n1 --upd on -l reboot
crm_failcount -r g2 -N n2 -G
crm_failcount -r g2 -N n2 -n monitor -I 10s -q -G
crm_failcount -r g2 -N n2 -n start -l reboot -G  # output wording
crm_failcount --resource-id=nope --uname=n2 --get-value
crm_failcount -r g2 -N n2 -v 5  # status output refused
crm_failcount -N n2  # output wording
crm_mon -1
crm_mon -1 -rfAc
crm_mon -1 -Q -N -i 2 -D -L
crm_mon -1 -D -b -r
crm_mon -1 -D -n
crm_mon -1 -D -R  # output detail
crm_mon -1 --include=none,operations
crm_mon -1 --exclude=all -o -t
crm_mon -1 -m 0 --exclude=all --include=nodes
crm_mon -1 --include none,nodes --node n2
crm_mon -1 -D --resource g -r  # output truer
crm_mon -1 --include=all --exclude=operations,times
crm_mon -1 -I nosuch
crm_mon -s  # status output truer
crm_mon --output-as=xml
crm_mon --output-as=xml --exclude=operations --node=n2
crm_mon --output-as=xml -I none,nodes -n
crm_mon --output-as=xml -I none,resources --resource=db
crm_mon -X -I none,nodes
crm_mon -1 --output-as=html --html-title=T --html-cgi --html-stylesheet=a  # output page
crm_mon -1 -h FILE.html
crm_mon -1 --output-to=FILE.txt
crm_mon -x FILE -1 -D
crm_mon -1 -w  # status output page
crm_mon -1 -E /bin/true -e me -W  # status output refused
crm_resource
crm_resource -L -Q
crm_resource -L --output-as=xml
crm_resource -l
crm_resource -l --output-as=xml
crm_resource -O -r g2
crm_resource -o -r g2 -N n2 --output-as=xml
crm_resource -r off -q
crm_resource -r off -w
crm_resource -r web -w --output-as=xml
crm_resource -r nope -q
crm_resource -r web -g fake
crm_resource -r web -g fake --output-as=xml
crm_resource -r web -g nope
crm_resource -r off -g fake
crm_resource -r g1 -m -g priority
crm_resource -r web -z -g cpu
crm_resource -r web -p fake -v 2  # output remark
crm_resource -r web -p a -v 2 -s mine -i my-a -Q
crm_resource -r web -d fake -Q
crm_resource -r db -m -p priority -v 2 -Q  # cib same-effect
crm_resource -r db -m -p priority -v 2 -Q -f
crm_resource -r db -m -p target-role -v Stopped --recursive  # status output cib refused
crm_resource -r web -p fake
crm_resource -r web -W
crm_resource -r g -W -Q
crm_resource -r db -W  # output order
crm_resource -r off -W
crm_resource -r off -W --output-as=xml
crm_resource -r web -W --output-as=xml
crm_resource -r in -W
crm_resource -r web -a
crm_resource -r web -a --recursive
crm_resource -r db -A
crm_resource -r web -a --output-as=xml
crm_resource -Y
crm_resource -Y -r off --output-as=xml
crm_resource -Y -r web -N n2
crm_resource -Y -r web -H n1 --output-as=xml
crm_resource -Y -N n2 --output-as=xml
crm_resource -r web -M -N n2
crm_resource -r web -M -N n2 -f -Q
crm_resource -r web -M -N n1
crm_resource -r web -M -N nobody
crm_resource -r web -B  # output wording
crm_resource -r web -B -u PT1H -Q
crm_resource -r db-clone -B --promoted -Q
crm_resource -r db -B -N n2 --master -Q  # cib same-effect
crm_resource -r off -B
crm_resource -U -e
crm_resource -U -r g
crm_resource -U -r g -N n2
crm_resource -D -r off -t primitive
crm_resource -D -r web -t primitive
crm_resource --digests -r web -N n1
crm_resource --digests -r web -N n1 fake=2 --output-as=xml
crm_resource --list-standards  # output agents
crm_resource --list-ocf-providers --output-as=xml  # output agents
crm_resource --list-agents=ocf:pacemaker --output-as=xml  # output order
crm_resource --list-ocf-alternatives Dummy
crm_resource --show-metadata ocf:pacemaker:Dummy
crm_resource --validate -r web
crm_resource --validate --class ocf --provider pacemaker --agent Dummy --option fake=1
crm_resource --force-check -r web -T 20
crm_resource --force-check -r web --output-as=xml  # output wording
crm_resource --force-stop -r off state=FILE.state  # output remark
crm_resource --force-start -r db state=FILE.state  # status output safer
crm_resource --force-promote -r db state=FILE.state  # status output safer
crm_resource --force-demote -r g
crm_resource stray
crm_ticket  # status output lenient
crm_ticket -l
crm_ticket -L -t sales
crm_ticket -w
crm_ticket -q
crm_ticket -t sales -q
crm_ticket -t sales -c
crm_ticket -t nope -l
crm_ticket -t nope -q
crm_ticket -t sales -G owner -Q
crm_ticket -t nope -G x
crm_ticket -t nope -G x -d 5
crm_ticket -t sales -r  # output wording
crm_ticket -t sales -r -f
crm_ticket -t new -g  # output wording
crm_ticket -t sales -g --force -S owner -v8 -S expires --attr-value=19 -v3 -S term
crm_ticket -t sales -s -n a -i b
crm_ticket -t sales -a
crm_ticket -t sales -D owner -D last-granted
crm_ticket -t sales -C -f  # output cib remark
crm_ticket -g
crmadmin -N
crmadmin -N -q
crmadmin -N cluster -B
crmadmin -N remote --output-as=xml
crmadmin
crm_error 62 201
crm_error -n 205
crm_error -X -n 105
crm_error -X 999
crm_error -r -n -- -1010 2
crm_error -X -l -n
crm_error -X 105 -n --output-as=xml
crm_rule -c -r old -r later
crm_rule -c -r later -d 2091-01-01
crm_rule -c -r later -d 2091-01-01 --output-as=xml
crm_rule -c -r years -d 2079-01-01
crm_rule -c -r years -d 2081-01-10
crm_rule -c -r years -d 2081-03-10  # status output truer
crm_rule -c -r years -d 2086-01-10
crm_rule -c -r nope
crm_rule -c -r old -X <cib/>
crm_rule -r old
crm_verify -L
crm_verify -x FILE -S /dev/null
crm_verify -L --output-as=xml
crm_verify -X <cib><configuration><resources><group/></resources></configuration></cib>
crm_verify -p
crm_verify -x /no/such/file  # status usage
crm_verify  # status usage
crm_diff -o FILE -n FILE -c
crm_diff -O <cib/> -N "<cib><status/></cib>" -u  # output version
crm_diff -s -o FILE -n FILE  # status lenient
crm_diff -o FILE -p /no/such/file  # status usage
crm_shadow -w
crm_simulate -L -Q -s  # output version
crm_simulate -x FILE -Q -S -O FILE.out -I FILE.in -G FILE.graph -D FILE.dot -a
crm_simulate -p -Q -R -u n3 -d n2 -q 1 -w 1 -t 2030-01-01
crm_simulate -L -Q -R -g a -r sales -b a -e sales -f n2 -i web_monitor_0@n1=1 -F g1_start_0@n1=1
crm_simulate -L -R -A -c -U  # output version
crm_simulate -x FILE -Q -X  # cib same-effect
crm_simulate -x FILE -Q -P /nowhere -N 1  # status refused
cibadmin -Q -o nodes
cibadmin --que --scop nodes -l -s -t 5
cibadmin -Q -e -A //template
cibadmin -Q -n -A //clone
cibadmin -Q -A //rsc_ticket|//rsc_colocation
cibadmin -Q -A //nothing
cibadmin -Q -U root -o nodes -N n1
cibadmin -Q -U root -S  # status refused
cibadmin -C -o constraints -X "<rsc_location id='new' rsc='web' node='n2' score='1'/>"
cibadmin -M -c -o nodes -X "<node id='4' uname='n4'/>"
cibadmin -R -X "<rsc_location id='l1' rsc='web' node='n2' score='1'/>"
cibadmin -D -X "<rsc_location id='l1'/>"
cibadmin -d -f -A //rsc_location
cibadmin -E
cibadmin -E -f
cibadmin -B
cibadmin -u
cibadmin -a  # output version
cibadmin -5 -X "<a b='c'/>"
cibadmin -6 -x FILE
cibadmin -Rp
cibadmin -P -X <diff/>
cibadmin --de
iso8601 -d 2026-05-28T20:26:40Z -L
iso8601 -d "2026-05-28 20:26:40 +02:00"
iso8601 -d "2026-05-28 20:26:40 +02:00" -L
iso8601 -d 2026-148 -S
iso8601 -d 2026-W22-4 -s
iso8601 -d 2026-05-28 -O -E "2026-148 00:00:00Z"
iso8601 -d 2026-05-28 -W -E other
iso8601 -d 2026-01-31 -D P1M -E "2026-02-28 00:00:00Z"  # output wording
iso8601 -p 2026-01-01/P1M
iso8601 -p 2026-01-01/2026-02-01 -S
iso8601 -n -d nonsense
iso8601 -D nonsense
pacemakerd -F  # output version
"""

LIVE = """
crm_node -n
crm_node -i
crm_node -l
crm_node -p -Q
crm_node -q
crm_node -N 2
crm_node -N 9
crm_node -R gone -f
crm_node
attrd_updater -n a -U 1
attrd_updater -n b -B 2 -d 0 -N n2 -l reboot
attrd_updater -n c -U 3 -p
attrd_updater -n d -U 4 -s mine
attrd_updater -n a -Y -d 0
attrd_updater -R
attrd_updater -n a
attrd_updater -n a -Q --output-as=xml
attrd_updater -n b -Q -A
attrd_updater -n b -Q  # output version
attrd_updater -n c -Q
attrd_updater -n none -Q  # status version
attrd_updater -n d -D
attrd_updater -n d -Q  # status output empty
crm_attribute -n a -t reboot -G
crm_attribute -P ^a$ -l reboot -v 5
crm_attribute -n a -l reboot -G -q
crm_attribute "" "" -v 150 --promotion=other
crm_attribute -G -q --promotion=other
crm_attribute --type crm_config --name cluster-infrastructure -q
crm_standby -G
crmadmin -t 3600ms -S OTHER
crmadmin -qS OTHER
crmadmin -S DC
crmadmin -S DC --output-as=xml
crmadmin -t 1s -S nobody
crmadmin -D
crmadmin -qD
crmadmin -qP -i me
crmadmin -N
crm_mon -1 --include none,nodes --node n2  # output version
crm_mon -1 -I none,resources -r  # output version
crm_mon --output-as=xml -I none,resources  # output version
crm_resource
crm_resource -r d -W
crm_resource -r d -m -g maintenance
crm_resource -Y
crm_resource -C -r d -N n1 -n monitor -I 10s
crm_resource -R -r d -f  # output wording
crm_resource --wait -T 60
crm_resource -F -r d -N n1  # output wording
crm_resource --wait -T 60
crm_failcount -r d -N n1 -D  # output wording
crm_resource --wait -T 60
crm_failcount -r d -N n1 -G
crm_resource --restart -r d -T 60  # output wording
crm_ticket -t sales -g --force -S owner -v7 -S expires -v19 -S last-granted -v5
crm_ticket -t sales -G expires
crm_verify -L
crm_shadow -b -c plan  # output wording
crm_shadow -r plan -f
crm_shadow -b -s plan  # output wording
CIB_shadow=plan crm_shadow -w
CIB_shadow=plan crm_shadow -d
CIB_shadow=plan crm_shadow -F  # output own
CIB_shadow=plan crm_shadow -p  # output own
CIB_shadow=plan EDITOR=true crm_shadow -E
crm_shadow -C plan -f -a  # output wording
crm_shadow -D plan -f  # output wording
crm_shadow -b -e empty -v pacemaker-3.9  # output wording
stonith_admin -L
stonith_admin -l n2 -t 5
stonith_admin -I -q  # output agents
stonith_admin -M -a fence_dummy  # output agents
stonith_admin -Q none
stonith_admin -s none
stonith_admin -h n2
stonith_admin -h 2 -n
stonith_admin --last=n2 --output-as=xml
stonith_admin -H '*' -b  # output wording
stonith_admin -H n2 -c
stonith_admin -F nobody -t 2 -T tag -y 0 --tolerance 5
stonith_admin -B nobody -t 2
stonith_admin -U nobody -t 2
stonith_admin -C nobody  # status safer
stonith_admin -K -a fence_dummy -o a=b -e HOME  # status refused
stonith_admin -R new -a fence_dummy  # status refused
stonith_admin -D new  # status refused
stonith_admin -r n2 -i 1 -v new  # status refused
stonith_admin -d n2 -i 1  # status refused
stonith_admin -L --html-cgi --html-title=a --html-stylesheet=a  # status output refused
"""
"""Calls in their order on n1 of two nodes. DC and OTHER stand for the names of the nodes."""


class Compared(NamedTuple):
    """A call, the results that differ, and why."""

    line: str
    differing: frozenset[str]
    reason: str

    @property
    def words(self) -> list[str]:
        return shlex.split(self.line)


def calls_of(table: str) -> list[Compared]:
    """Return the calls in *table*."""
    found = []
    for text in table.strip().splitlines():
        line, _, note = text.partition("  # ")
        *differing, reason = note.split() or [""]
        assert not reason or reason in REASONS, text
        found.append(Compared(line.strip(), frozenset(differing), reason))
    return found
