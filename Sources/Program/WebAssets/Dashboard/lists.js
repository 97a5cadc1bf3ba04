// The lists of jobs and nodes.

import { percentRead } from "./batches.js";
import { ago, badge, bytes, count, counted, duration, h } from "./elements.js";
import { track } from "./metrics.js";
import { hasEnded, known } from "./node.js";

/** The search field and the filters appear if there are at least this many jobs. */
const SEARCH_COUNT = 10;

/** The number of ended jobs that are shown initially. */
const ENDED_COUNT = 200;

const search = { text: "", state: null, showsAll: false };
const STATES = ["running", "starting", "degraded", "unhealthy", "failing", "finished", "failed", "cancelled"];

export const nameOf = (job) => job.view ?? job.program;

/** Returns the verdict on a job if it is degraded or unhealthy. */
export function problemOf(job) {
  const health = job.health ?? job.result?.health;
  return ["degraded", "unhealthy"].includes(health?.status) ? health : null;
}

/** Returns the state to display. A running job may be shown as "failing" or "starting", or by its health. */
export function stateOf(job) {
  if (!hasEnded(job) && job.restarts?.isFailing) return "failing";
  if (job.state !== "running") return job.state;
  const hasFailed = job.health?.warnings?.some(({ kind }) => kind === "restarting" || kind === "failed");
  return job.starting && !hasFailed ? "starting" : problemOf(job)?.status ?? "running";
}

/** Renders the state of a job, which is green only if the job is known to be healthy. */
export function stateBadge(job) {
  const state = stateOf(job);
  if (hasEnded(job)) return badge(problemOf(job)?.status ?? state, state);
  return badge(state === "running" && job.health?.status === "unknown" ? "unknown" : state, state);
}

const COLUMNS = [["id", "Job"], ["program", "Program"], ["state", "State"], ["since", "Submitted"], ["runs number", "Restarts"],
  ["manager", "Manager"], ["progress", "Progress"], ["situation", "Details"]];

/** Renders the job list. `page` provides `render()`. */
export function jobsView(page) {
  if (!known.jobs) return waiting("Loading jobs…");
  if (!known.jobs.length) return noJobs();
  const words = search.text.toLowerCase().split(/\s+/);
  const found = known.jobs.filter((job) => {
    const text = `${job.id} ${job.program} ${stateOf(job)}`.toLowerCase();
    return words.every((word) => text.includes(word)) && (!search.state || isOfState(job, search.state));
  }).reverse();
  const isNarrowed = Boolean(search.text || search.state);
  const isLong = known.jobs.length >= SEARCH_COUNT || isNarrowed;
  const running = found.filter((job) => !hasEnded(job));
  const ended = found.filter(hasEnded);
  return [
    h("div", { key: "head", class: "head" },
      h("h1", {}, "Jobs"),
      isLong ? h("div", { key: "narrow", class: "buttons" }, stateFilter(page), searchField(page)) : null),
    running.length || !isNarrowed ? jobTable("Running", running, "No jobs are running.") : null,
    ended.length ? jobTable("Ended", ended, "", page) : null,
    isNarrowed && !found.length ? h("p", { key: "nothing", class: "empty" }, "No matching jobs.") : null,
  ];
}

const waiting = (text) => h("p", { key: "wait", class: "empty" }, text);

function noJobs() {
  return h("section", { key: "none", class: "empty" },
    h("h1", {}, "No jobs yet"),
    h("p", {}, "Submit your first job from a terminal:"),
    h("pre", {}, `weir submit JOB.fl --server ${location.host}`),
    h("p", {}, "or write one ", h("a", { href: "#/submit" }, "in the editor"), "."));
}

/** A job that is failing or starting also matches the filter "running". */
const isOfState = (job, state) =>
  stateOf(job) === state || (state === "running" && !hasEnded(job));

function stateFilter(page) {
  const choose = (state) => () => {
    search.state = search.state === state ? null : state;
    page.render();
  };
  const button = (state) => {
    const number = known.jobs.filter((job) => isOfState(job, state)).length;
    if (!number && search.state !== state) return null;
    return h("button", { key: state, type: "button", "aria-pressed": String(search.state === state), onclick: choose(state) },
      state, h("small", {}, String(number)));
  };
  return h("div", { key: "states", class: "choice", role: "group", "aria-label": "Filter jobs by state" },
    STATES.map(button));
}

