// The metrics of the batch jobs of a running program.

import { bytes, count, counted, h, span } from "./elements.js";
import { chart, diagnosis, metric, flow, ranges, rate, route, subtasks, track } from "./metrics.js";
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
      batch.operators.length ? flow(batch.operators, null) : null,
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
    metric("Read", rate(batch.inputPerSecond),
      `${bytes(batch.inputBytesPerSecond)}/s, ${counted(batch.inputRecords, "record")} in total`,
      chart(points, "inputPerSecond", "records read per second")),
    metric("Written", rate(batch.outputPerSecond),
      [counted(batch.outputRecords, "result"), ...details].filter(Boolean).join(", "),
      chart(points, "outputPerSecond", "results written per second")),
    workers(job.workers ?? [], batch));
}

function workers(nodes, batch) {
  const nodeNumbers = [...new Set(nodes)].sort((a, b) => a - b);
  const times = batch.restartCount === 1 ? "once" : `${count(batch.restartCount)} times`;
  const restarts = batch.restartCount > 0 ? `subtasks restarted ${times}` : null;
  const where = nodeNumbers.length ? `on node${nodeNumbers.length > 1 ? "s" : ""} ${nodeNumbers.join(", ")}` : "none reported yet";
  return metric("Workers", String(nodes.length), [where, restarts].filter(Boolean).join(", "));
}
