// The page: which view is shown, what stands above it, and what is said when the node doesn't answer.

import { actorView, actorsView, dataView } from "./actors.js";
import { counted, h, patch, span } from "./elements.js";
import { followLogs, jobView } from "./job.js";
import { jobsView, nodesView } from "./lists.js";
import {
  Watch, askForJob, known, learnActor, learnActors, learnCluster, learnData, learnHistory, learnJobs, learnLoads,
  learnServices, token,
} from "./node.js";
import { servicesView } from "./services.js";
import { submitView } from "./submit.js";

const VIEWS = [
  ["jobs", "Jobs"], ["services", "Services"], ["actors", "Actors"], ["data", "Data"], ["nodes", "Nodes"], ["submit", "Submit"],
];

/** The list that each view of one thing belongs to. */
const LISTS = { job: "jobs", actor: "actors" };
const view = document.getElementById("view");

/** Where each list was scrolled to when it was left. */
const positions = new Map();

/** `#/jobs/job-12` is the view `job` of `job-12`, `#/actors/shop.fl/cart` is `actor` of `shop.fl/cart`. */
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

/** What views can ask for. */
const page = {
  render,
  look() {
    cluster.look();
    content.look();
  },
};
const cluster = new Watch(learnCluster, render);
const content = new Watch(learn, () => {
  followLogs(page);
  render();
});

/** Asks for what the view shows besides the nodes. */
async function learn() {
  const { name, id, parts } = shown;
  if (name === "jobs") await learnJobs();
  if (name === "nodes") await learnLoads();
  if (name === "actors") await learnActors();
  if (name === "actor") await learnActor(...parts);
  if (name === "services") await learnServices();
  if (name === "data") await learnData();
  if (name !== "job") return;
  const job = await askForJob(id);
  if (shown.id !== id) return;
  known.job = job;
  await learnHistory(job);
}

/** Why the page isn't as new as it should be; null where it is. */
const problem = () => cluster.problem ?? content.problem;

let shown = route();
let isDue = false;

/** Shows what is known, before the next frame. */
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
                    : jobsView(page))]);
  const title = parts ? parts.at(-1) : VIEWS.find(([target]) => target === name)[1];
  if (document.title !== `${title} – Weir`) document.title = `${title} – Weir`;
  drawCluster();
  drawNotice();
}

// The state of the cluster, in a few words.

function drawCluster() {
  const [kind, text] = clusterState();
  patch(document.getElementById("cluster"), [h("span", { class: `badge ${kind}` }, text)]);
}

function clusterState() {
  const status = cluster.problem?.status;
  if (status === 401) return ["submitted", "needs a token"];
  if (status !== undefined) return ["failed", status === 0 ? "no connection" : "no answer"];
  if (!known.cluster) return ["submitted", "asking…"];
  const { name, nodes, node, problem } = known.cluster;
  const title = name ? `${name}: ` : "";
  if (problem) return ["failed", `${title}node ${node} can't take part`];
  const missing = nodes.filter((other) => other.status !== "up" || !other.answers);
  const leader = nodes.find((other) => other.leads);
  const up = `${missing.length ? `${nodes.length - missing.length} of ` : ""}${counted(nodes.length, "node")} up`;
  if (!leader) return ["failed", `${title}no leader, ${up}`];
  return [missing.length ? "stopping" : "running", `${title}${up}, node ${leader.id} leads`];
}

// What is wrong with asking.

function drawNotice() {
  const hindrance = problem();
  const text = hindrance && hindrance.status !== 401 ? hindrance.message : known.cluster?.problem;
  document.getElementById("notice").hidden = !text;
  patch(document.getElementById("notice-text"), [text ?? ""]);
  view.classList.toggle("stale", Boolean(hindrance));
  drawAge();
}

/** Not announced: it changes every second. */
function drawAge() {
  const late = [cluster, content].filter((watch) => watch.problem);
  const now = performance.now();
  const next = Math.ceil((Math.min(...late.map((watch) => watch.nextLookAt)) - now) / 1_000);
  const age = span(now - Math.min(...late.map((watch) => watch.answeredAt)));
  const text = `What you see is ${age} old; trying again ${next > 0 ? `in ${next} s` : "now"}.`;
  patch(document.getElementById("notice-age"), late.length ? [text] : []);
}

// Access.

function accessForm() {
  const submit = (event) => {
    event.preventDefault();
    token.set(event.target.elements.token.value.trim());
    page.look();
  };
  return h("form", { class: "panel access", onsubmit: submit },
    h("h1", {}, "This node asks for a token"),
    h("p", {}, token.get() ? "It doesn't know the one that you gave."
      : "It is one of the lines of the file that --http-tokens names. This page forgets it when its tab is closed."),
    h("label", {}, "Token",
      h("input", { name: "token", type: "password", required: true, autofocus: true, autocomplete: "off", value: "" })),
    h("div", { class: "buttons" }, h("button", { class: "primary" }, "Go on")));
}

window.addEventListener("hashchange", () => {
  positions.set(shown.name, scrollY);
  shown = route();
  draw();
  scrollTo(0, shown.name in LISTS ? 0 : positions.get(shown.name) ?? 0);
  view.focus({ preventScroll: true });
  content.look();
});
document.getElementById("skip").addEventListener("click", (event) => {
  event.preventDefault();
  view.focus();
});
history.scrollRestoration = "manual";
setInterval(() => document.hidden || drawAge(), 1_000);
draw();
page.look();
