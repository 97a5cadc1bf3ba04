// The components that streams and batch jobs share: metrics, charts, operators and subtasks.

import { tickText, ticks } from "./charts.js";
import { bytes, count, counted, h, span } from "./elements.js";

const CHART_WIDTH = 240;
const CHART_HEIGHT = 40;
const CHART_MILLISECONDS = 60_000;

/** The number of stages for which a node keeps a history. */
const STAGE_CHARTS_LIMIT = 16;

/** A rate is an average over at least this time. Below `SLOW_PER_SECOND`, the current rate covers up to five minutes. */
const RATE_MILLISECONDS = 5_000;
const SLOW_PER_SECOND = 10;
const SLOW_RATE_MILLISECONDS = 300_000;

/** A chart's line is interrupted if two samples are further apart than this. */
const GAP_MILLISECONDS = 60_000;

/** The lag beyond which the date of a watermark is shown instead. */
const LAG_MILLISECONDS_LIMIT = 48 * 3_600_000;

/** The busiest operator is highlighted only if it is at least this busy. */
const BUSY_PERCENT = 30;

/** The time ranges of the charts, in minutes. */
const RANGES = [[60, "1 h"], [5, "5 min"]];
let range = RANGES[0][0];

/** Renders the time range selector. `page` provides `render()`. */
export function ranges(page) {
  const choose = (minutes) => () => {
    range = minutes;
    page.render();
  };
  return h("div", { key: "ranges", class: "choice", role: "group", "aria-label": "Time range of the charts" },
    RANGES.map(([minutes, text]) =>
      h("button", { key: text, type: "button", "aria-pressed": String(range === minutes), onclick: choose(minutes) },
        text)));
}

/** Lists the reasons why a job is slow, lagging or stuck, most important first. */
export function diagnosis(verdicts) {
  return h("ul", { key: "verdicts", class: "verdicts" },
    verdicts.map(({ weight, text }) => h("li", { class: `verdict ${weight}` }, text)));
}

/** Renders the input and output of a job. */
export function route({ input, output }) {
  if (!input && !output) return null;
  return h("p", { key: "route", class: "route" },
    h("span", { class: "quiet" }, "reads "), input ?? "", h("span", { class: "quiet" }, " writes "), output ?? "");
}

/** `0.041/s`, `2.5/s`, `1.25 k/s`. */
export function rate(value) {
  if (value === null || value === undefined) return "–";
  return `${value < SLOW_PER_SECOND ? Number(value.toPrecision(2)) : count(value)}/s`;
}

export function metric(name, value, detail, drawing) {
  return h("div", { key: name }, h("dt", {}, name), h("dd", { class: "value" }, value), h("dd", {}, detail),
    drawing ? h("dd", { class: "chart" }, drawing) : null);
}

/**
 * Returns the rates at which a running total has grown, each over at least `RATE_MILLISECONDS`.
 *
 * `reported` returns the whole number per second of a node that keeps no totals.
 */
export function rates(history, total, reported = () => null) {
  let start = 0;
  return history.map((point, index) => {
    // A restart resets the total.
    if (!(total(point) >= total(history[Math.max(0, index - 1)]))) start = index;
    while (start < index && point.at - history[start + 1].at >= RATE_MILLISECONDS) start += 1;
    const time = point.at - history[start].at;
    return { at: point.at, value: time > 0 ? (1_000 * (total(point) - total(history[start]))) / time : reported(point) };
  });
}

/** Renders the records that a job reads or writes per second; `side` is "input" or "output". */
export function throughput(name, part, side, history, detail) {
  const [total, reported] = ["Records", "PerSecond"].map((suffix) => (point) => point[side + suffix]);
  // The node rounds down over a few seconds, which hides a slow or intermittent flow.
  const first = history.find((point) => point.at >= part.writtenAt - SLOW_RATE_MILLISECONDS && total(point) <= total(part));
  const isSlow = reported(part) < SLOW_PER_SECOND && first?.at <= part.writtenAt - RATE_MILLISECONDS;
  const value = isSlow ? (1_000 * (total(part) - total(first))) / (part.writtenAt - first.at) : reported(part);
  return metric(name, rate(value), detail, chart(rates(history, total, reported), `records ${name.toLowerCase()} per second`));
}

