// A trace as a waterfall chart: one row for each span, below its parent.

import { duration, h } from "./elements.js";

/** If a span has many children, only the first and the last ones are shown. */
const FIRST_COUNT = 4;
const LAST_COUNT = 16;
const ROWS_LIMIT = 400;

/** The maximum indentation. A trace that started in another system can have any depth. */
const DEPTH_LIMIT = 12;

export function traceTable({ spans }) {
  if (!spans.length) return h("p", { key: "none" }, "No spans are available for this job.");
  const start = Math.min(...spans.map((span) => span.start));
  const end = Math.max(...spans.map((span) => span.end ?? span.start), start + 1);
  const rows = ordered(spans).map((row, index) => line(row, index, start, end - start));
  return h("div", { key: "trace", class: "scroller" }, h("table", { class: "trace" },
    h("thead", {}, h("tr", {}, h("th", {}, "Span"), h("th", {}, "Process"), h("th", { class: "number" }, "Duration"),
      h("th", {}, `0 to ${duration((end - start) / 1_000)}`))),
    h("tbody", {}, rows)));
}

/** Returns the spans with their depths, children after their parent. A `hidden` row counts omitted spans. */
function ordered(spans) {
  const ids = new Set(spans.map((span) => span.id));
  const parts = Map.groupBy(spans, (span) => (ids.has(span.parent) ? span.parent : null));
  const rows = [];
  const add = (siblings, depth) => {
    const hidden = Math.max(0, siblings.length - FIRST_COUNT - LAST_COUNT);
    siblings.forEach((span, index) => {
      if (hidden > 0 && index === FIRST_COUNT) rows.push({ hidden, depth });
      if ((hidden > 0 && index >= FIRST_COUNT && index < FIRST_COUNT + hidden) || rows.length >= ROWS_LIMIT) return;
      rows.push({ span, depth });
      add(parts.get(span.id) ?? [], Math.min(depth + 1, DEPTH_LIMIT));
    });
  };
  add(parts.get(null) ?? [], 0);
  return rows;
}

function line({ span, depth, hidden }, index, start, whole) {
  const style = { paddingInlineStart: `${depth * 0.9 + 0.25}rem` };
  if (hidden) return h("tr", { key: `hidden ${index}` }, h("td", { style, colspan: 4 }, `… ${hidden} more`));
  const left = (100 * (span.start - start)) / whole;
  const width = (100 * ((span.end ?? start + whole) - span.start)) / whole;
  const kind = span.failure ? "timeline failed" : span.end === undefined ? "timeline open" : "timeline";
  return h("tr", { key: span.id, title: facts(span) },
    h("th", { scope: "row", style }, span.name,
      span.failure ? h("small", { class: "problem" }, span.failure.split("\n")[0]) : null),
    h("td", {}, span.place),
    h("td", { class: "number" },
      span.end === undefined ? "running" : duration(Math.max(0, span.end - span.start) / 1_000)),
    h("td", { class: kind }, h("span", { style: { marginInlineStart: `${left}%`, width: `${Math.max(width, 0)}%` } })));
}

/** Formats the attributes of a span for its tooltip. */
function facts(span) {
  const lines = Object.entries(span.attributes).map(([name, value]) => `${name.replace(/^weir\./, "")}: ${value}`);
  return lines.sort().join("\n");
}
