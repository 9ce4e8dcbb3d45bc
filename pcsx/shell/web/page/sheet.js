// The dialog (*sheet*) with the details of a service, a node or the cluster, and the actions for it.
//
// *plan* previews an action. `overview.reserve` is the failover readiness.

import {$, command, el} from "./dom.js";
import {phaseSigns} from "./grid.js";
import {ask} from "./net.js";
import {drawDefinition, drawWhy} from "./why.js";

let pendingRequests = null;  // aborts the requests of the open sheet

const sheet = () => $("sheet");

function show(title, ...content) {
  const element = sheet();
  element.replaceChildren(
    el("header", {}, el("h2", {id: "sheet-title"}, title),
      el("button", {type: "button", class: "close", "aria-label": "Close", onclick: () => element.close()}, "✕")),
    ...content.filter(Boolean));
  if (!element.open) element.showModal();
}

const actionButtons = (plan) => (label, action, title) => el("button", {type: "button", title, onclick: () => { sheet().close(); plan(action); }}, label);

const maintenanceButton = (button, isOn, subject) => isOn
  ? button("End maintenance", {do: "unmaintenance", ...subject})
  : button("Begin maintenance", {do: "maintenance", ...subject}, "Services keep running, but are not monitored or recovered");

// Return an element that gets what the function *load* returns, or the reason why it failed.
function lazyElement(kind, load) {
  const element = el("div", {class: kind, "aria-busy": true}, "Loading …");
  load().then((children) => element.replaceChildren(...children), (error) => {
    element.replaceChildren(el("p", {class: "critical"}, error.message), el("p", {}, error.hint ?? ""));
  }).finally(() => element.removeAttribute("aria-busy"));
  return element;
}

// Abort the requests of the last sheet, and return a function that sends requests for this one.
function newRequester() {
  pendingRequests?.abort();
  const {signal} = pendingRequests = new AbortController();
  return (path, body) => ask(path, body, signal);
}

// Show why *row* runs on *node* or not, or without a node, why it runs where it does.
export function showService(overview, row, node, {plan, readOnly, isPast}) {
  const query = newRequester(), button = actionButtons(plan), resource = row.id.replace(/:\d+$/, "");
  const isActiveOn = (name) => row.kind === "promotable" ? row.on[name]?.some(([, mark]) => mark === "promoted") : row.on[name];
  const targets = overview.nodes.filter((candidate) => !isActiveOn(candidate.name) && candidate.level === "good");
  const actions = el("p", {},
    row.disabled ? button("Start", {do: "start", resource: row.id}) : button("Stop", {do: "stop", resource: row.id}),
    row.disabled ? null : button("Restart", {do: "restart", resource: row.id}),
    button("Clear failures", {do: "cleanup", resource: row.id}, "Clear its failures and try again"));
  const answer = lazyElement("answer", async () => {
    const [overall, onNode] = await Promise.all([query("why", {resource}), node ? query("why", {resource, node}) : null]);
    return [...drawWhy(overall, onNode ?? overall, node), command((onNode ?? overall).command)];
  });
  const definition = lazyElement("definition", async () => {
    const resourceInfo = await query("definition", {resource});
    if (!resourceInfo.ok) throw resourceInfo.error;
    const isOn = resourceInfo.parts[0].meta.some(([name, value]) => name === "maintenance" && /^(true|yes|on|y|1)$/i.test(value));
    actions.append(maintenanceButton(button, isOn, {resource: row.id}));
    return drawDefinition(resourceInfo);
  });
  const search = `?${new URLSearchParams({service: row.id})}`;
  history.replaceState(null, "", search);
  show(node ? `${row.id} on ${node}` : row.id,
    isPast ? el("p", {class: "dim"}, "This shows the current state, not the state at the selected time.") : null,
    ...(row.health ?? []).map(([part, on, text, severity]) => el("p", {class: `health ${severity}`}, el("b", {}, `${part} on ${on}: `), text)),
    answer,
    readOnly ? null : el("section", {class: "actions"},
      row.kind === "clone" || !targets.length ? null : el("p", {}, row.kind === "promotable" ? "Promote on " : "Move to ",
        ...targets.map((target) => button(target.name, {do: "move", resource: row.id, node: target.name}))),
      actions, el("p", {class: "dim"}, "You can preview each action before it runs.")),
    definition,
    el("h3", {}, "Link to this service"), command(new URL(search, location.href).href));
}

export function showMissing(id) {
  show(id, el("p", {}, "This service does not exist."));
}