/** Renders a chart of the records that each of the named sources and stages receives. */
export function stageCharts(names, history) {
  if (!names.length) return null;
  return h("details", { key: "stage charts", class: "stage-charts", open: true },
    h("summary", {}, "Records received per second"),
    h("dl", { class: "metrics" }, names.slice(0, STAGE_CHARTS_LIMIT).map((name, index) =>
      h("div", { key: index }, h("dt", { title: name }, name), h("dd", { class: "chart" },
        chart(rates(history, (point) => point.received?.[index]), `records that ${name} received per second`))))),
    names.length > STAGE_CHARTS_LIMIT ? h("p", { class: "quiet" }, `Only the first ${STAGE_CHARTS_LIMIT} stages are shown.`) : null);
}

/** Renders values over time as a line chart that spans at least a minute, with a y axis that starts at 0. */
export function chart(samples, what) {
  const now = samples.at(-1)?.at ?? 0;
  const points = samples.filter(({ at, value }) => at >= now - range * 60_000 && Number.isFinite(value));
  const time = Math.max(CHART_MILLISECONDS, now - (points[0]?.at ?? now));
  const marks = ticks(points.map(({ value }) => value), 2);
  const down = (value) => 1 - value / marks.at(-1);
  const x = (point) => (CHART_WIDTH * (1 - (now - point.at) / time)).toFixed(1);
  const y = (point) => (CHART_HEIGHT * down(point.value)).toFixed(1);
  const runs = segments(points).filter((run) => run.length > 1);
  const line = (run) => `M${run.map((point) => `${x(point)} ${y(point)}`).join("L")}`;
  const area = (run) => `${line(run)}V${CHART_HEIGHT}H${x(run[0])}Z`;
  const minutes = `${Math.round(time / 60_000)} min`;
  const viewBox = `0 0 ${CHART_WIDTH} ${CHART_HEIGHT}`;
  return [
    h("div", { class: "plot" },
      h("div", {}, marks.map((value) => h("div", { class: "tick", style: { top: `${100 * down(value)}%` } }, h("small", {}, tickText(value))))),
      h("svg", { viewBox, preserveAspectRatio: "none", role: "img", "aria-label": `${what} in the last ${minutes}` },
        h("path", { class: "area", d: runs.map(area).join("") }), h("path", { class: "line", d: runs.map(line).join("") }))),
    h("div", { class: "range" }, h("small", {}, `${minutes} ago`), h("small", {}, "now")),
  ];
}

/** Splits the points into segments without gaps. */
function segments(points) {
  const runs = [];
  for (const point of points) {
    const last = runs.at(-1);
    if (last && point.at - last.at(-1).at <= GAP_MILLISECONDS) last.push(point);
    else runs.push([point]);
  }
  return runs;
}

// Operators, from the source to the sink.

/** Renders the operators. `now` is the time of the measurement, or null if the job has no event time. */
export function flow(operators, now) {
  const busiest = busiestOf(operators);
  return h("ol", { key: "flow", class: "flow", "aria-label": "Operators, from the source to the sink" },
    operators.map((operator) => h("li", {}, box(operator, operator === busiest, now))));
}

export function busiestOf(operators) {
  const most = Math.max(BUSY_PERCENT, ...operators.map((operator) => operator.busyPercent));
  return operators.find((operator) => operator.busyPercent === most);
}

function box(operator, isBusiest, now) {
  return h("div", { class: isBusiest ? "operator busiest" : "operator" },
    h("h3", {}, operator.name, isBusiest ? h("small", {}, "busiest") : null),
    h("p", {}, `${counted(operator.records, "record")}, ${bytes(operator.bytes)}`),
    load(operator, now));
}

/** Renders an operator's utilisation and, unless `now` is null, its backpressure and watermark. */
export function load({ busyPercent, pressurePercent, watermark }, now) {
  if (now === null) return bar("busy", busyPercent);
  return [bar("busy", busyPercent), bar("blocked", pressurePercent),
    h("p", {}, Number.isFinite(watermark) ? eventTime(watermark, now) : "no watermark")];
}

/** Formats a watermark as a lag, or as a date if it is old. */
export function eventTime(watermark, now) {
  const time = Number(watermark);
  const date = now - time > LAG_MILLISECONDS_LIMIT && new Date(time).toJSON();
  return date ? date.replace(/T(\d\d:\d\d).*/, " $1 UTC") : `${span(now - time)} behind`;
}

function bar(name, percent) {
  return h("p", { key: name, class: `bar ${name}` }, h("span", {}, name), track(percent),
    h("span", { class: "percent" }, `${percent} %`));
}

export function track(percent) {
  return h("span", { class: "track" }, h("span", { style: { width: `${Math.min(percent, 100)}%` } }));
}

