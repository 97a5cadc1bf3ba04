// The sample of the records that pass the selected stage of a stream.

import { count, h } from "./elements.js";
import { Problem, request } from "./node.js";

const RECORDS_LIMIT = 50;

/** The selected stage and its newest records, or null. The node stops sampling when the requests stop. */
let sample = null;

const isSelected = (job, stream, stage) => sample?.id === job.id && sample.stream === stream && sample.stage === stage;

function select(job, stream, stage, page, grep = "") {
  sample = stage === null ? null : { id: job.id, stream, stage, grep, records: [], skipped: 0, isPaused: false };
  followSample(job, page);
  page.render();
}

/** Renders the button that selects a stage, or deselects it. */
export function stageButton(job, stream, stage, label, page) {
  const isPressed = isSelected(job, stream, stage);
  return h("button", {
    class: "stage", title: `Show the records of ${stage}`, "aria-pressed": String(isPressed),
    onclick: () => select(job, stream, isPressed ? null : stage, page),
  }, label);
}

/** Fetches the next records, unless a request is in progress. */
export async function followSample(job, page) {
  const shown = sample;
  if (shown?.id !== job.id || shown.isLoading || shown.isPaused) return;
  const parameters = { stage: `${shown.stream}/${shown.stage}`, grep: shown.grep, watcher: shown.watcher };
  const query = Object.entries(parameters).filter(([, value]) => value).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  shown.isLoading = true;
  try {
    const reply = await request("GET", `/v1/jobs/${job.id}/records?${query.join("&")}`);
    if (!shown.isPaused) shown.records = [...shown.records, ...reply.records.map(({ json }) => json)].slice(-RECORDS_LIMIT);
    shown.firstRestarts ??= reply.restarts;
    shown.hasRestarted = reply.restarts > shown.firstRestarts;
    Object.assign(shown, { watcher: reply.watcher, skipped: shown.skipped + reply.skipped, problem: null });
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    shown.problem = error.message;
  } finally {
    shown.isLoading = false;
  }
  page.render();
}

/** Renders the sample if it belongs to the given stream, and otherwise a hint. */
export function samplePanel(job, stream, page) {
  if (!isSelected(job, stream, sample?.stage)) return h("p", { key: "hint", class: "hint" }, "Select a stage to see its records.");
  const { stage, records, skipped, problem, isPaused, grep } = sample;
  const pause = () => {
    sample.isPaused = !isPaused;
    page.render();
  };
  return h("div", { key: `sample ${stage}`, class: "sample" },
    h("div", { class: "title" },
      h("h3", {}, `Records of ${stage}`),
      h("div", { class: "buttons" },
        h("input", {
          type: "search", value: grep, placeholder: "Containing…", "aria-label": "Text that the records contain",
          onchange: (event) => select(job, stream, stage, page, event.target.value),
        }),
        h("button", { onclick: pause }, isPaused ? "Resume" : "Pause"),
        h("button", { onclick: () => select(job, stream, null, page) }, "Close"))),
    problem ? h("p", { key: "problem", class: "problem" }, problem) : null,
    sample.hasRestarted ? h("p", { key: "restart", class: "hint" }, "The job has restarted, so records may be left out or repeated.") : null,
    records.length
      ? h("pre", { key: "records", class: "lines", tabindex: 0 }, records.toReversed().join("\n"))
      : h("p", { key: "wait" }, "Waiting for the next record…"),
    h("p", { key: "note", class: "hint" }, `The newest records come first${skipped ? `; the sample has left out ${count(skipped)}` : ""}.`));
}
