// The view of one job: its progress or result and, on demand, its output, program, logs and trace.

import { batchSections, stageGraph } from "./batches.js";
import { ago, badge, bytes, confirm, count, counted, duration, failure as failureText, h } from "./elements.js";
import { nameOf, problemOf, stateBadge, stateOf, submitted } from "./lists.js";
import { diagnosis, subtasks } from "./metrics.js";
import { Problem, request, hasEnded, known } from "./node.js";
import { followSample } from "./sample.js";
import { streamSections } from "./streams.js";
import { edit } from "./submit.js";
import { traceTable } from "./trace.js";

const PANEL_MILLISECONDS = 3_000;
const SAVE_MILLISECONDS = 120_000;

/** The number of a program's last batch jobs whose stages are drawn. */
const STAGED_JOBS_LIMIT = 20;

/** A page of output can be very short, so each load makes several requests, up to these line and request limits. */
const LINES_PER_LOAD = 200;
const PAGES_PER_LOAD = 100;
const LINES_LIMIT = 5_000;

/** The state of the on-demand panels and the actions of the current job. */
let extras = { id: null };

/** Renders a job. `page` provides `render()` and `poll()`. */
export function jobView(id, page) {
  const job = known.job?.id === id ? known.job : null;
  if (extras.id !== id) extras = { id, message: null, isStopping: false, output: {}, program: {}, view: {}, logs: {}, trace: {} };
  if (!job) return h("p", { key: "wait", class: "empty" }, `Loading ${id}…`);
  if (job.missing) return unknown(id);
  return [
    head(job, page),
    h("p", { key: "message", role: "status", class: extras.message?.kind ?? "message" }, extras.message?.text || null),
    health(job),
    job.view && definition(),
    restarts(job),
    streamSections(job, page),
    batchSections(job, page),
    hasEnded(job) ? result(job) : null,
    hasReadableOutput(job) && extra(job, page, "output", "Output", readOutput, outputLines),
    !job.view && extra(job, page, "program", "Program", readProgram, programText),
    extra(job, page, "logs", "Logs", readLogs, logTexts),
    extra(job, page, "trace", "Trace", readTrace, traceTable),
  ];
}

function unknown(id) {
  return h("section", { key: "missing", class: "empty" },
    h("h1", {}, `${id} not found`),
    h("p", {}, "Jobs that ended long ago are removed from the history. ", h("a", { href: "#/jobs" }, "Show all jobs")));
}

/** Refreshes the logs while their panel is open, the sample of a stage, and the size of a view. */
export function followPanels(page) {
  const { logs, view, id } = extras;
  const job = known.job;
  if (!job || job.id !== id) return;
  const isDue = ({ requestedAt = -Infinity }) => performance.now() >= requestedAt + PANEL_MILLISECONDS;
  if (logs.isOpen && !hasEnded(job) && isDue(logs)) load(job, page, "logs", readLogs);
  if (!hasEnded(job)) followSample(job, page);
  if (job.view && isDue(view)) load(job, page, "view", readView);
}

/** Renders the warnings of a running job that has no stream or batch job, in whose section they would appear. */
function health(job) {
  if (hasEnded(job) || !problemOf(job) || job.progress?.streams.length || job.progress?.batches?.length) return null;
  return h("section", { key: "health", class: "panel" }, warnings(job));
}

function warnings(job) {
  const { reason, warnings: all = [{ severity: "problem", text: reason }] } = problemOf(job);
  return diagnosis(all.filter(({ text }) => text !== job.result?.failure).map(({ severity, text }) => ({ weight: severity, text })));
}

// The materialized view of a job.

async function readView(job) {
  const { objects, views } = await request("GET", "/v1/sql/catalog");
  const view = views.find((other) => other.job === job.id);
  if (view) return { ...view, text: objects.find(({ name, kind }) => name === view.name && kind === "materialized view")?.definition };
  // The catalog shows a replacement only after it has caught up.
  return { text: withoutMarkers((await readProgram(job)).source) };
}

/** Removes the comments in which Weir stores a view's settings and the definitions that a script uses. */
const withoutMarkers = (source) => source.replace(/^-- weir:(view|stored) .*\n?/gm, "");

function definition() {
  const { value: view, problem } = extras.view;
  return h("section", { key: "view", class: "panel" },
    h("h2", {}, "Materialized view",
      view?.row_count >= 0 && view.bytes !== null ? h("small", {}, `${counted(view.row_count, "row")}, ${bytes(view.bytes)}`) : null),
    view ? h("pre", { key: "text", class: "lines definition", tabindex: 0 }, view.text) : h("p", { key: "wait" }, problem ?? "Loading…"));
}

// The heading: the job's status and actions.