/** Returns the column and row of each vertex, and the cells through which each edge passes, which no vertex occupies. */
function layOut(vertices) {
  const distances = vertices.map(() => 0);
  for (let index = vertices.length - 1; index >= 0; index--) {
    for (const input of vertices[index].inputs) distances[input] = Math.max(distances[input], distances[index] + 1);
  }
  const longest = Math.max(...distances);
  const nextRows = new Array(longest + 1).fill(0);
  const occupy = (column, wanted) => {
    const row = Math.max(nextRows[column], wanted);
    nextRows[column] = row + 1;
    return { column, row };
  };
  const cells = [];
  const edges = [];
  for (const [index, { inputs }] of vertices.entries()) {
    const column = inputs.length ? 1 + Math.max(...inputs.map((input) => cells[input].column)) : longest - distances[index];
    const paths = inputs.map((input) => {
      const path = [cells[input]];
      while (path.at(-1).column + 1 < column) path.push(occupy(path.at(-1).column + 1, path.at(-1).row));
      return path;
    });
    cells.push(occupy(column, paths.length ? Math.min(...paths.map((path) => path.at(-1).row)) : 0));
    edges.push(...paths.map((path) => [...path, cells[index]]));
  }
  return { cells, edges };
}

/** Renders vertices with arrows from their `inputs`. `size` is in pixels, and `box(vertex, index, style)` returns a list item. */
export function graph(vertices, { key, label, size, box }) {
  const { cells, edges } = layOut(vertices);
  const x = ({ column }) => column * (size.width + size.columnGap);
  const y = ({ row }) => row * (size.height + size.rowGap);
  const [width, height] = [x, y].map((axis, index) =>
    [...cells, ...edges.flat()].reduce((most, cell) => Math.max(most, axis(cell)), 0) + [size.width, size.height][index]);
  const arrow = (path) => {
    const curves = path.slice(1).map((to, index) => {
      const [from, end, middle] = [y(path[index]) + size.height / 2, y(to) + size.height / 2, x(to) - size.columnGap / 2];
      return `${index ? "L" : "M"}${x(to) - size.columnGap} ${from}C${middle} ${from} ${middle - 6} ${end} ${x(to) - 6} ${end}h6`;
    });
    return `${curves.join("")}m-6 -4l6 4l-6 4`;
  };
  const style = (cell) => ({ left: `${x(cell)}px`, top: `${y(cell)}px`, width: `${size.width}px`, height: `${size.height}px` });
  return h("div", { key, class: "scroller", tabindex: 0 },
    h("div", { class: "stages", style: { width: `${width}px`, height: `${height}px` } },
      h("svg", { width, height, "aria-hidden": "true" }, edges.map((path) => h("path", { d: arrow(path) }))),
      h("ol", { "aria-label": label }, vertices.map((vertex, index) => box(vertex, index, style(cells[index]))))));
}

/** Renders the input of each subtask, which reveals key skew. `ended` names the job if it is no longer busy. */
export function subtasks(operators, ended = null) {
  const known = operators.filter((operator) => operator.subtasks?.length && operator.subtaskCount > 1);
  if (!known.length) return null;
  return h("details", { key: `subtasks ${ended}` },
    h("summary", {}, "Subtasks"),
    h("div", { class: "scroller" }, h("table", { class: "subtasks" },
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Operator"), h("th", { scope: "col" }, "Subtask"),
        h("th", { scope: "col", class: "number" }, "Records"), h("th", { scope: "col", class: "share" }, "Share"),
        h("th", { scope: "col", class: "number" }, "Bytes"), ended ? null : h("th", { scope: "col", class: "number" }, "Busy"))),
      known.map((operator, key) => h("tbody", { key }, operator.subtasks.map((subtask, index) =>
        subtaskRow(operator, subtask, index, ended)))))),
    known.some((operator) => operator.subtaskCount > operator.subtasks.length)
      ? h("p", { key: "rest", class: "quiet" }, "Only the subtasks that received the most input are shown.") : null);
}

function subtaskRow(operator, subtask, index, ended) {
  const share = operator.records > 0 ? (100 * subtask.records) / operator.records : 0;
  return h("tr", { key: subtask.number },
    h("th", { scope: "row" }, index === 0 ? operator.name : ""),
    h("td", {}, `${subtask.number}`),
    h("td", { class: "number" }, count(subtask.records)),
    h("td", { class: "share" }, h("span", { class: "bar" }, track(share),
      h("span", { class: "percent" }, `${Math.round(share)} %`))),
    h("td", { class: "number" }, bytes(subtask.bytes)),
    ended ? null : h("td", { class: "number" }, `${subtask.busyPercent} %`));
}
