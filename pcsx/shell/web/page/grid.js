// The table of services by node. Only rows that changed are redrawn.
//
// A row is a top-level resource, and its *parts* are the primitives in it. `pcsx/shell/web/overview.py`
// describes the fields of rows and nodes.

import {$, el} from "./dom.js";
import {drawService} from "./service.js";

const SIGNS = {
  runs: ["●", ""], promoted: ["◆", "promoted"], starting: ["▷", "starting"], stopping: ["◁", "stopping"],
  failed: ["✗", "failed"], blocked: ["■", "blocked"], unknown: ["?", "unknown"],
};
const CHANGES = {
  demotes: "will be demoted", promotes: "will be promoted", restarts: "will restart",
  comes: "will start", leaves: "will stop",
};
const NAMES_MAX = 8;
const rows = new Map();       // id -> {row, element, plan}
let names = "";               // the nodes that the columns are for
let focusedCell = [0, 0];

export const phaseSigns = {good: "●", warning: "!", critical: "✗", idle: "○"};

// Draw *overview*; *effect* has the rows `after` a planned change and its `plan`, or is null.
export function drawGrid(overview, effect) {
  const after = effect?.after;
  const restarted = new Set((effect?.plan ?? []).filter((step) => step.do === "restart").map((step) => step.resource.split(":")[0]));
  const grid = $("grid");
  const columns = overview.nodes.map((node) => node.name);
  if (names !== columns.join("\n")) {
    names = columns.join("\n");
    rows.clear();
    grid.replaceChildren(el("div", {class: "row head", role: "row"}));
    grid.style.setProperty("--nodes", columns.length);
  }
  drawHead(grid.firstChild, overview);
  hatchOfflineNodes(overview.nodes);
  const wanted = new Set(overview.order);
  for (const [id, known] of rows) {
    if (!wanted.has(id)) { known.element.remove(); rows.delete(id); }
  }
  const matches = filter();
  let last = grid.firstChild;
  for (const id of overview.order) {
    const row = overview.rows[id];
    const plan = after ? after[id] ?? null : undefined;
    let known = rows.get(id);
    if (!known || known.row !== row || known.plan !== plan) {
      const element = drawRow(row, plan, overview.nodes, restarted);
      element.hidden = !matches(row);
      hatch(element);
      if (known) replace(known.element, element);
      known = {row, plan, element};
      rows.set(id, known);
    }
    if (last.nextSibling !== known.element) place(known.element, last);
    last = known.element;
  }
  count();
}

// Replace a row by its new state; a cell with the keyboard focus keeps it.
function replace(older, newer) {
  const column = [...older.children].indexOf(document.activeElement);
  older.replaceWith(newer);
  newer.children[column]?.focus({preventScroll: true});
}

// Move a row to just after *last*, keeping its keyboard focus.
function place(element, last) {
  const active = document.activeElement;
  last.after(element);
  if (element.contains(active)) active.focus({preventScroll: true});
}

// Hatch the columns of nodes that are offline; unchanged rows are not redrawn.
let hatched = "";

function hatchOfflineNodes(nodes) {
  const levels = nodes.map((node) => Number(node.level !== "good")).join("");
  if (levels === hatched) return;
  hatched = levels;
  for (const {element} of rows.values()) hatch(element);
}

function hatch(element) {
  for (let column = 0; column < hatched.length; column++) {
    element.children[column + 1].classList.toggle("away", hatched[column] === "1");
  }
}

function drawHead(head, {nodes, reserve, rows: services}) {
  // Readiness counts a service that is already down against every node.
  const changesNothing = ({down = []}) => down.length > 0 && down.every((id) => services[id]?.level === "critical");
  const irreplaceable = (reserve.nodes ?? []).filter((node) => node.survives === false && !changesNothing(node)).map((node) => node.name);
  const drawn = JSON.stringify([irreplaceable, nodes.map((node) => [node.name, node.text, node.level, node.leads])]);
  if (head.dataset.drawn === drawn) return;
  head.dataset.drawn = drawn;
  head.replaceChildren(
    el("div", {class: "cell name", role: "columnheader"}, "Service"),
    ...nodes.map((node) => el("button", {
      type: "button", class: `cell node ${node.level}`, role: "columnheader", dataset: {node: node.name},
      title: `Details and actions for ${node.name}`,
    },
    el("b", {}, node.name),
    node.leads ? el("small", {}, "DC") : null,
    irreplaceable.includes(node.name) ? el("small", {class: "warning"}, "! must not fail") : null,
    ["online", "heard"].includes(node.phase) ? null : el("small", {class: "phase"}, `${phaseSigns[node.level]} ${node.text}`))),
  );
}