function head(job, page) {
  const isStopping = !hasEnded(job) && (extras.isStopping || job.isStopping);
  const facts = [
    job.progress?.situation,
    job.manager !== undefined && `managed by node ${job.manager}`,
    stateOf(job) === "starting" && job.starting.reason !== job.progress?.situation && job.starting.reason,
    submitted(job) && `submitted ${submitted(job)}`,
  ];
  return h("div", { key: "head", class: "head" },
    h("div", {},
      h("h1", {}, nameOf(job), " ", isStopping ? badge("stopping") : stateBadge(job)),
      h("p", { class: "facts" }, [job.id, ...facts].filter(Boolean).join(" · "))),
    job.view ? h("a", { key: "rows", href: `#/sql/${encodeURIComponent(job.view)}` }, "Show rows") : h("div", { class: "buttons" },
      h("button", { key: "again", onclick: () => runAgain(job, page) }, "Run again…"),
      job.checkpoints?.length && job.state !== "finished"
        ? h("button", { key: "save", onclick: () => save(job, page) }, "Savepoint…") : null,
      hasEnded(job) ? null
        : h("button", { key: "cancel", class: "danger", disabled: isStopping, onclick: () => cancel(job, page) },
          "Cancel…")));
}

async function cancel(job, page) {
  const reply = await confirm({
    title: `Cancel ${job.id}?`,
    text: job.progress?.streams.length
      ? "Its streams will stop after a final checkpoint, from which another job can resume."
      : "The output of a running batch job will be discarded.",
    action: "Cancel the job",
    dismissLabel: "Keep running",
    isDangerous: true,
  });
  if (reply === null) return;
  const shown = extras;
  await act(page, async () => {
    await request("DELETE", `/v1/jobs/${job.id}`);
    shown.isStopping = true;
    return "";
  });
}

async function save(job, page) {
  const directory = await confirm({
    title: `Create a savepoint of ${job.id}`,
    text: `The latest checkpoint of each stream will be copied to a directory on node ${known.cluster?.node ?? "…"}.`,
    action: "Create savepoint",
    dismissLabel: "Cancel",
    field: {
      label: "Absolute path",
      attributes: { placeholder: "/backups", pattern: "/.*", title: "a path that starts with /" },
    },
  });
  if (directory === null) return;
  await act(page, async () => {
    const options = { body: { directory }, limit: SAVE_MILLISECONDS };
    const { savepoints } = await request("POST", `/v1/jobs/${job.id}/savepoint`, options);
    return `Saved to ${savepoints.join(", ")}. To resume from it, run: weir submit FILE --from ${directory}`;
  });
}

/** Opens the job's program in the editor, so that the user can change and resubmit it. */
async function runAgain(job, page) {
  const shown = extras;
  try {
    edit(await request("GET", `/v1/jobs/${job.id}/program`), job.id);
    location.hash = "#/submit";
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    shown.message = { kind: "message problem", text: error.message };
    page.render();
  }
}

/** Runs an action and shows its outcome. */
async function act(page, action) {
  const shown = extras;
  shown.message = { kind: "message", text: "In progress…" };
  page.render();
  shown.message = await action().then(
    (text) => ({ kind: "message", text }), (error) => ({ kind: "message problem", text: error.message }));
  page.render();
  page.poll();
}

// Restarts.

function restarts(job) {
  const { count: times, isFailing, reasons } = job.restarts ?? {};
  if (!times) return null;
  const row = ({ reason, node, count: own, lastAt, isFailure }) => h("li", { key: `${lastAt} ${reason}` },
    h("p", { class: "facts" }, [
      ago(Date.now() - lastAt), `on node ${node}`, own > 1 && own < times && `${own} times`, isFailure ? "failed" : "moved",
    ].filter(Boolean).join(" · ")),
    isFailure ? failureText(reason) : h("p", {}, reason));
  return h("section", { key: "restarts", class: isFailing ? "panel failing" : "panel" },
    h("h2", {}, counted(times, "restart"),
      isFailing ? h("small", {}, "failed recently") : null),
    h("ol", { class: "restarts" }, reasons.map(row)));
}

// The result.

function result(job) {
  const { failure, jobs = [], lines = [] } = job.result ?? {};
  const canResume = !job.view && job.checkpoints?.length && job.state !== "finished";
  return h("section", { key: "result", class: "panel" },
    h("h2", {}, "Result"),
    failure ? failureText(failure) : null,
    problemOf(job) && warnings(job),
    jobs.length ? summaries(jobs) : null,
    jobs.filter(({ stages }) => stages?.length).slice(-STAGED_JOBS_LIMIT).map(({ name, stages }) =>
      [h("h3", { key: `title ${name}`, class: "stages-title" }, name), stageGraph(stages, `stages ${name}`), subtasks(stages, name)]),
    lines.length ? h("pre", { key: "lines", class: "lines", tabindex: 0 }, lines.join("\n")) : null,
    canResume ? h("p", { key: "on" },
      "A checkpoint is available. To resume from it, run ", h("code", {}, `weir submit FILE --from ${job.id}`), ".") : null,
    !failure && !jobs.length && !lines.length ? h("p", { key: "none" }, "The job produced no results.") : null);
}

