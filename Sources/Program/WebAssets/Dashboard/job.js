// One job: what it does or became, and on demand its output, program, logs and trace.

import { batchSections } from "./batches.js";
import { ago, badge, bytes, confirm, count, counted, duration, failure as failureText, h } from "./elements.js";
import { stateOf, submitted } from "./lists.js";
import { Problem, ask, hasEnded, known } from "./node.js";
import { streamSections } from "./streams.js";
import { edit } from "./submit.js";
import { traceTable } from "./trace.js";

const LOGS_MILLISECONDS = 3_000;
const SAVE_MILLISECONDS = 120_000;

/** Pages of output have as few lines as its parts: so many are read at once, with no more than so many requests. */
const LINES_AT_ONCE = 200;
const PAGES_AT_ONCE = 100;
const LINES_LIMIT = 5_000;

/** What was asked for besides, of the job that is shown. */
let extras = { id: null };

/** `page` has `render()` and `look()`. */
export function jobView(id, page) {
  const job = known.job?.id === id ? known.job : null;
  if (extras.id !== id) extras = { id, message: null, isStopping: false, output: {}, program: {}, logs: {}, trace: {} };
  if (!job) return h("p", { key: "wait", class: "empty" }, `Asking for ${id}…`);
  if (job.missing) return unknown(id);
  return [
    head(job, page),
    h("p", { key: "message", role: "status", class: extras.message?.kind ?? "message" }, extras.message?.text || null),
    restarts(job),
    streamSections(job, page),
    batchSections(job, page),
    hasEnded(job) ? result(job) : null,
    reads(job) && extra(job, page, "output", "Output", readOutput, outputLines),
    extra(job, page, "program", "Program", readProgram, programText),
    extra(job, page, "logs", "Logs", readLogs, logTexts),
    extra(job, page, "trace", "Trace: where its time went", readTrace, traceTable),
  ];
}

function unknown(id) {
  return h("section", { key: "missing", class: "empty" },
    h("h1", {}, `There is no ${id}`),
    h("p", {}, "Jobs that ended long ago are forgotten. ", h("a", { href: "#/jobs" }, "All that are known")));
}

/** Asks again for the logs that somebody reads. */
export function followLogs(page) {
  const { logs, id } = extras;
  const job = known.job;
  if (!logs?.isOpen || job?.id !== id || hasEnded(job) || performance.now() < logs.askedAt + LOGS_MILLISECONDS) return;
  load(job, page, "logs", readLogs);
}

// Its head: what it is, and what can be done with it.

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
      h("h1", {}, job.program, " ", isStopping ? badge("stopping") : badge(stateOf(job))),
      h("p", { class: "facts" }, [job.id, ...facts].filter(Boolean).join(" · "))),
    h("div", { class: "buttons" },
      h("button", { key: "again", onclick: () => runAgain(job, page) }, "Run again…"),
      job.checkpoints?.length && job.state !== "finished"
        ? h("button", { key: "save", onclick: () => save(job, page) }, "Savepoint…") : null,
      hasEnded(job) ? null
        : h("button", { key: "cancel", class: "danger", disabled: isStopping, onclick: () => cancel(job, page) },
          "Cancel…")));
}

async function cancel(job, page) {
  const answer = await confirm({
    title: `Cancel ${job.id}?`,
    text: job.progress?.streams.length
      ? "Its streams stop behind a last checkpoint, from which another job can go on."
      : "Of a batch job no output remains.",
    action: "Cancel the job",
    refusal: "Let it run",
    isDangerous: true,
  });
  if (answer === null) return;
  const shown = extras;
  await act(page, async () => {
    await ask("DELETE", `/v1/jobs/${job.id}`);
    shown.isStopping = true;
    return "";
  });
}

async function save(job, page) {
  const directory = await confirm({
    title: `Make a savepoint of ${job.id}`,
    text: `Copies the newest checkpoint of each stream into a directory of node ${known.cluster?.node ?? "…"}.`,
    action: "Copy",
    refusal: "Don't",
    field: {
      label: "Absolute path",
      attributes: { placeholder: "/backups", pattern: "/.*", title: "a path that begins with /" },
    },
  });
  if (directory === null) return;
  await act(page, async () => {
    const request = { body: { directory }, limit: SAVE_MILLISECONDS };
    const { savepoints } = await ask("POST", `/v1/jobs/${job.id}/savepoint`, request);
    return `Saved in ${savepoints.join(", ")}; weir submit FILE --from ${directory} begins there.`;
  });
}

/** Opens its program for whoever wants to submit it once more, as it is or changed. */
async function runAgain(job, page) {
  const shown = extras;
  try {
    edit(await ask("GET", `/v1/jobs/${job.id}/program`), job.id);
    location.hash = "#/submit";
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    shown.message = { kind: "message problem", text: error.message };
    page.render();
  }
}

/** Shows what became of an action. */
async function act(page, action) {
  const shown = extras;
  shown.message = { kind: "message", text: "Under way…" };
  page.render();
  shown.message = await action().then(
    (text) => ({ kind: "message", text }), (error) => ({ kind: "message problem", text: error.message }));
  page.render();
  page.look();
}

// Why it has restarted.

