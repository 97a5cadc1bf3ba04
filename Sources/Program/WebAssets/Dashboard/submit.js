// A plain editor for a program.

import { failure, h } from "./elements.js";
import { ask } from "./node.js";

const EXAMPLE = `(define-mapreduce word-count
  :input (distributed-files (param "input"))
  :output (distributed-path (param "output"))
  :map (lambda (key line) (for (word (split line #"\\s+")) (emit word 1)))
  :reduce (lambda (word counts) (emit word (sum counts))))`;
const PARAMETERS_EXAMPLE = "input=/data/*.txt\noutput=/data/words";
const DRAFT_KEY = "weir-draft";

const EMPTY = { source: "", name: "program.fl", parameters: "", threads: "", from: "", overwrite: false };

/** What was typed, also while another view is shown. */
let draft = { ...EMPTY, ...kept() };

/** Counts whole drafts: each has fields of its own. */
let version = 0;

/** How another job was submitted whose program this is: its id, what else it had, and the secrets that nobody is shown. */
let model = null;

/** Submitted again after a lost answer, the same program is the same job. */
let key = null;
let state = { isBusy: false, problem: null };

/** What a reload leaves; parameters may have secrets, and aren't kept. */
function kept() {
  try {
    const { source, name } = JSON.parse(sessionStorage.getItem(DRAFT_KEY));
    return { source: String(source), name: String(name) };
  } catch {
    return {};
  }
}

/** Takes over what a job was submitted with. */
export function edit(program, id) {
  const { source, name, args, secrets, overwrite, parallelism, job, workers, on, checkpointInterval, untilIdle } = program;
  const parameters = [...Object.entries(args), ...secrets.map((secret) => [secret, ""])];
  begin({
    ...EMPTY, source, name, parameters: parameters.map(([parameter, value]) => `${parameter}=${value}`).join("\n"),
    threads: parallelism ? String(parallelism) : "", overwrite,
  }, { id, secrets, job, rest: { workers, on, checkpointInterval, untilIdle } });
}

function begin(newDraft, newModel) {
  draft = newDraft;
  model = newModel;
  version += 1;
  key = null;
  state = { isBusy: false, problem: null };
  keep();
}

function keep() {
  sessionStorage.setItem(DRAFT_KEY, JSON.stringify({ source: draft.source, name: draft.name }));
}

/** `page` has `render()`. */
export function submitView(page) {
  const change = (name, value) => {
    draft[name] = value;
    key = null;
    keep();
  };
  const field = (name, properties) => ({
    name, value: draft[name], spellcheck: "false", autocomplete: "off",
    oninput: (event) => change(name, event.target.value),
    ...properties,
  });
  const clear = () => {
    begin({ ...EMPTY }, null);
    page.render();
  };
  const onsubmit = (event) => {
    event.preventDefault();
    if (!state.isBusy) submit(page);
  };
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "Submit a program")),
    model ? h("div", { key: "model", class: "message model" }, h("p", {}, remark(model)),
      h("button", { type: "button", onclick: clear }, "Begin anew")) : null,
    h("form", { key: `form ${version}`, class: "panel editor", onsubmit },
      h("label", { class: "source" }, "Program",
        h("textarea", field("source", { rows: 18, required: true, wrap: "off", placeholder: EXAMPLE }))),
      h("label", {}, "Name", h("input", field("name", { required: true }))),
      h("label", {}, "Parameters, one name=value on each line",
        h("textarea", field("parameters", { rows: 4, wrap: "off", placeholder: PARAMETERS_EXAMPLE }))),
      h("div", { class: "pair" },
        h("label", {}, "Threads",
          h("input", field("threads", { type: "number", min: 1, max: 4096, placeholder: "all" }))),
        h("label", {}, "Go on from",
          h("input", field("from", { placeholder: "job-12, or a savepoint" })))),
      h("label", { class: "check" },
        h("input", { type: "checkbox", name: "overwrite", checked: draft.overwrite,
          onchange: (event) => change("overwrite", event.target.checked) }),
        "Replace what its output directory holds"),
      h("p", { class: "quiet" }, "Write absolute paths. Files are read on the nodes that see them."),
      h("div", { class: "buttons" },
        h("button", { class: "primary", disabled: state.isBusy }, state.isBusy ? "Submitting…" : "Submit"))),
    h("div", { key: "problem", role: "alert" }, state.problem ? failure(state.problem) : null),
  ];
}

function remark({ id, secrets, job, rest }) {
  const other = Object.values(rest).some((value) => value !== undefined);
  return [
    `The program of ${id}.`,
    job && `Only ${job} of it was submitted there; here all of it is.`,
    other && "Its workers, labels and times are taken over too.",
    secrets.length > 0 && `Secrets aren't shown: fill in ${secrets.join(", ")}.`,
  ].filter(Boolean).join(" ");
}

/** `name=value` lines as an object; throws the line that isn't one. */
function parameters(text) {
  const lines = text.split("\n").filter((line) => line.trim());
  return Object.fromEntries(lines.map((line) => {
    const end = line.indexOf("=");
    if (end < 1) throw new Error(`can't read the parameter '${line}': write it as name=value`);
    return [line.slice(0, end).trim(), line.slice(end + 1).trim()];
  }));
}

/** What a node is sent. */
function submission() {
  const args = parameters(draft.parameters);
  const missing = model?.secrets.find((secret) => args[secret] === "");
  if (missing) throw new Error(`can't submit it yet: '${missing}' has no value`);
  return {
    ...model?.rest, source: draft.source, name: draft.name, args, overwrite: draft.overwrite,
    parallelism: draft.threads ? Number(draft.threads) : undefined, from: draft.from.trim() || undefined,
  };
}

async function submit(page) {
  key ??= Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(16)).join("-");
  state = { isBusy: true, problem: null };
  page.render();
  try {
    const job = await ask("POST", "/v1/jobs", { body: submission(), key });
    key = null;
    state = { isBusy: false, problem: null };
    location.hash = `#/jobs/${encodeURIComponent(job.id)}`;
  } catch (error) {
    state = { isBusy: false, problem: error.message };
  }
  page.render();
}