function summaries(jobs) {
  const row = (job) => h("tr", {},
    h("th", { scope: "row" }, job.name),
    h("td", {}, badge(job.state)),
    h("td", { class: "number", "data-name": "Read" },
      counted(job.inputRecords, "record"), h("small", {}, bytes(job.inputBytes))),
    h("td", { class: "number", "data-name": "Written" },
      counted(job.outputRecords, "record"), h("small", {}, bytes(job.outputBytes))),
    h("td", { class: "number", "data-name": "Duration" }, duration(job.seconds * 1_000)),
    h("td", { class: "path" }, job.output));
  return h("div", { key: "jobs", class: "scroller" }, h("table", { class: "summaries" },
    h("thead", {}, h("tr", {}, h("th", {}, "Job"), h("th", {}, "State"), h("th", { class: "number" }, "Read"),
      h("th", { class: "number" }, "Written"), h("th", { class: "number" }, "Duration"), h("th", {}, "Output"))),
    h("tbody", {}, jobs.map(row))));
}

// Panels that load on demand.

function extra(job, page, name, title, read, show) {
  const state = extras[name];
  const ontoggle = (event) => {
    if (state.isOpen === event.target.open) return;
    state.isOpen = event.target.open;
    if (state.isOpen) load(job, page, name, read);
  };
  return h("details", { key: `${job.id} ${name}`, class: "panel", ontoggle },
    h("summary", {}, title),
    state.problem ? h("p", { key: "problem", class: "problem" }, state.problem) : null,
    state.value ? show(state.value, () => load(job, page, name, read)) : null,
    !state.value && !state.problem ? h("p", { key: "wait" }, "Loading…") : null);
}

async function load(job, page, name, read) {
  const state = extras[name];
  state.requestedAt = performance.now();
  try {
    state.value = await read(job, state.value);
    state.problem = null;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    state.problem = error.message;
  }
  page.render();
}

const readTrace = (job) => request("GET", `/v1/jobs/${job.id}/trace`);
const readProgram = (job) => request("GET", `/v1/jobs/${job.id}/program`);
const readLogs = (job) => request("GET", `/v1/jobs/${job.id}/logs`);

function programText({ source, args, secrets }) {
  const parameters = [...Object.entries(args), ...secrets.map((secret) => [secret, "(not shown)"])];
  return [
    parameters.length
      ? h("pre", { key: "parameters", class: "lines" }, parameters.map(([key, value]) => `${key}=${value}`).join("\n"))
      : null,
    h("pre", { key: "source", class: "lines", tabindex: 0 }, withoutMarkers(source)),
  ];
}

function logTexts({ logs }) {
  if (!logs.length) return h("p", { key: "none" }, "No logs are available for this job.");
  return logs.map(({ node, text }) => h("div", { key: `node ${node}` },
    h("h3", {}, `Node ${node}`),
    h("div", { class: "log", tabindex: 0, role: "region", "aria-label": `Log of node ${node}` }, h("pre", {}, text))));
}

/** Returns whether the job wrote files that a node can read back. */
function hasReadableOutput(job) {
  const last = job.result?.jobs?.at(-1);
  return last?.state === "finished" && last.output.startsWith("/");
}

async function readOutput(job, known) {
  const lines = [...(known?.lines ?? [])];
  const end = Math.min(lines.length + LINES_PER_LOAD, LINES_LIMIT);
  let { next, isOpen } = known ?? { isOpen: true };
  for (let page = 0; page < PAGES_PER_LOAD && isOpen && lines.length < end; page += 1) {
    const cursor = next === undefined ? "" : `?cursor=${encodeURIComponent(next)}`;
    const reply = await request("GET", `/v1/jobs/${job.id}/results${cursor}`);
    lines.push(...reply.lines);
    ({ next, isOpen } = reply);
  }
  return { lines, next, isOpen };
}

function outputLines({ lines, isOpen }, more) {
  const isFull = lines.length >= LINES_LIMIT;
  return [
    h("pre", { key: "lines", class: "lines", tabindex: 0 }, lines.slice(0, LINES_LIMIT).join("\n")),
    h("p", { key: "count" }, isFull ? `Showing the first ${count(LINES_LIMIT)} lines. Run weir results to see all of them.`
      : `${counted(lines.length, "line")}${isOpen ? " so far" : " in total"}`),
    isOpen && !isFull ? h("button", { key: "more", onclick: more }, "Load more") : null,
  ];
}