export function showNode(overview, node, {plan, readOnly}) {
  const query = newRequester(), button = actionButtons(plan), subject = {node: node.name};
  const services = overview.order.filter((id) => overview.rows[id].on[node.name] && !overview.rows[id].power);
  const isOffline = ["lost", "fencing", "off"].includes(node.phase);
  const loss = overview.reserve.nodes?.find((entry) => entry.name === node.name);
  show(`${node.name} is ${node.text}`,
    node.level === "good" ? null : lazyElement("answer", async () => {
      const answer = await query("why", subject);
      return [...drawWhy(answer, answer), command(answer.command)];
    }),
    el("p", {}, services.length ? `${isOffline ? "Last known services" : "Services on this node"}: ${services.join(", ")}.` : isOffline ? "" : "No services are running on this node."),
    loss ? drawSurvival(loss) : null,
    readOnly ? null : el("section", {class: "actions"}, el("p", {},
      node.standby ? button("Let this node run services again", {do: "unstandby", ...subject}) : button("Move all services away", {do: "standby", ...subject}),
      maintenanceButton(button, node.maintenance, subject),
      isOffline && node.kind === "member" ? button("Confirm that it is off", {do: "confirm-off", ...subject}, "Confirm manually instead of fencing the node") : null)));
}

// Draw what would happen if one node failed now.
function drawSurvival({name, survives, why, next, answer}) {
  const isProven = survives && (answer === "tested" || answer === "checked");
  const level = isProven ? "good" : survives === false || answer === "will-fail" ? "warning" : "idle";
  const text = isProven ? `all services fail over (${answer})`
    : survives ? "all services should fail over, but some failovers are unverified"
    : survives === false ? why : why ? `the result is unverified, because ${why}` : "the result is not known yet";
  return el("div", {class: "survival"}, el("span", {class: `sign ${level}`, "aria-hidden": true}, phaseSigns[level]), ` If ${name} fails, ${text}.`, next ? command(next) : null);
}

const answerLevels = {tested: "good", checked: "good", unverified: "idle", "will-fail": "warning"};

// Draw the readiness of each service on each standby, and of the fencing of each node.
function drawReadiness({services = [], fencing = []}) {
  const rows = [
    ...services.flatMap(({service, standbys}) => standbys.map((row) => [service, row])),
    ...fencing.map((row) => ["fencing", row]),
  ];
  const drawRow = ([subject, {node, answer, why, tested_at: testedAt}]) => el("tr", {},
    el("td", {}, subject), el("td", {}, node),
    el("td", {}, el("span", {class: `sign ${answerLevels[answer]}`, "aria-hidden": true}, phaseSigns[answerLevels[answer]]), ` ${answer.replace("-", " ")}`),
    el("td", {class: "dim"}, testedAt ? new Date(testedAt).toLocaleString() : why));
  const head = el("tr", {}, ["Service", "Node", "Readiness", "Details"].map((title) => el("th", {scope: "col"}, title)));
  return rows.length ? el("div", {class: "explanation readiness"}, el("table", {}, head, rows.map(drawRow))) : null;
}

// Show the failover readiness, and the actions for the whole cluster.
export function showCluster(overview, {plan, readOnly}) {
  const {text, nodes = [], services = [], unknown = [], advice = []} = overview.reserve;
  const verdict = {"failover readiness unknown": "unknown", "failover unverified": "unverified"}[text] ?? text;
  show(`Cluster ${overview.cluster.name}`,
    el("h3", {}, text ? `Failover readiness: ${verdict}` : "Failover readiness"), ...nodes.map(drawSurvival),
    ...advice.map((step) => el("div", {}, step.text, command(step.next))),
    drawReadiness(overview.reserve),
    ...(services.length ? [] : unknown).map((sentence) => el("p", {class: "dim"}, `Unknown: ${sentence}.`)),
    readOnly ? null : el("section", {class: "actions"}, el("p", {}, maintenanceButton(actionButtons(plan), overview.cluster.maintenance, {}))));
}

export function showKeys() {
  const keys = [
    ["arrows", "move between cells"], ["Enter", "explain this cell, and show actions"],
    ["/", "filter services"], ["x", "show only problems"], ["[  ]", "previous or next event"],
    ["Esc", "close, cancel the plan, or return to the present"], ["?", "this help"],
  ];
  show("Keys", el("dl", {class: "keys"}, ...keys.flatMap(([key, text]) => [el("dt", {}, el("kbd", {}, key)), el("dd", {}, text)])),
    el("p", {class: "dim"}, "Drag a service to another node to preview a move."));
}

export function showLogin(text) {
  show(text, el("p", {}, "A link works only once, and only for a few minutes. To get a new one, press Enter in the terminal that is running pcsx web, or start it again:"), command("pcsx web"));
}
