// The metrics of the streams of a running job.

import { bytes, count, counted, duration, h, span } from "./elements.js";
import { busiestOf, chart, diagnosis, eventTime, metric, flow, graph, load, ranges, route, stageCharts, subtasks, throughput } from "./metrics.js";
import { historyOf } from "./node.js";
import { samplePanel, stageButton } from "./sample.js";

/** Renders a section for each stream of a job. `page` provides `render()`. */
export function streamSections(job, page) {
  const { streams = [], operators = [], diagnoses = [], graphs = [], sinks = [] } = job.progress ?? {};
  return streams.map((stream, index) => {
    const history = historyOf(job, stream);
    const known = operators[index] ?? [];
    const vertices = graphs[index] ?? [];
    const button = (stage, label) => stageButton(job, stream.job, stage, label, page);
    return h("section", { key: `stream ${stream.job}`, class: "panel" },
      h("div", { class: "title" },
        h("h2", {}, job.view ?? stream.job, h("small", {}, ["stopping", "restarting"].includes(stream.state) ? stream.state : "stream")), ranges(page)),
      route(job.view ? { ...stream, output: `the view ${job.view}` } : stream),
      diagnosis(diagnoses[index] ?? []),
      metrics(stream, vertices, history.points, job),
      vertices.length ? operatorGraph(vertices, job.view ? [] : sinks[index] ?? [], known, stream.writtenAt, button)
        : known.length > 0 && flow(known, stream.writtenAt),
      vertices.length > 0 && samplePanel(job, stream.job, page),
      stageCharts(vertices.map(({ name }) => name), history.points),
      subtasks(known),
      checkpoints(history.checkpoints));
  });
}

/** The size of a source or an operator in pixels. */
const VERTEX = { width: 216, height: 146, columnGap: 44, rowGap: 12 };

/** Renders the sources, operators and sinks. All sources run in the same subtasks, whose load is the first of `operators`. */
function operatorGraph(vertices, sinks, operators, now, button) {
  const sourceCount = vertices.filter(({ inputs }) => !inputs.length).length;
  const busiest = busiestOf(operators);
  const box = ({ name, inputs, counts }, index, style) => {
    const origin = inputs.map((input) => vertices[input].name).join(", ");
    const title = origin ? `${name} reads ${origin}` : name;
    // A narrow screen has no arrows.
    const from = origin ? h("p", { class: "from" }, `from ${origin}`) : null;
    const heading = h("h3", {}, button(name, counts ? name : "sink"));
    if (!counts) return h("li", { class: "operator sink", style, title }, heading, from, h("p", { class: "target" }, name));
    const operator = operators[Math.max(0, index - sourceCount + 1)];
    const dropped = ["late", "rejected", "filtered", "unmatched", "expired"]
      .filter((kind) => counts[kind] > 0).map((kind) => `${count(counts[kind])} ${kind}`).join(", ");
    const isShared = !inputs.length && sourceCount > 1;
    return h("li", { class: operator && operator === busiest ? "operator busiest" : "operator", style, title },
      heading,
      from,
      h("p", {}, `${count(counts.received)} in, ${count(counts.emitted)} out`),
      h("p", { class: counts.late > 0 || counts.rejected > 0 ? "lost" : "", title: dropped }, dropped || "none dropped"),
      operator && (isShared ? [load(operator, now).slice(0, -1), h("p", {}, "load of all sources")] : load(operator, now)));
  };
  return graph([...vertices, ...sinks], { key: "graph", label: "Sources, operators and sinks", size: VERTEX, box });
}

function metrics(stream, vertices, points, job) {
  const { inputRecords, outputRecords, lagRecords, watermark, writtenAt } = stream;
  const [late, rejected] = ["late", "rejected"].map((kind) => {
    const total = Math.max(stream[`${kind}Records`] ?? 0, vertices.reduce((sum, { counts }) => sum + counts[kind], 0));
    return total > 0 && `${count(total)} ${kind}`;
  });
  return h("dl", { key: "metrics", class: "metrics" },
    throughput("Read", stream, "input", points, `${counted(inputRecords ?? 0, "record")} in this run`),
    throughput("Written", stream, "output", points, `${counted(outputRecords ?? 0, job.view ? "change" : "result")} in this run`),
    metric("Lag", lagRecords === null ? "unknown" : count(lagRecords),
      lagRecords === null ? "not reported by the source" : "unread records",
      lagRecords === null ? null : chart(points.map(({ at, lagRecords: value }) => ({ at, value })), "unread records")),
    metric("Event time", watermark === null ? "none yet" : eventTime(watermark, writtenAt),
      [late, rejected].filter(Boolean).join(", ") || "no late or rejected records"),
    checkpointMetric(stream, job));
}

function checkpointMetric(stream, job) {
  const stored = job.checkpoints?.find((checkpoint) => checkpoint.stream === stream.job);
  if (stream.checkpoint === null) {
    const restored = stream.restoredCheckpoint ?? stored?.number;
    const age = stream.restoredCheckpoint ? `restored, ${span(stream.checkpointAge ?? 0)} old` : "";
    if (restored !== undefined) return metric("Checkpoint", `#${restored}`, age);
    const interval = stream.checkpointInterval;
    return metric("Checkpoint", "none yet", interval ? `scheduled every ${span(interval)}` : "");
  }
  const holders = stored?.nodes ?? [];
  const facts = [
    `#${stream.checkpoint}`,
    stream.checkpointBytes !== null && bytes(stream.checkpointBytes),
    stream.checkpointMilliseconds !== null && `took ${duration(stream.checkpointMilliseconds)}`,
    holders.length > 0 && `on node${holders.length > 1 ? "s" : ""} ${holders.toSorted((a, b) => a - b).join(", ")}`,
  ];
  return metric("Checkpoint", `${span(stream.checkpointAge ?? 0)} ago`, facts.filter(Boolean).join(", "));
}

/** Lists the recent checkpoints that the node has recorded, newest first. */
function checkpoints(known) {
  if (!known.length) return null;
  const row = ({ number, at, milliseconds, bytes: size }) => h("tr", { key: number },
    h("th", { scope: "row" }, String(number)),
    h("td", {}, `${span(Date.now() - at)} ago`),
    h("td", { class: "number" }, milliseconds === undefined ? "" : duration(milliseconds)),
    h("td", { class: "number" }, size === undefined ? "" : bytes(size)));
  return h("details", { key: "checkpoints" },
    h("summary", {}, "Checkpoints"),
    h("div", { class: "scroller" }, h("table", { class: "checkpoints" },
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Number"), h("th", { scope: "col" }, "Completed"),
        h("th", { scope: "col", class: "number" }, "Duration"), h("th", { scope: "col", class: "number" }, "Size"))),
      h("tbody", {}, known.toReversed().map(row)))));
}
