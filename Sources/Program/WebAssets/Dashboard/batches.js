// How the batch jobs of a running program are doing.

import { bytes, count, counted, h, span } from "./elements.js";
import { chart, diagnosis, figure, flow, ranges, rate, route, subtasks, track } from "./figures.js";
import { historyOf } from "./node.js";

/** How much of its input it has read, in percent. */
export const percentRead = ({ inputBytes, totalBytes }) =>
  (totalBytes > 0 ? Math.min(100, Math.floor((100 * inputBytes) / totalBytes)) : 0);

/** A section for each batch job of a program; `page` has `render()`. */
export function batchSections(job, page) {
  return (job.progress?.batches ?? []).map((batch) =>
    h("section", { key: `batch ${batch.job}`, class: "panel" },
      h("div", { class: "title" },
        h("h2", {}, batch.job, h("small", {}, `batch job, ${batch.state} for ${span(batch.elapsedMilliseconds)}`)),
        ranges(page)),
      route(batch),
      diagnosis(batch.diagnosis),
      figures(batch, historyOf(job, batch).points, job),
      batch.operators.length ? flow(batch.operators, null) : null,
      subtasks(batch.operators)));
}

function figures(batch, points, job) {
  const size = batch.totalBytes > 0 ? `${bytes(batch.inputBytes)} of ${bytes(batch.totalBytes)}` : "nothing listed yet";
  const besides = [
    batch.spilledBytes > 0 && `${bytes(batch.spilledBytes)} went to disk`,
    batch.rejectedRecords > 0 && `${count(batch.rejectedRecords)} rejected`,
  ];
  return h("dl", { key: "figures", class: "figures" },
    figure("Input", `${percentRead(batch)} %`, `${size}, ${batch.finishedSplitCount} of ${counted(batch.splitCount, "split")}`,
      track(percentRead(batch))),
    figure("Read", rate(batch.inputPerSecond),
      `${bytes(batch.inputBytesPerSecond)}/s, ${counted(batch.inputRecords, "record")} in all`,
      chart(points, "inputPerSecond", "records read per second")),
    figure("Written", rate(batch.outputPerSecond),
      [counted(batch.outputRecords, "result"), ...besides].filter(Boolean).join(", "),
      chart(points, "outputPerSecond", "results written per second")),
    workers(job.workers ?? [], batch));
}

function workers(nodes, batch) {
  const places = [...new Set(nodes)].sort((a, b) => a - b);
  const times = batch.restartCount === 1 ? "once" : `${count(batch.restartCount)} times`;
  const restarts = batch.restartCount > 0 ? `subtasks began again ${times}` : null;
  const where = places.length ? `on node${places.length > 1 ? "s" : ""} ${places.join(", ")}` : "none is known yet";
  return figure("Workers", String(nodes.length), [where, restarts].filter(Boolean).join(", "));
}