function drawRow(row, plan, nodes, restarted) {
  const name = el("button", {type: "button", class: "cell name", role: "rowheader", tabindex: -1, dataset: {row: row.id}},
    el("span", {class: `sign ${row.level}`, "aria-hidden": true}, phaseSigns[row.level]),
    el("span", {class: "id"}, row.id),
    row.power ? el("small", {}, "fence device") : null);
  const cells = nodes.map((node) => {
    const parts = row.on[node.name] ?? [];
    const planned = plan === undefined ? parts : plan?.on[node.name] ?? [];
    return el("button", {
      type: "button", role: "gridcell", tabindex: -1,
      class: `cell${parts.length ? " full" : ""}`,
      dataset: {row: row.id, node: node.name},
      "aria-label": `${row.id} on ${node.name}: ${parts.map(([part, status]) => `${part} ${status}`).join(", ") || "is not running"}`,
    }, ...drawParts(row, parts, planned, restarted),
    ...(row.health ?? []).filter(([, on]) => on === node.name).map(([part, , text, severity]) =>
      el("small", {class: `health ${severity}`}, `${severity ? "! " : ""}${row.parts.length > 1 ? `${part}: ` : ""}${text}`)));
  });
  const note = row.note ? el("small", {class: `note ${row.level}`, role: "gridcell"}, row.note) : null;
  return el("div", {class: `row ${row.level}${row.power ? " power" : ""}`, role: "row", dataset: {id: row.id}}, name, ...cells,
    row.service ? drawService(row.service, row.copies) : null, note);
}

// Draw the parts that run in a cell, or would start or stop there, grouped by state.
function drawParts(row, parts, planned, restarted) {
  const current = new Map(parts), future = new Map(planned);
  const changeOf = (part, status) => {
    if (!future.has(part)) return "leaves";
    if ((status === "promoted") !== (future.get(part) === "promoted")) return status === "promoted" ? "demotes" : "promotes";
    return restarted.has(part.split(":")[0]) ? "restarts" : "";
  };
  const states = new Map();
  const add = (part, status, change) => {
    const state = `${status} ${change}`;
    if (!states.has(state)) states.set(state, []);
    states.get(state).push(part);
  };
  for (const [part, status] of parts) add(part, status, changeOf(part, status));
  for (const [part, status] of planned) if (!current.has(part)) add(part, status === "promoted" ? status : "runs", "comes");
  return [...states].map(([state, names]) => drawState(row, state, names));
}

function drawState(row, state, names) {
  const [status, change] = state.split(" ");
  const [sign, word] = SIGNS[status];
  // The line below the row says what a recipe's parts are, better than "ip server" does.
  const isWhole = row.service && row.kind === "group" && names.length === row.parts.length
    && names.every((name) => name.startsWith(`${row.id}-`));
  const wholeLabel = status === "runs" && !change ? [row.service?.jobs.length ? "scheduled" : "running"] : [];
  const labels = isWhole ? wholeLabel : names.map((name) => shortName(row, name)).filter(Boolean);
  const more = labels.length > NAMES_MAX ? ` +${labels.length - NAMES_MAX + 1}` : "";
  const label = (more ? labels.slice(0, NAMES_MAX - 1) : labels).join(" ") + more;
  const note = change === "comes" && word ? "will start and be promoted" : CHANGES[change] ?? word;
  return el("span", {class: `part ${state}`, title: names.join(" ")},
    el("i", {"aria-hidden": true}, change === "comes" ? "+" : sign), label ? el("span", {}, label) : null,
    note ? el("small", {}, note) : null);
}

// In the row "shop", the part "shop-db" is shown as "db"; the row's own resource needs no name.
function shortName(row, part) {
  const baseName = row.id.replace(/-(clone|master)$/, "");
  if (part === baseName && row.kind !== "group") return "";
  return part.length > baseName.length + 1 && /^[-_.]$/.test(part[baseName.length]) && part.startsWith(baseName) ? part.slice(baseName.length + 1) : part;
}

