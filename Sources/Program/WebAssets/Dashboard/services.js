// The services of programs, with their health checks and circuit breakers.

import { badge, count, duration, h } from "./elements.js";
import { known } from "./node.js";

/** The badge style for each state of an instance or a circuit breaker. */
const BADGES = {
  healthy: "running", starting: "submitted", draining: "stopping", unhealthy: "failed", failed: "failed",
  closed: "running", "half-open": "stopping", open: "failed",
};

const headings = (texts, numbers = []) => h("thead", {}, h("tr", {},
  texts.map((name) => h("th", { scope: "col" }, name)),
  numbers.map((name) => h("th", { scope: "col", class: "number" }, name))));

const table = (...parts) => h("div", { class: "scroller" }, h("table", { class: "services" }, ...parts));
const cells = (...values) => values.map((value) => h("td", { class: "number" }, value));
const time = (milliseconds) => new Date(milliseconds).toLocaleTimeString();

function metrics({ requests, errors, p50Milliseconds, p99Milliseconds }) {
  const latency = (bound) => (bound === undefined ? (requests ? "> 4 s" : "–") : duration(bound));
  return cells(count(requests), count(errors), latency(p50Milliseconds), latency(p99Milliseconds));
}

const METRICS = ["Requests", "Errors", "p50", "p99"];

export function servicesView() {
  if (!known.services) return h("p", { key: "wait", class: "empty" }, "Loading services…");
  const { instances, healthChecks, circuitBreakers } = known.services;
  if (!instances.length && !healthChecks.length && !circuitBreakers.length) {
    return h("section", { key: "none", class: "empty" },
      h("h1", {}, "No services yet"),
      h("p", {}, "Submit a program with ", h("code", {}, "define-service"), " to see its instances here."));
  }
  const names = [...new Set(instances.map(({ service }) => service))];
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "Services")),
    names.map((name) => servicePanel(name, instances.filter(({ service }) => service === name))),
    healthChecks.length ? checksPanel(healthChecks) : null,
    circuitBreakers.length ? breakersPanel(circuitBreakers) : null,
  ];
}

function servicePanel(name, instances) {
  const [{ program, job }] = instances;
  const instanceRow = (instance) => h("tr", { key: `${instance.job}/${instance.node}` },
    h("th", { scope: "row" }, `node ${instance.node}`),
    h("td", {}, badge(BADGES[instance.state], instance.state)),
    h("td", {}, instance.problem ?? instance.address ?? "no port"),
    cells(count(instance.requestsPerSecond), count(instance.inFlight)), metrics(instance.total));
  const endpointRows = instances.flatMap(({ node, endpoints }) => endpoints.filter(({ requests }) => requests).map((endpoint) =>
    h("tr", { key: `${node}/${endpoint.name}` },
      h("th", { scope: "row" }, h("code", {}, endpoint.name)), h("td", {}, `node ${node}`), metrics(endpoint))));
  return h("section", { key: `service ${name}`, class: "panel" },
    h("h2", {}, name, h("small", {}, `${program} · `, h("a", { href: `#/jobs/${encodeURIComponent(job)}` }, job))),
    table(headings(["Instance", "Health", "Address"], ["Per second", "In flight", ...METRICS]),
      h("tbody", {}, instances.map(instanceRow))),
    endpointRows.length ? table(headings(["Endpoint", "Instance"], METRICS), h("tbody", {}, endpointRows)) : null);
}

function checksPanel(checks) {
  const row = ({ name, job, node, failure, since }) => h("tr", { key: `${job}/${name}/${node}` },
    h("th", { scope: "row" }, name), h("td", {}, `node ${node}`),
    h("td", {}, failure === undefined ? badge("running", "passing") : badge("failed", "failing")),
    h("td", {}, `since ${time(since)}`, failure === undefined ? null : `: ${failure}`));
  return h("section", { key: "checks", class: "panel" }, h("h2", {}, "Health checks"),
    table(headings(["Name", "Node", "Result", "Details"]), h("tbody", {}, checks.map(row))));
}

function breakersPanel(breakers) {
  const details = ({ state, openSince, consecutiveFailures, lastFailure, nextTrialMilliseconds }) => [
    openSince === undefined ? null : `since ${time(openSince)}`,
    consecutiveFailures ? `the last ${consecutiveFailures} calls failed, most recently with: ${lastFailure}` : null,
    state === "open" ? `the next trial call is in ${duration(nextTrialMilliseconds)}` : null,
  ].filter(Boolean).join("; ");
  const row = (breaker) => h("tr", { key: `${breaker.job}/${breaker.name}/${breaker.node}` },
    h("th", { scope: "row" }, breaker.name), h("td", {}, `node ${breaker.node}`),
    h("td", {}, badge(BADGES[breaker.state], breaker.state)), h("td", {}, details(breaker)), cells(count(breaker.rejected)));
  return h("section", { key: "breakers", class: "panel" }, h("h2", {}, "Circuit breakers"),
    table(headings(["Name", "Node", "Circuit", "Details"], ["Rejected"]), h("tbody", {}, breakers.map(row))));
}
