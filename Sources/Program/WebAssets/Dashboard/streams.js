// The metrics of the streams of a running job.

import { bytes, count, counted, duration, h, span } from "./elements.js";
import { chart, diagnosis, metric, flow, ranges, rate, route, subtasks } from "./metrics.js";
import { historyOf } from "./node.js";

/** Renders a section for each stream of a job. `page` provides `render()`. */
export function streamSections(job, page) {
  const { streams = [], operators = [], diagnoses = [] } = job.progress ?? {};
  return streams.map((stream, index) => {
    const history = historyOf(job, stream);
    const known = operators[index] ?? [];
    return h("section", { key: `stream ${stream.job}`, class: "panel" },
      h("div", { class: "title" },
        h("h2", {}, stream.job, h("small", {}, stream.state === "stopping" ? "stopping" : "stream")), ranges(page)),
      route(stream),
      diagnosis(diagnoses[index] ?? []),
      metrics(stream, history.points, job),
      known.length ? flow(known, stream.writtenAt) : null,
      subtasks(known),
      checkpoints(history.checkpoints));
  });
}

function metrics(stream, points, job) {
  const { inputRecords, inputPerSecond, outputRecords, outputPerSecond, lagRecords, watermark, writtenAt } = stream;
  const rejected = stream.rejectedRecords > 0 ? `${count(stream.rejectedRecords)} rejected` : null;
  const late = stream.lateRecords > 0 ? `${count(stream.lateRecords)} late` : null;
  return h("dl", { key: "metrics", class: "metrics" },
    metric("Read", rate(inputPerSecond), `${counted(inputRecords ?? 0, "record")} in total`,
      chart(points, "inputPerSecond", "records read per second")),
    metric("Written", rate(outputPerSecond), `${counted(outputRecords ?? 0, "result")} since the stream started`,
      chart(points, "outputPerSecond", "results written per second")),
    metric("Lag", lagRecords === null ? "unknown" : count(lagRecords),
      lagRecords === null ? "not reported by the source" : "unread records",
      lagRecords === null ? null : chart(points, "lagRecords", "unread records")),
    metric("Event time", watermark === null ? "none yet" : `${span(writtenAt - watermark)} behind`,
      [late, rejected].filter(Boolean).join(", ") || "no late or rejected records"),
    checkpointMetric(stream, job));
}

function checkpointMetric(stream, job) {
  if (stream.checkpoint === null) {
    const interval = stream.checkpointInterval;
    return metric("Checkpoint", "none yet", interval ? `scheduled every ${span(interval)}` : "");
  }
  const holders = job.checkpoints?.find((checkpoint) => checkpoint.stream === stream.job)?.nodes ?? [];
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
