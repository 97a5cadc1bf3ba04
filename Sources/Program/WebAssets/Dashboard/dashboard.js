// The entry point: routing, the header, and the notice that appears if the node does not respond.

import { actorView, actorsView, dataView, mapView } from "./actors.js";
import { counted, h, patch, span } from "./elements.js";
import { refreshGraph } from "./graph.js";
import { followPanels, jobView } from "./job.js";
import { jobsView, nodesView } from "./lists.js";
import {
  Poller, fetchJob, known, refreshActor, refreshActors, refreshCatalog, refreshCluster, refreshData, refreshHistory,
  refreshJobs, refreshLoads, refreshMap, refreshServices, token,
} from "./node.js";
import { servicesView } from "./services.js";
import { sqlView } from "./sql.js";
import { submitView } from "./submit.js";

const VIEWS = [
  ["jobs", "Jobs"], ["sql", "SQL"], ["services", "Services"], ["actors", "Actors"], ["data", "Data"], ["nodes", "Nodes"],
  ["submit", "Submit"],
];

/** Maps each detail view to its list view. */
const LISTS = { job: "jobs", actor: "actors", map: "data", relation: "sql" };
const view = document.getElementById("view");

/** The last scroll position of each list. */
const positions = new Map();

/** Parses the URL fragment: `#/jobs/job-12` selects the view `job`, and `#/actors/shop.fl/cart` the view `actor`. */
function route() {
  const [name, ...parts] = location.hash.replace(/^#\//, "").split("/");
  const one = Object.keys(LISTS).find((view) => LISTS[view] === name);
  if (one && parts[0]) return { name: one, id: one === "job" ? decoded(parts[0]) : parts.join("/"), parts: parts.map(decoded) };
  return { name: VIEWS.some(([other]) => other === name) ? name : "jobs" };
}

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The callbacks that views use to redraw the page or to refresh its data. */
const page = {
  render,
  poll() {
    cluster.poll();
    content.poll();
  },
};
const cluster = new Poller(refreshCluster, render);
const content = new Poller(refresh, () => {
  followPanels(page);
  render();
});

/** Fetches the data of the current view. The cluster status has its own poller. */
async function refresh() {
  const { name, id, parts } = shown;
  if (name === "jobs") await refreshJobs();
  if (name === "nodes") await refreshLoads();
  if (name === "actors") await refreshActors();
  if (name === "actor") await refreshActor(...parts);
  if (name === "services") await refreshServices();
  if (name === "data") await refreshData();
  if (name === "map") await refreshMap(...parts);
  if (name === "sql" || name === "relation") await Promise.all([refreshCatalog(), refreshGraph()]);
  if (name !== "job") return;
  const job = await fetchJob(id);
  if (shown.id !== id) return;
  known.job = job;
  await refreshHistory(job);
}

/** Returns the error that keeps the page from updating, or null. */
const problem = () => cluster.problem ?? content.problem;

let shown = route();
let isDue = false;

/** Schedules a redraw before the next frame. */
function render() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    draw();
  });
}

function draw() {
  const { name, id, parts } = shown;
  const list = LISTS[name] ?? name;
  const isRefused = problem()?.status === 401;
  patch(document.getElementById("navigation"), VIEWS.map(([target, title]) =>
    h("a", { href: `#/${target}`, "aria-current": target === list && "page" }, title)));
  patch(view, [h("div", { key: isRefused ? "access" : `${name} ${id}`, class: `view ${name}` },
    isRefused ? accessForm()
      : name === "job" ? jobView(id, page)
        : name === "nodes" ? nodesView()
          : name === "submit" ? submitView(page)
            : name === "actors" ? actorsView()
              : name === "actor" ? actorView(parts, page)
                : name === "data" ? dataView()
                  : name === "services" ? servicesView()
                    : name === "map" ? mapView(parts, page)
                      : list === "sql" ? sqlView(parts?.[0], page)
                        : jobsView(page))]);
  const title = parts ? parts.at(name === "map" ? 0 : -1) : VIEWS.find(([target]) => target === name)[1];
  if (document.title !== `${title} – Weir`) document.title = `${title} – Weir`;
  drawCluster();
  drawNotice();
}

// The cluster status in the header.

function drawCluster() {
  const [kind, text] = clusterState();
  patch(document.getElementById("cluster"), [h("span", { class: `badge ${kind}` }, text)]);
}

function clusterState() {
  const status = cluster.problem?.status;
  if (status === 401) return ["submitted", "token required"];
  if (status !== undefined) return ["failed", status === 0 ? "no connection" : "request failed"];
  if (!known.cluster) return ["submitted", "connecting…"];
  const { name, nodes, node, problem } = known.cluster;
  const title = name ? `${name}: ` : "";
  if (problem) return ["failed", `${title}node ${node} cannot participate in the cluster`];
  const missing = nodes.filter((other) => other.status !== "up" || !other.answers);
  const leader = nodes.find((other) => other.leads);
  const up = `${missing.length ? `${nodes.length - missing.length} of ` : ""}${counted(nodes.length, "node")} up`;
  if (!leader) return ["failed", `${title}no leader, ${up}`];
  return [missing.length ? "stopping" : "running", `${title}${up}, leader is node ${leader.id}`];
}

// The error notice.

function drawNotice() {
  const error = problem();
  const text = error && error.status !== 401 ? error.message : known.cluster?.problem;
  document.getElementById("notice").hidden = !text;
  patch(document.getElementById("notice-text"), [text ?? ""]);
  view.classList.toggle("stale", Boolean(error));
  drawAge();
}

/** Shows the age of the data. Screen readers do not announce it, because it changes every second. */
function drawAge() {
  const late = [cluster, content].filter((poller) => poller.problem);
  const now = performance.now();
  const next = Math.ceil((Math.min(...late.map((poller) => poller.nextPollAt)) - now) / 1_000);
  const age = span(now - Math.min(...late.map((poller) => poller.succeededAt)));
  const text = `Last updated ${age} ago; retrying ${next > 0 ? `in ${next} s` : "now"}.`;
  patch(document.getElementById("notice-age"), late.length ? [text] : []);
}

// Authentication.

function accessForm() {
  const submit = (event) => {
    event.preventDefault();
    token.set(event.target.elements.token.value.trim());
    page.poll();
  };
  return h("form", { class: "panel access", onsubmit: submit },
    h("h1", {}, "This node requires an access token"),
    h("p", {}, token.get() ? "The node did not accept this token."
      : "Enter a token from the node's --http-tokens file. The token is kept until you close this tab."),
    h("label", {}, "Token",
      h("input", { name: "token", type: "password", required: true, autofocus: true, autocomplete: "off", value: "" })),
    h("div", { class: "buttons" }, h("button", { class: "primary" }, "Sign in")));
}

window.addEventListener("hashchange", () => {
  positions.set(shown.name, scrollY);
  shown = route();
  draw();
  scrollTo(0, shown.name in LISTS ? 0 : positions.get(shown.name) ?? 0);
  view.focus({ preventScroll: true });
  content.poll();
});
document.getElementById("skip").addEventListener("click", (event) => {
  event.preventDefault();
  view.focus();
});
history.scrollRestoration = "manual";
setInterval(() => document.hidden || drawAge(), 1_000);
draw();
page.poll();