function restarts(job) {
  const { count: times, isFailing, reasons } = job.restarts ?? {};
  if (!times) return null;
  const row = ({ reason, node, count: own, lastAt, isFailure }) => h("li", { key: `${lastAt} ${reason}` },
    h("p", { class: "facts" }, [
      ago(Date.now() - lastAt), `on node ${node}`, own > 1 && own < times && `${own} of them`, isFailure ? "failed" : "moved",
    ].filter(Boolean).join(" · ")),
    isFailure ? failureText(reason) : h("p", {}, reason));
  return h("section", { key: "restarts", class: isFailing ? "panel failing" : "panel" },
    h("h2", {}, counted(times, "restart"),
      isFailing ? h("small", {}, "and may fail again") : null),
    h("ol", { class: "restarts" }, reasons.map(row)));
}

// What became of it.

function result(job) {
  const { failure, jobs = [], lines = [] } = job.result ?? {};
  const canGoOn = job.checkpoints?.length && job.state !== "finished";
  return h("section", { key: "result", class: "panel" },
    h("h2", {}, "Result"),
    failure ? failureText(failure) : null,
    jobs.length ? summaries(jobs) : null,
    lines.length ? h("pre", { key: "lines", class: "lines", tabindex: 0 }, lines.join("\n")) : null,
    canGoOn ? h("p", { key: "on" },
      "It left a checkpoint: ", h("code", {}, `weir submit FILE --from ${job.id}`), " goes on from there.") : null,
    !failure && !jobs.length && !lines.length ? h("p", { key: "none" }, "It left no results.") : null);
}

function summaries(jobs) {
  const row = (job) => h("tr", {},
    h("th", { scope: "row" }, job.name),
    h("td", {}, badge(job.state)),
    h("td", { class: "number", "data-name": "Read" },
      counted(job.inputRecords, "record"), h("small", {}, bytes(job.inputBytes))),
    h("td", { class: "number", "data-name": "Written" },
      counted(job.outputRecords, "record"), h("small", {}, bytes(job.outputBytes))),
    h("td", { class: "number", "data-name": "Took" }, duration(job.seconds * 1_000)),
    h("td", { class: "path" }, job.output));
  return h("div", { key: "jobs", class: "scroller" }, h("table", { class: "summaries" },
    h("thead", {}, h("tr", {}, h("th", {}, "Job"), h("th", {}, "State"), h("th", { class: "number" }, "Read"),
      h("th", { class: "number" }, "Written"), h("th", { class: "number" }, "Took"), h("th", {}, "Output"))),
    h("tbody", {}, jobs.map(row))));
}

// What is asked for on demand.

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
    !state.value && !state.problem ? h("p", { key: "wait" }, "Asking…") : null);
}

async function load(job, page, name, read) {
  const state = extras[name];
  state.askedAt = performance.now();
  try {
    state.value = await read(job, state.value);
    state.problem = null;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    state.problem = error.message;
  }
  page.render();
}

const readTrace = (job) => ask("GET", `/v1/jobs/${job.id}/trace`);
const readProgram = (job) => ask("GET", `/v1/jobs/${job.id}/program`);
const readLogs = (job) => ask("GET", `/v1/jobs/${job.id}/logs`);

function programText({ source, args, secrets }) {
  const parameters = [...Object.entries(args), ...secrets.map((secret) => [secret, "(not shown)"])];
  return [
    parameters.length
      ? h("pre", { key: "parameters", class: "lines" }, parameters.map(([key, value]) => `${key}=${value}`).join("\n"))
      : null,
    h("pre", { key: "source", class: "lines", tabindex: 0 }, source),
  ];
}

function logTexts({ logs }) {
  if (!logs.length) return h("p", { key: "none" }, "No node has a log of it.");
  return logs.map(({ node, text }) => h("div", { key: `node ${node}` },
    h("h3", {}, `Node ${node}`),
    h("div", { class: "log", tabindex: 0, role: "region", "aria-label": `Log of node ${node}` }, h("pre", {}, text))));
}

/** Whether a node can read what it wrote. */
function reads(job) {
  const last = job.result?.jobs?.at(-1);
  return last?.state === "finished" && last.output.startsWith("/");
}

async function readOutput(job, known) {
  const lines = [...(known?.lines ?? [])];
  const end = Math.min(lines.length + LINES_AT_ONCE, LINES_LIMIT);
  let { next, isOpen } = known ?? { isOpen: true };
  for (let page = 0; page < PAGES_AT_ONCE && isOpen && lines.length < end; page += 1) {
    const cursor = next === undefined ? "" : `?cursor=${encodeURIComponent(next)}`;
    const answer = await ask("GET", `/v1/jobs/${job.id}/results${cursor}`);
    lines.push(...answer.lines);
    ({ next, isOpen } = answer);
  }
  return { lines, next, isOpen };
}

function outputLines({ lines, isOpen }, more) {
  const isFull = lines.length >= LINES_LIMIT;
  return [
    h("pre", { key: "lines", class: "lines", tabindex: 0 }, lines.slice(0, LINES_LIMIT).join("\n")),
    h("p", { key: "count" }, isFull ? `The first ${count(LINES_LIMIT)} lines; weir results has all.`
      : `${counted(lines.length, "line")}${isOpen ? " so far" : " in all"}`),
    isOpen && !isFull ? h("button", { key: "more", onclick: more }, "More") : null,
  ];
}
