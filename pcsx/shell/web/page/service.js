// The line below a service's row: its addresses, ports, data, backup and schedule. Also a job's runs.
//
// `ServiceDetails` in `pcsx/common/status_model.py` describes the fields.

import {clock, el, span} from "./dom.js";

const RESULTS = {running: "in progress", interrupted: "cut short"};

export function drawService(service, copies) {
  return el("small", {class: "service", role: "gridcell"},
    drawSetting("address", service.addresses),
    drawSetting("port", service.ports.map((port) => port.replace(/\/tcp$/, ""))),
    drawSetting("data", service.data),
    drawSetting("copies on", copies ?? []),
    drawSetting("revision", service.revision ? [service.revision] : []),
    service.backup ? drawBackup(service.backup) : null,
    service.jobs.flatMap(drawJob));
}

function drawBackup({completed_s, tested_s}) {
  if (!completed_s) return el("span", {class: "warning"}, "no backup");
  const tested = tested_s ? `last tested ${timeOf(tested_s)}` : "untested";
  return drawSetting("last backup", [timeOf(completed_s), tested]);
}

function drawJob(job) {
  const last = job.last_run;
  return [
    drawSetting("schedule", [`${job.schedule} (${job.timezone})`]),
    drawSetting("last run", last ? [`${timeOf(last.started_s)}, ${resultOf(last)}`] : []),
    drawSetting("next run", job.next_s ? [timeOf(job.next_s)] : []),
  ];
}

// Draw the next run of *job*, and its recorded *runs*, newest first.
export function drawRuns(job, runs) {
  const drawRun = (run) => el("tr", {},
    el("td", {}, timeOf(run.started_s || run.due_s)), el("td", {}, run.node),
    el("td", {class: run.needs_attention ? "warning" : ""}, resultOf(run), run.reason ? ` (${run.reason})` : ""),
    el("td", {class: "dim"}, run.started_s && run.ended_s ? span(1000 * (run.ended_s - run.started_s)) : ""));
  return [
    el("p", {}, job.next_s ? `The next run is at ${timeOf(job.next_s)}.` : "No run is scheduled."),
    el("div", {class: "explanation"}, el("table", {}, [...runs].reverse().map(drawRun))),
  ];
}

const resultOf = (run) => RESULTS[run.result] ?? run.result;

// The schedule is in the job's time zone, so name the browser's.
function timeOf(seconds) {
  const parts = new Intl.DateTimeFormat("en", {timeZoneName: "short"}).formatToParts(seconds * 1000);
  return `${clock(seconds * 1000)} ${parts.find((part) => part.type === "timeZoneName").value}`;
}

// `bdi` keeps right-to-left text in a path from reordering the rest of the line.
function drawSetting(label, values) {
  return values.length ? el("span", {}, `${label} `, el("bdi", {}, values.join(", "))) : null;
}
