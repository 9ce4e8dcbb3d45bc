// Past events: a chart of the latest failure, with one lane per node, and the timeline.
//
// `pcsx/shell/web/incidents.py` and `timeline.py` produce the data. *look* shows the cluster at a past time.

import {$, clock, el, span} from "./dom.js";

const CHART_CHARACTERS = 50;  // how many characters fit into the width of the chart
const ITEMS_MAX = 25;  // how many timeline items are listed at first
const PHASES = {
  silent: "no heartbeat", lost: "lost", fencing: "fencing", off: "off", expired: "lease expired",
};

const serviceLabel = (services) => services.length > 2 ? `${services.length} services` : services.map((service) => service.service).join(" ");

let drawn = null;
let open = true;

// Draw the latest failure or, if the past is shown, the last one before the time *past*.
export function drawFailures(incidents, at, past, look) {
  const shown = past ? incidents.find((entry) => entry.began <= past) ?? incidents.at(-1) : incidents[0];
  const text = JSON.stringify(shown);
  // The chart of an ongoing failure grows, but a button that is being pressed must not be replaced.
  if ((text === drawn && shown?.recovered !== false) || $("failures").matches(":active")) return;
  drawn = text;
  $("failures").replaceChildren(...(shown ? [drawFailure(shown, at, look)] : []));
}

export function drawFailure(incident, at, look) {
  const back = Math.max(...incident.services.map((service) => service.back || (service.down ? at : 0)), incident.began + incident.steps[0][0]);
  const last = incident.services.some((service) => service.back || service.down) ? back : Math.max(back, ...incident.lanes.flatMap((lane) => lane.phases.map(([ms]) => ms)));
  const from = incident.began - Math.max(0.25 * (last - incident.began), 1000);
  const until = Math.max(last + 0.25 * (last - incident.began), from + 3000);
  const x = (ms) => `${(100 * (Math.min(Math.max(ms, from), until) - from)) / (until - from)}%`;
  const bar = (begin, end, kind, text, title) => {
    const room = (CHART_CHARACTERS * (Math.min(end, until) - Math.max(begin, from))) / (until - from);
    const element = el("span", {class: `bar ${kind}`, title: title ?? text}, room > text.length ? text : "");
    element.style.left = x(begin);
    element.style.width = `calc(${x(end)} - ${x(begin)})`;
    return element;
  };
  const lanes = incident.lanes.map((lane) => {
    const bars = lane.phases.flatMap(([ms, phase], number) => {
      const end = lane.phases[number + 1]?.[0] ?? until;
      if (ms >= until || end <= from || !PHASES[phase]) return [];
      return [bar(ms, end, phase, PHASES[phase], `${lane.node}: ${PHASES[phase]}, ${span(Math.min(end, at) - ms)}`)];
    });
    const lost = incident.services.filter((service) => service.from === lane.node);
    const arrived = incident.services.filter((service) => service.to === lane.node);
    const running = arrived.filter((service) => service.back);
    const first = (moments) => Math.min(...moments.filter(Boolean));
    if (arrived.length) bars.push(bar(first(arrived.map((service) => service.started || service.back)), running.length ? first(running.map((service) => service.back)) : until, "starts", ""));
    if (lost.length && incident.had_run) bars.push(bar(from, lost[0].began, "service", serviceLabel(lost)));
    if (running.length) bars.push(bar(first(running.map((service) => service.back)), until, "service", serviceLabel(running)));
    return el("div", {class: "lane"}, el("b", {}, lane.node), el("div", {class: "track"}, ...bars));
  });
  const step = [500, 1000, 2000, 5000, 10000, 30000, 60000, 300000, 3600000].find((candidate) => (until - from) / candidate <= 7) ?? 36000000;
  const marks = [];
  for (let ms = 0; incident.began + ms < until - 0.06 * (until - from); ms += step) {
    const mark = el("span", {class: "mark"}, ms % 1000 ? `${ms / 1000}` : `${ms / 1000} s`);
    mark.style.left = x(incident.began + ms);
    marks.push(mark);
  }
  const isOver = incident.recovered && (incident.ended || incident.services.some((service) => service.back));
  return el("article", {class: `failure ${isOver ? "over" : "open"}`},
    el("h2", {}, el("span", {class: "sign", "aria-hidden": true}, isOver ? "✓" : "✗"), ` ${incident.title} `,
      el("button", {type: "button", class: "link time", title: "Show the cluster at that time", onclick: () => look(incident.began)}, clock(incident.began))),
    el("p", {class: "result"}, incident.text),
    el("p", {class: "cause dim"}, incident.cause),
    el("div", {class: "picture", "aria-hidden": true}, ...lanes, el("div", {class: "lane axis"}, el("b", {}), el("div", {class: "track"}, ...marks))),
    el("details", {open, ontoggle: (event) => { open = event.target.open; }}, el("summary", {}, "Step by step"),
      el("ol", {class: "steps"}, ...incident.steps.map(([ms, text]) =>
        el("li", {}, el("button", {type: "button", class: "link time", onclick: () => look(incident.began + ms)}, `${(ms / 1000).toFixed(1)} s`), " ", text)))));
}

// --- the timeline

const SIGNS = {change: "✎", fencing: "ϟ", failure: "✗", action: "→", node: "○", cluster: "◇", gap: "…"};

let drawnInputs = [];
let showsAll = false;

// Mark the item whose time is shown.
export function markMoment(at) {
  for (const item of $("timeline").children) {
    item.toggleAttribute("aria-current", Number(item.dataset.at) === at);
  }
}

export function drawTimeline(live, options) {
  const {timeline, incidents, lacks} = live, {look, undo, readOnly} = options;
  const wanted = [timeline, incidents, lacks, showsAll];
  if (wanted.every((input, number) => input === drawnInputs[number])) return;
  drawnInputs = wanted;
  $("lacks").replaceChildren(...lacks.map((text) => el("p", {}, text)));
  const items = [
    ...timeline,
    ...incidents.map((entry) => ({at: entry.began, kind: "failure", id: `f${entry.began}`, who: "", text: `${entry.title}. ${entry.text}`, incident: entry})),
  ].sort((a, b) => b.at - a.at);
  const hiddenCount = showsAll ? 0 : Math.max(items.length - ITEMS_MAX, 0);
  $("earlier").replaceChildren(hiddenCount
    ? el("button", {type: "button", class: "link", onclick: () => { showsAll = true; drawTimeline(live, options); }}, `Show ${hiddenCount} earlier`)
    : el("small", {}, "Run pcsx history to see all events."));
  $("timeline").replaceChildren(...items.slice(0, items.length - hiddenCount).map((item) => el("li", {class: item.kind, dataset: {at: item.at}},
    el("button", {type: "button", class: "link time", title: "Show the cluster at that time", onclick: () => look(item.at)}, clock(item.at)),
    el("span", {class: "sign", "aria-hidden": true}, SIGNS[item.kind]),
    el("div", {class: "what"},
      item.kind === "change" ? el("code", {title: item.text}, item.text) : el("span", {}, item.text),
      el("small", {}, item.who,
        item.can_undo && !readOnly ? el("button", {type: "button", class: "link", onclick: () => undo(item.id)}, "undo") : null)))));
}