function searchField(page) {
  const oninput = (event) => {
    search.text = event.target.value;
    page.render();
  };
  const texts = { placeholder: "Search", "aria-label": "Search jobs", value: search.text };
  return h("input", { key: "search", type: "search", ...texts, oninput });
}

function jobTable(title, jobs, none, page) {
  const shown = page && !search.showsAll ? jobs.slice(0, ENDED_COUNT) : jobs;
  const showAll = () => {
    search.showsAll = true;
    page.render();
  };
  return h("section", { key: title, class: "panel" },
    h("h2", {}, title, h("small", {}, String(jobs.length))),
    jobs.length === 0 ? h("p", { key: "none", class: "quiet" }, none) : h("table", { key: "table", class: "jobs" },
      h("thead", {}, h("tr", {}, COLUMNS.map(([name, text]) => h("th", { scope: "col", class: name }, text)))),
      h("tbody", {}, shown.map(jobRow))),
    shown.length < jobs.length
      ? h("button", { key: "all", onclick: showAll }, `Show ${jobs.length - shown.length} more`) : null);
}

function jobRow(job) {
  const progress = known.progress.get(job.id);
  const [summary, situation] = hasEnded(job) ? outcome(job) : activity(job, progress);
  return h("tr", { key: job.id, onclick: open },
    h("th", { scope: "row", class: "id" }, h("a", { href: `#/jobs/${encodeURIComponent(job.id)}` }, job.id)),
    h("td", { class: "program", title: job.program }, nameOf(job)),
    h("td", { class: "state" }, job.isStopping ? badge("stopping") : stateBadge(job)),
    h("td", { class: "since" }, submitted(job)),
    h("td", { class: "runs number" }, String(job.restarts?.count ?? 0)),
    h("td", { class: "manager" }, job.manager === undefined ? "" : `node ${job.manager}`),
    summary || !situation ? h("td", { key: "progress", class: "progress" }, summary) : null,
    h("td", { key: "situation", class: "situation", colspan: summary || !situation ? 1 : 2, title: situation }, situation));
}

/** Jobs that were submitted to an older version have no submission time. */
export const submitted = (job) => (job.submittedAt === undefined ? "" : ago(Date.now() - job.submittedAt));

/** A click anywhere in a row follows its link, unless the user is selecting text. */
function open(event) {
  if (event.target.closest("a") || !getSelection().isCollapsed) return;
  event.currentTarget.querySelector("a").click();
}

/** Returns the progress and details of a job. If it is starting or failing, the reason spans both columns. */
function activity(job, progress) {
  const state = stateOf(job);
  if (state === "starting") return ["", job.starting.reason];
  if (state === "failing") return ["", job.restarts.reasons.find((one) => one.isFailure).reason.split("\n")[0]];
  return [progressText(progress), problemOf(job)?.reason ?? progress?.situation ?? ""];
}

function progressText(progress) {
  const batch = progress?.batches?.[0];
  if (batch) return `${count(batch.inputPerSecond)}/s, ${percentRead(batch)} % read`;
  if (!progress?.streams.length) return "";
  const sum = (name) => progress.streams.reduce((total, stream) => total + (stream[name] ?? 0), 0);
  return `${count(sum("inputPerSecond"))}/s, ${count(sum("inputRecords"))} read`;
}

/** Returns the totals of a job that has ended, and the reason if it failed. */
function outcome(job) {
  const { failure, jobs = [] } = job.result ?? {};
  const seconds = jobs.reduce((total, part) => total + part.seconds, 0);
  const records = jobs.reduce((total, part) => total + part.outputRecords, 0);
  const reason = jobs.find((part) => part.failure)?.failure ?? failure ?? problemOf(job)?.reason ?? "";
  const hasOutput = job.state === "finished" && jobs.length > 0;
  return [hasOutput ? `${counted(records, "record")} in ${duration(seconds * 1_000)}` : "", reason.split("\n")[0]];
}

// Nodes.

