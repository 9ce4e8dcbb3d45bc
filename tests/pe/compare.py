"""Comparable forms of a scheduler's transition graph, summary and scores.

A transition is its real actions and the order between them, also through pseudo actions. Ids,
redundant edges and the instance numbers of anonymous clones do not count. A summary is compared
without white space, and scores in any order.
"""

import re
import xml.etree.ElementTree as ET
from collections import Counter

REAL_ACTIONS = ("rsc_op", "crm_event")
ASSIGNMENT = re.compile(r"^(\w+): (\S+) allocation score on (\S+): (\S+)$")
ASSIGNMENT_KIND = re.compile(r"native|primitive|group|clone|bundle")


class Transition:
    """One transition graph: a Counter of action labels, and all (earlier, later) pairs."""

    def __init__(self, xml_text, strict=False):
        """Read the graph in *xml_text*; *strict* adds pseudo actions, routing, instances."""
        action_of = {}
        inputs_of = {}
        for synapse in ET.fromstring(xml_text).iter("synapse"):
            inputs = [action.get("id") for action in synapse.iterfind("inputs/trigger/*")]
            for action in synapse.iterfind("action_set/*"):
                action_of[action.get("id")] = action
                inputs_of[action.get("id")] = inputs
        graded = {
            key: self.label(action, strict)
            for key, action in action_of.items()
            if strict or action.tag in REAL_ACTIONS
        }
        self.actions = Counter(graded.values())
        self.order = {
            (graded[before], graded[after])
            for before, after in self.close(inputs_of)
            if before in graded and after in graded and graded[before] != graded[after]
        }

    @staticmethod
    def label(action, strict):
        """Name an action by its type, its key (resource, task, interval) and its node.

        Unless *strict*, the instance number of an anonymous clone is left out.
        """
        key = action.get("operation_key", "")
        resource = action.find("primitive")
        instance = resource.get("long-id") if resource is not None else None
        if instance and not strict and key.startswith(instance + "_"):
            key = resource.get("id") + key[len(instance) :]
        where = f" on {action.get('on_node')}" if action.get("on_node") else ""
        route = f" via {action.get('router_node')}" if strict and action.get("router_node") else ""
        return f"{action.tag} {action.get('operation')} {key}{where}{route}"

    @staticmethod
    def close(inputs_of):
        """Return the pairs (earlier id, later id) that the direct inputs imply together."""
        bit = {key: 1 << position for position, key in enumerate(inputs_of)}
        before = dict.fromkeys(inputs_of, 0)
        changed = True
        while changed:
            changed = False
            for key, inputs in inputs_of.items():
                mask = before[key]
                for earlier in inputs:
                    mask |= bit.get(earlier, 0) | before.get(earlier, 0)
                changed |= mask != before[key]
                before[key] = mask
        return [
            (earlier, key)
            for key, mask in before.items()
            for earlier, flag in bit.items()
            if mask & flag
        ]

    def __eq__(self, other):
        return self.actions == other.actions and self.order == other.order

    def lines(self):
        """Return the content as sorted text lines; implied orderings are left out."""
        later = {}
        for before, after in self.order:
            later.setdefault(before, set()).add(after)
        needed = [
            f"order: {before}  ->  {after}"
            for before, afters in later.items()
            for after in afters
            if not any(after in later.get(middle, ()) for middle in afters - {after})
        ]
        return sorted(f"action: {label}" for label in self.actions.elements()) + sorted(needed)


def normal_summary(text):
    """Return the lines of *text* without blank lines and with single spaces."""
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def normal_scores(text):
    """Return the score lines of *text*, sorted, with the stage named in one word."""
    lines = []
    for line in normal_summary(text):
        match = ASSIGNMENT.match(line)
        if match:
            kind = ASSIGNMENT_KIND.search(match[1])
            kind = kind[0].replace("native", "primitive") if kind else match[1]
            line = f"{kind}: {match[2]} allocation score on {match[3]}: {match[4]}"
        lines.append(line)
    return sorted(lines)