// Return a predicate for the rows to show. Each word matches part of a name or address, a whole port,
// or a whole node name.
function filter() {
  const words = $("filter").value.toLowerCase().split(/\s+/).filter(Boolean), onlyProblems = $("wrong").checked;
  const matches = (row, word) => {
    const {addresses = [], ports = []} = row.service ?? {};
    return [row.id, ...row.parts, ...addresses].some((name) => name.toLowerCase().includes(word))
      || [...Object.keys(row.on), ...ports, ...ports.map((port) => port.split("/")[0])].some((name) => name.toLowerCase() === word);
  };
  return (row) => words.every((word) => matches(row, word)) && (!onlyProblems || row.level === "critical" || row.level === "warning");
}

export function filterRows() {
  const matches = filter();
  for (const {row, element} of rows.values()) element.hidden = !matches(row);
  count();
}

function count() {
  let shown = 0;
  for (const {element} of rows.values()) shown += !element.hidden;
  const text = `${shown === rows.size ? "" : `${shown} of `}${rows.size} service${rows.size === 1 ? "" : "s"}`;
  if ($("count").textContent !== text) $("count").textContent = text;
}

// --- keyboard: arrows move between cells, as in a table

export function focusCell(down, right) {
  const lines = [...$("grid").children].filter((line) => !line.hidden);
  if (!lines.length) return;
  const at = document.activeElement?.closest?.("#grid .cell");
  if (at) {
    const line = at.parentElement;
    focusedCell = [lines.indexOf(line), [...line.children].indexOf(at)];
  }
  const line = lines[Math.min(Math.max(focusedCell[0] + down, 0), lines.length - 1)];
  const cell = line.children[Math.min(Math.max(focusedCell[1] + right, 0), line.querySelectorAll(".cell").length - 1)];
  focusedCell = [lines.indexOf(line), [...line.children].indexOf(cell)];
  cell.focus();
  cell.scrollIntoView({block: "nearest", inline: "nearest"});
}

// --- drag the services of a cell to another node

export function onDrag(moved) {
  const grid = $("grid");
  let from = null, ghost = null, start = null;
  const end = () => {
    ghost?.remove();
    grid.querySelectorAll(".target").forEach((cell) => cell.classList.remove("target"));
    from = ghost = null;
  };
  grid.addEventListener("pointerdown", (event) => {
    const cell = event.target.closest(".cell.full");
    if (cell && event.button === 0 && event.pointerType !== "touch") { from = cell; start = event; }
  });
  addEventListener("pointermove", (event) => {
    if (!from) return;
    if (!ghost) {
      if (Math.hypot(event.clientX - start.clientX, event.clientY - start.clientY) < 6) return;
      ghost = from.cloneNode(true);
      ghost.className = "cell ghost";
      document.body.append(ghost);
    }
    ghost.style.transform = `translate(${event.clientX + 8}px, ${event.clientY + 8}px)`;
    const over = document.elementFromPoint(event.clientX, event.clientY)?.closest?.("[data-node]");
    grid.querySelectorAll(".target").forEach((cell) => cell.classList.remove("target"));
    if (over && over.dataset.node !== from.dataset.node) {
      grid.querySelector(`[data-row="${CSS.escape(from.dataset.row)}"][data-node="${CSS.escape(over.dataset.node)}"]`)?.classList.add("target");
    }
  });
  addEventListener("pointerup", (event) => {
    if (!from) return;
    const cell = from, wasDragged = ghost !== null;
    const over = document.elementFromPoint(event.clientX, event.clientY)?.closest?.("[data-node]");
    end();
    if (!wasDragged) return;
    // Ignore the click that ends the drag.
    const swallow = (click) => { click.stopPropagation(); click.preventDefault(); };
    addEventListener("click", swallow, {capture: true});
    setTimeout(() => removeEventListener("click", swallow, {capture: true}), 0);
    if (over && over.dataset.node !== cell.dataset.node) moved(cell.dataset.row, over.dataset.node);
  });
  addEventListener("pointercancel", end);
}
