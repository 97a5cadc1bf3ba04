// The metrics of the batch jobs of a running program.

import { bytes, count, counted, duration, h, span } from "./elements.js";
import { diagnosis, metric, flow, graph, ranges, route, stageCharts, subtasks, throughput, track } from "./metrics.js";
import { historyOf } from "./node.js";

/** Returns the percentage of its input that a batch job has read. */
export const percentRead = ({ inputBytes, totalBytes }) =>
  (totalBytes > 0 ? Math.min(100, Math.floor((100 * inputBytes) / totalBytes)) : 0);

/** Renders a section for each batch job of a program. `page` provides `render()`. */
export function batchSections(job, page) {
  return (job.progress?.batches ?? []).map((batch) =>
    h("section", { key: `batch ${batch.job}`, class: "panel" },
      h("div", { class: "title" },
        h("h2", {}, batch.job, h("small", {}, `batch job, ${batch.state} for ${span(batch.elapsedMilliseconds)}`)),
        ranges(page)),
      route(batch),
      diagnosis(batch.diagnosis),
      metrics(batch, historyOf(job, batch).points, job),
      operators(batch.operators),
      stageCharts(batch.operators.map(({ name, inputs }, index) => (inputs ? `Stage ${index + 1}` : name)), historyOf(job, batch).points),
      subtasks(batch.operators)));
}

function metrics(batch, points, job) {
  const size = batch.totalBytes > 0 ? `${bytes(batch.inputBytes)} of ${bytes(batch.totalBytes)}` : "no input found yet";
  const details = [
    batch.spilledBytes > 0 && `${bytes(batch.spilledBytes)} spilled to disk`,
    batch.rejectedRecords > 0 && `${count(batch.rejectedRecords)} rejected`,
  ];
  return h("dl", { key: "metrics", class: "metrics" },
    metric("Input", `${percentRead(batch)} %`, `${size}, ${batch.finishedSplitCount} of ${counted(batch.splitCount, "split")}`,
      track(percentRead(batch))),
    throughput("Read", batch, "input", points, `${bytes(batch.inputBytesPerSecond)}/s, ${counted(batch.inputRecords, "record")} in total`),
    throughput("Written", batch, "output", points, [counted(batch.outputRecords, "result"), ...details].filter(Boolean).join(", ")),
    workers(job.workers ?? [], batch));
}

function workers(nodes, batch) {
  const nodeNumbers = [...new Set(nodes)].sort((a, b) => a - b);
  const times = batch.restartCount === 1 ? "once" : `${count(batch.restartCount)} times`;
  const restarts = batch.restartCount > 0 ? `subtasks restarted ${times}` : null;
  const where = nodeNumbers.length ? `on node${nodeNumbers.length > 1 ? "s" : ""} ${nodeNumbers.join(", ")}` : "none reported yet";
  return metric("Workers", String(nodes.length), [where, restarts].filter(Boolean).join(", "));
}

function operators(list) {
  if (!list.length) return null;
  return list[0].inputs ? stageGraph(list, "stages") : flow(list, null);
}

// The stages of a graph, such as a SQL query. The sizes are in pixels.

const STAGE = { width: 232, height: 104, columnGap: 40, rowGap: 12 };

/** Renders stages as boxes with their rows, time and spills, and a line from each stage to its consumers. */
export function stageGraph(stages, key) {
  const longest = Math.max(...stages.map((stage) => stage.busyMicroseconds));
  const box = (stage, index, style) => stageBox(stage, index, style, longest > 0 && stage.busyMicroseconds === longest);
  return graph(stages, { key, label: "Stages, in the order in which they run", size: STAGE, box });
}

function stageBox(stage, index, style, isLongest) {
  const inputs = stage.inputs.length ? `reads ${stage.inputs.map((input) => input + 1).join(", ")}` : null;
  const spilled = stage.spilledBytes > 0 ? `, ${bytes(stage.spilledBytes)} spilled` : "";
  return h("li", { class: isLongest ? "operator busiest" : "operator", style, title: stage.name },
    h("h3", {}, `Stage ${index + 1}`, inputs ? h("small", {}, inputs) : null),
    // The end of a path identifies a table better than its start.
    h("p", {}, stage.name.replace(/^(scan(?: and join)?) \S+(\/[^/\s]+\/)/, "$1 …$2")),
    h("p", {}, `${counted(stage.records, "row")} in, ${count(stage.outputRecords)} out`),
    h("p", {}, `${duration(stage.busyMicroseconds / 1_000)}${spilled}`));
}
