// How the streams of a running job are doing.

import { bytes, count, counted, duration, h, span } from "./elements.js";
import { chart, diagnosis, figure, flow, ranges, rate, route, subtasks } from "./figures.js";
import { historyOf } from "./node.js";

/** A section for each stream of a job; `page` has `render()`. */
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
      figures(stream, history.points, job),
      known.length ? flow(known, stream.writtenAt) : null,
      subtasks(known),
      checkpoints(history.checkpoints));
  });
}

function figures(stream, points, job) {
  const { inputRecords, inputPerSecond, outputRecords, outputPerSecond, lagRecords, watermark, writtenAt } = stream;
  const rejected = stream.rejectedRecords > 0 ? `${count(stream.rejectedRecords)} rejected` : null;
  const late = stream.lateRecords > 0 ? `${count(stream.lateRecords)} late` : null;
  return h("dl", { key: "figures", class: "figures" },
    figure("Read", rate(inputPerSecond), `${counted(inputRecords ?? 0, "record")} in all`,
      chart(points, "inputPerSecond", "records read per second")),
    figure("Written", rate(outputPerSecond), `${counted(outputRecords ?? 0, "result")} since its start`,
      chart(points, "outputPerSecond", "results written per second")),
    figure("Waiting", lagRecords === null ? "not known" : count(lagRecords),
      lagRecords === null ? "the source doesn't tell" : "records to be read",
      lagRecords === null ? null : chart(points, "lagRecords", "records that wait")),
    figure("Event time", watermark === null ? "none yet" : `${span(writtenAt - watermark)} behind`,
      [late, rejected].filter(Boolean).join(", ") || "no record late or rejected"),
    checkpointFigure(stream, job));
}

function checkpointFigure(stream, job) {
  if (stream.checkpoint === null) {
    const interval = stream.checkpointInterval;
    return figure("Checkpoint", "none yet", interval ? `one is due every ${span(interval)}` : "");
  }
  const holders = job.checkpoints?.find((checkpoint) => checkpoint.stream === stream.job)?.nodes ?? [];
  const facts = [
    `number ${stream.checkpoint}`,
    stream.checkpointBytes !== null && bytes(stream.checkpointBytes),
    stream.checkpointMilliseconds !== null && `took ${duration(stream.checkpointMilliseconds)}`,
    holders.length > 0 && `on node${holders.length > 1 ? "s" : ""} ${holders.toSorted((a, b) => a - b).join(", ")}`,
  ];
  return figure("Checkpoint", `${span(stream.checkpointAge ?? 0)} ago`, facts.filter(Boolean).join(", "));
}

/** The newest that the node has seen, the last one first. */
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
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Number"), h("th", { scope: "col" }, "Complete"),
        h("th", { scope: "col", class: "number" }, "Took"), h("th", { scope: "col", class: "number" }, "Size"))),
      h("tbody", {}, known.toReversed().map(row)))));
}
