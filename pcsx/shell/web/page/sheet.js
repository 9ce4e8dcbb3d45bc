// The dialog (*sheet*) with the details of a service, a node or the cluster, and the actions for it.
// It follows the live state for as long as it is open.
//
// *plan* previews an action. `overview.reserve` is the failover readiness.

import {$, command, el} from "./dom.js";
import {phaseSigns} from "./grid.js";
import {ask} from "./net.js";
import {drawRuns} from "./service.js";
import {drawDefinition, drawWhy} from "./why.js";

const LABELS = {
  start: ["Start"], stop: ["Stop"], restart: ["Restart"],
  cleanup: ["Clear failures", "Clear its failures and try again"],
  "run-job": ["Run now"], "clear-job": ["Dismiss failed runs"],
  standby: ["Move all services away"], unstandby: ["Let this node run services again"],
  "confirm-off": ["Confirm that it is off", "Confirm manually instead of fencing the node"],
};

let pendingRequests = null;  // aborts the requests of the open sheet
let subject = null;          // {select, draw, drawn}: how the open sheet follows the state

const sheet = () => $("sheet");

function show(title, ...content) {
  const element = sheet();
  const {scrollTop} = element;
  const focused = element.contains(document.activeElement) ? document.activeElement.textContent : null;
  element.replaceChildren(
    el("header", {}, el("h2", {id: "sheet-title"}, title),
      el("button", {type: "button", class: "close", "aria-label": "Close", onclick: () => element.close()}, "✕")),
    ...content.filter(Boolean));
  if (!element.open) return element.showModal();

  // The focus must never pass to a button with another meaning, which Enter would then press.
  const buttons = [...element.querySelectorAll("button")];
  (buttons.find((button) => button.textContent === focused) ?? buttons[0]).focus({preventScroll: true});
  element.scrollTop = scrollTop;
}

// Open a sheet that *draw* renders again whenever the facts that *select* returns have changed.
function follow(overview, options, select, draw) {
  subject = {select, draw, drawn: null};
  redraw(overview, options);
}

function redraw(overview, options) {
  const facts = JSON.stringify([subject.select(overview), options.readOnly, options.lastChange]);
  if (facts === subject.drawn) return;
  subject.drawn = facts;
  subject.draw(overview, options);
}

// Bring the open sheet up to date.
export function updateSheet(overview, options) {
  if (subject && sheet().open) redraw(overview, options);
}

function showFixed(title, ...content) {
  subject = null;
  show(title, ...content);
}

const actionButtons = (plan) => (label, action, title) => el("button", {type: "button", title, onclick: () => { sheet().close(); plan(action); }}, label);

const offeredButtons = (button, names, target) => names.filter((name) => name in LABELS)
  .map((name) => button(LABELS[name][0], {do: name, ...target}, LABELS[name][1]));

const maintenanceButton = (button, isOn, target) => isOn
  ? button("End maintenance", {do: "unmaintenance", ...target})
  : button("Begin maintenance", {do: "maintenance", ...target}, "Services keep running, but are not monitored or recovered");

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

const nodeStates = (overview) => overview.nodes.map((node) => [node.name, node.phase]);

const problemsOf = (overview, key, names) => overview.problems.filter((problem) => problem[key]?.some((name) => names.includes(name)));

const problemsOfRow = (overview, row) => row ? problemsOf(overview, "resources", [row.id, ...row.parts]) : [];

const drawProblem = (problem) => el("p", {class: problem.severity}, problem.text);

// Show why the service *id* runs on *node* or not, or without a node, why it runs where it does.
export function showService(overview, id, node, options) {
  const select = (state) => [state.rows[id], nodeStates(state), problemsOfRow(state, state.rows[id])];
  follow(overview, options, select, (state, current) => {
    if (state.rows[id]) drawService(state, state.rows[id], node, current);
    else show(id, el("p", {}, "This service does not exist."));
  });
}

