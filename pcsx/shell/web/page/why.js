// Draws the output of `pcsx why` and the definition of a service, for the details dialog.

import {command, el} from "./dom.js";

const VERDICTS = {here: ["●", "good", "is running here"], next: ["▷", "good", "will start here"], no: ["✗", "idle", "cannot run here"]};

// *overall* is the result for all nodes; *onNode* is that for *node*, and has the advice for it.
export function drawWhy(overall, onNode, node) {
  if (!onNode.ok) return [el("p", {class: "critical"}, onNode.error.message), el("p", {}, onNode.error.hint ?? "")];
  if (!overall.data?.explanations) return (onNode.text ?? "").split("\n").filter((line) => line.trim()).map((line) => el("p", {}, line.trim()));
  const {explanations, waits, depends_on: dependencies, note, last_output: output = []} = overall.data;
  const first = explanations.find((explanation) => !explanation.nodes.some((on) => on.verdict === "here")) ?? explanations[0];
  const {advice, outcomes, deep_checks: [deepCheck, ...commands]} = onNode.data;
  return [
    note ? el("p", {class: "critical"}, note) : "",
    ...Object.values(waits).map((text) => el("p", {class: "critical"}, text)),
    ...explanations.map((explanation) => drawExplanation(explanation, node, explanation === first)),
    ...output.map((line) => el("p", {}, el("code", {}, line))),
    dependencies.length ? el("h3", {}, "It depends on") : "",
    ...dependencies.map((explanation) => drawExplanation(explanation, node, false)),
    deepCheck ? el("div", {class: "advice"}, deepCheck, ...commands.map((line) => command(line.trim()))) : "",
    ...advice.map((step, number) => el("div", {class: "advice"}, `${step.aim}:`, step.command ? command(step.command) : null,
      outcomes[number] ? el("small", {}, `Would it run then? ${outcomes[number]}`) : null)),
  ];
}

function drawExplanation({head, texts, codes, score: bestScore, nodes}, node, open) {
  return el("details", {class: "explanation", open}, el("summary", {}, head),
    ...texts.filter((_, number) => codes[number] !== "score").map((text) => el("p", {}, text)),
    el("table", {}, el("tbody", {}, ...nodes.map((on) => {
      const [sign, level, words] = VERDICTS[on.verdict] ?? ["○", "idle", "could run here"];
      const score = on.verdict === "no" ? null : on.verdict in VERDICTS ? bestScore : on.verdict;
      return el("tr", {"aria-current": on.node === node}, el("th", {scope: "row"}, on.node),
        el("td", {}, el("span", {class: `sign ${level}`, "aria-hidden": true}, sign), ` ${words} `,
          score ? el("small", {title: "The node with the highest score is preferred"}, `score ${score}`) : null,
          ...on.texts.map((text) => el("p", {class: "dim"}, text))));
    }))));
}

export function drawDefinition({parts, constraints}) {
  const list = (title, pairs) => pairs.length ? el("dl", {class: "pairs", "aria-label": title}, ...pairs.flatMap(([name, value, remark]) =>
    [el("dt", {}, name), el("dd", {}, el("code", {}, value), remark ? el("small", {}, ` ${remark}`) : null)])) : null;
  const drawPart = (part) => el("div", {class: "defined"},
    el("p", {}, el("b", {}, part.id), " ", el("code", {class: "dim"}, part.agent || part.kind)),
    part.description ? el("p", {}, part.description) : null,
    list("Parameters", part.parameters),
    part.meta.length + part.operations.length ? el("details", {}, el("summary", {}, "Options and operations"), list("Options", part.meta), list("Operations", part.operations)) : null);
  const drawLine = (line) => el("p", {class: `depth${Math.min((line.length - line.trimStart().length) / 2 - 1, 2) | 0}`}, line.trim());
  return [
    el("h3", {}, "Agents and parameters"), ...parts.map(drawPart),
    el("h3", {}, "Constraints"),
    constraints.length ? el("dl", {class: "pairs"}, ...constraints.flatMap(({kind, lines}) => [el("dt", {}, kind), el("dd", {}, ...lines.map(drawLine))])) : el("p", {class: "dim"}, "None."),
  ];
}
