// The graph of the stored tables and views, and of the jobs that use them.

import { badge, duration, h } from "./elements.js";
import { stateBadge } from "./lists.js";
import { Problem, hasEnded, known, request } from "./node.js";

const NODES_LIMIT = 200;
const [WIDTH, HEIGHT, COLUMN_GAP, ROW_GAP] = [208, 56, 64, 12];
const BADGES = { running: "running", ready: "running", failed: "failed" };

/** The number of programs that one refresh fetches. */
const PROGRAMS_LIMIT = 8;

/** The stored relations that each unfinished job reads and writes, by its ID. */
const uses = new Map();

export function viewBadge({ state, health }) {
  const isSettled = BADGES[state] === "running";
  return ["degraded", "unhealthy"].includes(health) ? badge(health, isSettled ? health : state) : badge(BADGES[state] ?? "starting", state);
}

const submittedJobs = () => (known.jobs ?? []).filter((job) => !job.view && !hasEnded(job));

export async function refreshGraph() {
  known.jobs = await request("GET", "/v1/jobs");
  const ids = submittedJobs().map(({ id }) => id);
  for (const id of uses.keys()) if (!ids.includes(id)) uses.delete(id);
  await Promise.all(ids.filter((id) => !uses.has(id)).slice(0, PROGRAMS_LIMIT).map(async (id) => {
    try {
      uses.set(id, relationsOf((await request("GET", `/v1/jobs/${id}/program`)).source));
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      if (error.status === 403) uses.set(id, []);
    }
  }));
}

/** Returns the copied relations that a program names, without those that only the other copies need. */
function relationsOf(source) {
  const [text, ...copies] = source.split(/\n(?:--|;;) weir:stored /);
  const words = text.toLowerCase().replaceAll('"', "").split(/[^\p{L}\p{N}_.]+/u);
  return copies.flatMap((copy) => {
    const name = copy.match(/^\{"key":"relation\/([^"\\]*)"/)?.[1];
    const places = words.flatMap((word, index) => (name && [name, name.split(".").at(-1)].includes(word) ? [index] : []));
    return places.length ? [{ name, isWritten: places.some((index) => words[index - 1] === "into") }] : [];
  });
}

function makeNodes() {
  const nodes = new Map();
  for (const { name, kind, dependencies } of known.catalog.objects) {
    if (!["table", "view", "materialized view"].includes(kind)) continue;
    const view = known.catalog.views.find((other) => other.name === name);
    nodes.set(name.toLowerCase(), {
      name, kind, inputs: dependencies.map((other) => other.toLowerCase()), href: `#/sql/${encodeURIComponent(name)}`,
      status: view && viewBadge(view), delay: view?.checkpoint_age == null ? null : 1_000 * view.checkpoint_age, problem: view?.error,
    });
  }
  for (const job of submittedJobs()) {
    const used = (uses.get(job.id) ?? []).filter(({ name }) => nodes.has(name));
    if (!used.length) continue;
    const { checkpointAt, reason } = job.health ?? {};
    nodes.set(`#${job.id}`, {
      name: job.program, kind: "job", inputs: used.filter(({ isWritten }) => !isWritten).map(({ name }) => name), problem: reason,
      href: `#/jobs/${encodeURIComponent(job.id)}`, status: stateBadge(job), delay: checkpointAt ? Math.max(0, Date.now() - checkpointAt) : null,
    });
    for (const { name, isWritten } of used) if (isWritten) nodes.get(name).inputs.push(`#${job.id}`);
  }
  return nodes;
}

/** Places each node to the right of its inputs, and near their mean height. */
function arrange(nodes) {
  const columns = [];
  const place = (node) => {
    if (node.column !== undefined) return node.column;
    // A job can write a table that it depends on, and this value ends that cycle.
    node.column = -1;
    node.column = Math.max(-1, ...node.inputs.map(place)) + 1;
    (columns[node.column] ??= []).push(node);
    return node.column;
  };
  nodes.forEach(place);
  const height = ({ inputs }) => inputs.reduce((sum, { y = 0 }) => sum + y / inputs.length, 0);
  for (const column of columns) {
    let free = 0;
    for (const node of column.toSorted((a, b) => height(a) - height(b))) {
      Object.assign(node, { x: node.column * (WIDTH + COLUMN_GAP), y: free });
      free += HEIGHT + ROW_GAP;
    }
  }
}

function edge(from, to) {
  const [x, y, endX, endY] = [from.x + WIDTH, from.y + HEIGHT / 2, to.x, to.y + HEIGHT / 2];
  const [bend, start] = [COLUMN_GAP / 2, Math.max(x, endX - COLUMN_GAP)];
  // An edge that skips a column runs in the gap above its target.
  const gapY = to.y - ROW_GAP / 2;
  const d = start === x ? `M${x} ${y}C${x + bend} ${y} ${endX - bend} ${endY} ${endX} ${endY}`
    : `M${x} ${y}C${x + bend} ${y} ${x + bend} ${gapY} ${x + COLUMN_GAP} ${gapY}H${start}C${start + bend} ${gapY} ${start + bend} ${endY} ${endX} ${endY}`;
  return h("path", { d: `${d}m-6 -4l6 4l-6 4` });
}

function box(key, { name, kind, href, status, delay, problem, inputs, x, y }) {
  const origin = inputs.length ? `from ${inputs.map((input) => input.name).join(", ")}` : null;
  return h("a", {
    key, href, class: `is-${kind.replace(" ", "-")}`, title: [`${kind} ${name}`, origin, problem].filter(Boolean).join("\n"),
    style: { left: `${x}px`, top: `${y}px`, width: `${WIDTH}px`, height: `${HEIGHT}px` },
  }, h("b", {}, name),
  h("small", {}, status ?? kind, delay === null ? null : h("span", {}, `${duration(delay)} old`)),
  origin && h("small", { class: "origin" }, origin));
}

/** Renders the graph, or nothing if the catalog has no relations. */
export function graphPanel() {
  const all = known.catalog ? makeNodes() : new Map();
  if (!all.size) return null;
  const shown = new Map([...all].slice(0, NODES_LIMIT));
  for (const node of shown.values()) node.inputs = node.inputs.map((key) => shown.get(key)).filter(Boolean);
  const nodes = [...shown.values()];
  arrange(nodes);
  const size = { width: `${Math.max(...nodes.map(({ x }) => x)) + WIDTH}px`, height: `${Math.max(...nodes.map(({ y }) => y)) + HEIGHT}px` };
  return h("section", { key: "graph", class: "panel graph" },
    h("h2", {}, "Graph", shown.size < all.size ? h("small", {}, `${shown.size} of ${all.size} objects`) : null),
    h("div", { class: "canvas", tabindex: 0, role: "region", "aria-label": "Tables, views and jobs" },
      h("div", { style: size },
        h("svg", { "aria-hidden": "true" }, nodes.map((node) => node.inputs.map((input) => edge(input, node)))),
        [...shown].toSorted(([, a], [, b]) => a.x - b.x || a.y - b.y).map(([key, node]) => box(key, node)))));
}