function drawService(overview, row, node, {plan, readOnly, isPast}) {
  const query = newRequester(), button = actionButtons(plan), resource = row.id.replace(/:\d+$/, "");
  const isActiveOn = (name) => row.kind === "promotable" ? row.on[name]?.some(([, mark]) => mark === "promoted") : row.on[name];
  const targets = row.actions.includes("move") ? overview.nodes.filter((candidate) => !isActiveOn(candidate.name) && candidate.level === "good") : [];
  const actions = el("p", {}, offeredButtons(button, row.actions, {resource: row.id}));

  const answer = lazyElement("answer", async () => {
    const [overall, onNode] = await Promise.all([query("why", {resource}), node ? query("why", {resource, node}) : null]);
    return [...drawWhy(overall, onNode ?? overall, node), command((onNode ?? overall).command)];
  });
  const runs = (row.service?.jobs ?? []).map((job) => lazyElement("job-runs", async () => {
    const history = await query("runs", {resource: job.resource});
    if (!history.ok) throw history.error;
    return [el("h3", {}, "Runs"), ...drawRuns(job, history.data.runs)];
  }));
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
    ...problemsOfRow(overview, row).map(drawProblem),
    ...(row.health ?? []).map(([part, on, text, severity]) => el("p", {class: `health ${severity}`}, el("b", {}, `${part} on ${on}: `), text)),
    ...runs,
    answer,
    readOnly ? null : el("section", {class: "actions"},
      targets.length ? el("p", {}, row.kind === "promotable" ? "Promote on " : "Move to ",
        ...targets.map((target) => button(target.name, {do: "move", resource: row.id, node: target.name}))) : null,
      actions, el("p", {class: "dim"}, "You can preview each action before it runs.")),
    definition,
    el("h3", {}, "Link to this service"), command(new URL(search, location.href).href));
}

export function showNode(overview, name, options) {
  const find = (state) => state.nodes.find((node) => node.name === name);
  const select = (state) => [find(state), servicesOn(state, name), lossOf(state, name), problemsOf(state, "nodes", [name])];
  follow(overview, options, select, (state, current) => {
    if (find(state)) drawNode(state, find(state), current);
    else show(name, el("p", {}, "This node does not exist."));
  });
}

const servicesOn = (overview, name) => overview.order.filter((id) => overview.rows[id].on[name] && !overview.rows[id].power);

const lossOf = (overview, name) => overview.reserve.nodes?.find((entry) => entry.name === name);

function drawNode(overview, node, {plan, readOnly}) {
  const query = newRequester(), button = actionButtons(plan), target = {node: node.name};
  const services = servicesOn(overview, node.name), loss = lossOf(overview, node.name);
  const isOffline = ["lost", "fencing", "off"].includes(node.phase);

  // An earlier fencing explains neither a node that is back, nor one that has left cleanly.
  const fencing = isOffline && !node.planned ? lazyElement("answer", async () => {
    const answer = await query("why", target);
    return [...drawWhy(answer, answer), command(answer.command)];
  }) : null;

  show(`${node.name} is ${node.phase === "standby" || node.phase === "maintenance" ? "in " : ""}${node.text}`,
    ...problemsOf(overview, "nodes", [node.name]).map(drawProblem),
    fencing,
    el("p", {}, services.length ? `${isOffline ? "Last known services" : "Services on this node"}: ${services.join(", ")}.` : isOffline ? "" : "No services are running on this node."),
    loss ? drawSurvival(loss) : null,
    readOnly ? null : el("section", {class: "actions"}, el("p", {},
      offeredButtons(button, node.actions, target), maintenanceButton(button, node.maintenance, target))));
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
export function showCluster(overview, options) {
  follow(overview, options, (state) => [state.cluster, state.reserve], drawCluster);
}

function drawCluster(overview, {plan, readOnly}) {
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
  showFixed("Keys", el("dl", {class: "keys"}, ...keys.flatMap(([key, text]) => [el("dt", {}, el("kbd", {}, key)), el("dd", {}, text)])),
    el("p", {class: "dim"}, "Drag a service to another node to preview a move."));
}

export function showLogin(text) {
  showFixed(text, el("p", {}, "A link works only once, and only for a few minutes. To get a new one, press Enter in the terminal that is running pcsx web, or start it again:"), command("pcsx web"));
}
