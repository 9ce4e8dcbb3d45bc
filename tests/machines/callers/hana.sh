#!/bin/bash
# Stands in for the resource agents of SAP HANA. It makes their calls of Pacemaker's tools, and fails
# at an answer that they could not use. The parameter "generation" is classic or angi.
state=/run/hana.role

fail() { echo "ocf-exit-reason:$*" >&2; exit 1; }
expect() { [ "$2" = "$1" ] || fail "line ${BASH_LINENO[0]}: '$2' in place of '$1'"; }
is_classic() { [ "$OCF_RESKEY_generation" = classic ]; }
node_value() { crm_attribute -N "$1" -G -n "$2" -l "$3" -q -d "$4"; }

peer() {
    if is_classic; then
        [[ $(crm_attribute --type crm_config --name cluster-infrastructure -q) = *corosync* ]] || return
    fi
    crm_node -l | cut -d' ' -f2 | grep -vx "$me\|n3"
}

set_score() {
    if is_classic; then
        "$HA_SBIN_DIR/crm_master" -v "$1" -l reboot
        expect "$1" "$("$HA_SBIN_DIR/crm_master" -G -q -l reboot)"
    else
        "$HA_SBIN_DIR/crm_attribute" "" "" -v "$1" --promotion
        expect "$1" "$("$HA_SBIN_DIR/crm_attribute" "" "" -G -q --promotion)"
    fi
}

report() {
    crm_attribute -N "$me" -v "4:$1:master1:master:worker:master" -n hana_ha1_roles -l reboot
    expect "4:$1:master1:master:worker:master" "$(node_value "$me" hana_ha1_roles reboot "")"
    if [ -z "$(node_value "$me" hana_ha1_site forever "")" ]; then
        crm_attribute -N "$me" -v "site-$me" -n hana_ha1_site -l forever || fail "no site"
    fi
    expect off "$(node_value "$me" maintenance forever off)"
    is_classic || attrd_updater -R || fail "no refresh"
    if [ "$1" = P ]; then set_score 150; return; fi
    case $(crm_attribute -G -n "hana_ha1_site_srHook_site-$me" -t crm_config -q -d SFAIL) in
        SOK) set_score 100 ;;
        *) set_score -INFINITY ;;
    esac
}

# A second primary is refused while the first one's node is a member.
take_over() {
    crm_node --list | grep -q "$other member" && fail "$other is still a member"
    is_classic && return
    local nodes; nodes=$(crm_mon -1 --include none,nodes --node "$other")
    [[ $nodes = *OFFLINE:*$other* ]] || fail "$other is not offline: $nodes"
    expect "" "$(crm_attribute -N "$other" -Gq --promotion 2>/dev/null)"
}

check_as_secondary() {
    is_classic && return
    crm_node --list | grep -q "$other member" || return 0
    local nodes; nodes=$(crm_mon -1 --include none,nodes --node "$other")
    echo "$nodes" >/run/hana.peer
    crm_resource -W -r "$OCF_RESOURCE_INSTANCE" >/run/hana.places
    crm_attribute -N "$other" -Gq --promotion >/run/hana.peer-score
}

if [ "$1" = meta-data ]; then
    echo '<resource-agent name="hana" version="1"><version>1.1</version><parameters>
<parameter name="generation"><content type="string"/></parameter></parameters><actions>
<action name="start" timeout="180s"/><action name="stop" timeout="180s"/>
<action name="promote" timeout="180s"/><action name="demote" timeout="180s"/>
<action name="monitor" timeout="180s" interval="10s"/></actions></resource-agent>'
    exit 0
fi
me=$(crm_node -n)
other=$(peer)
mode=S; [ "$me" = n1 ] && mode=P
case $1 in
    start) [ -n "$other" ] || fail "no other node"; echo Unpromoted >$state; report $mode ;;
    stop) rm -f $state ;;
    promote) [ $mode = P ] || take_over; echo Promoted >$state ;;
    demote) echo Unpromoted >$state ;;
    monitor)
        [ -e $state ] || exit 7
        if [ "$(cat $state)" = Promoted ]; then report P; exit 8; fi
        report $mode; check_as_secondary ;;
    validate-all) ;;
    *) exit 3 ;;
esac
exit 0
