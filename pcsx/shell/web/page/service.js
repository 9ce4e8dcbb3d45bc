// The line below a service's row: its addresses, ports, data and schedule.
//
// `ServiceDetails` in `pcsx/common/status_model.py` describes the fields.

import {clock, el} from "./dom.js";

const RESULTS = {running: "in progress", interrupted: "cut short"};

export function drawService(service) {
  return el("small", {class: "service", role: "gridcell"},
    drawSetting("address", service.addresses),
    drawSetting("port", service.ports.map((port) => port.replace(/\/tcp$/, ""))),
    drawSetting("data", service.data),
    service.jobs.flatMap(drawJob));
}

function drawJob(job) {
  const last = job.last_run;
  return [
    drawSetting("schedule", [`${job.schedule} (${job.timezone})`]),
    drawSetting("last run", last ? [`${clock(last.started_s * 1000)}, ${RESULTS[last.result] ?? last.result}`] : []),
    drawSetting("next run", job.next_s ? [clock(job.next_s * 1000)] : []),
  ];
}

// `bdi` keeps right-to-left text in a path from reordering the rest of the line.
function drawSetting(label, values) {
  return values.length ? el("span", {}, `${label} `, el("bdi", {}, values.join(", "))) : null;
}