export function nodesView() {
  const { cluster } = known;
  if (!cluster) return waiting("Loading nodes…");
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "Nodes")),
    h("section", { key: "nodes", class: "panel scroller" }, h("table", { class: "nodes" },
      headings("Node", "State", "Roles", "Slots", "Load", "Free memory", "Address", "HTTP", "Labels"),
      h("tbody", {}, cluster.nodes.map((node) => nodeRow(node, cluster))))),
    memorySection(),
    h("section", { key: "groups", class: "panel scroller" },
      h("h2", {}, "Raft groups", h("small", {}, `with a replica on node ${cluster.node}`)),
      h("table", { class: "groups" },
        headings("Group", "Leader", "Voters", "Term", "Committed", "Applied"),
        h("tbody", {}, cluster.groups.map(groupRow)))),
  ];
}

/** Lists the processes and jobs that hold the memory of each node, the largest first. */
function memorySection() {
  const nodes = [...(known.loads ?? [])].filter(([, load]) => load.memory);
  if (!nodes.length) return null;
  const row = (node, name, used, limit) => h("tr", { key: `${node} ${name}` },
    h("th", { scope: "row" }, String(node)),
    h("td", {}, name.startsWith("job-") ? h("a", { href: `#/jobs/${encodeURIComponent(name)}` }, name) : name),
    h("td", {}, bytes(used)),
    h("td", {}, limit === undefined ? "–" : bytes(limit)));
  return h("section", { key: "memory", class: "panel scroller" },
    h("h2", {}, "Memory"),
    h("table", { class: "memory" },
      headings("Node", "Holder", "Used", "Limit"),
      h("tbody", {}, nodes.flatMap(([node, { memory }]) => [
        row(node, "total", memory.usedBytes, memory.budgetBytes),
        ...[...memory.holders].sort((one, other) => other.usedBytes - one.usedBytes)
          .map((holder) => row(node, holder.name, holder.usedBytes, holder.shareBytes)),
      ]))));
}

const headings = (...names) => h("thead", {}, h("tr", {}, names.map((name) => h("th", { scope: "col" }, name))));

function nodeRow(node, cluster) {
  const isSilent = node.status === "up" && !node.answers;
  const roles = [node.votes && "voter", node.works && "runs jobs"].filter(Boolean).join(", ");
  return h("tr", { key: `node ${node.id}` },
    h("th", { scope: "row" }, String(node.id), node.id === cluster.node ? h("small", {}, "this node") : null),
    h("td", {}, isSilent ? badge("stopping", "not responding") : badge(node.status)),
    h("td", {}, node.leads ? h("strong", {}, "leader") : null, node.leads && roles ? ", " : "", roles),
    loadCells(known.loads?.get(node.id)),
    h("td", {}, node.address),
    h("td", {}, pageLink(node.http)),
    h("td", {}, (node.labels ?? []).map((label) => h("span", { class: "label" }, label))));
}

/** Renders a node's free worker slots, load average and free memory. */
function loadCells(load) {
  if (!load) return [h("td", { key: "slots" }, "–"), h("td", { key: "load" }, "–"), h("td", { key: "memory" }, "–")];
  const free = Math.max(0, load.slots - load.workers);
  const busy = load.load === undefined ? null : (100 * load.load) / load.processors;
  return [
    h("td", { key: "slots" }, `${free} of ${load.slots} free`),
    h("td", { key: "load", class: "load" }, busy === null ? "–"
      : [track(busy), h("small", {}, `${load.load.toFixed(1)} on ${counted(load.processors, "processor")}`)]),
    h("td", { key: "memory" }, load.availableBytes === undefined ? "–" : bytes(load.availableBytes)),
  ];
}

/** Links to the same page on another node. */
function pageLink(address) {
  const isAddress = /^(\[[0-9a-f:.]+\]|[\w.-]+):\d+$/i.test(address);
  return isAddress ? h("a", { href: `${location.protocol}//${address}/#/nodes` }, address) : address;
}

function groupRow(group) {
  return h("tr", { key: group.name },
    h("th", { scope: "row" }, group.name),
    h("td", {}, group.leader === undefined ? badge("failed", "none") : `node ${group.leader}`),
    h("td", {}, group.voters.toSorted((a, b) => a - b).join(", ")),
    h("td", {}, String(group.term)),
    h("td", {}, group.committed.toLocaleString("en")),
    h("td", {}, group.applied.toLocaleString("en")));
}
