// Line and bar charts of a query's result. Values are converted to numbers only to position them.

import { h } from "./elements.js";

const SERIES_LIMIT = 6;
const BARS_LIMIT = 50;

export const isNumeric = ({ type }) => /^(INTEGER|BIGINT|DOUBLE|DECIMAL\([\d, ]+\))$/.test(type);
const isTime = ({ type }) => /^(DATE|TIMESTAMP[A-Z ]*)$/.test(type);
const number = (text) => (text === null ? NaN : Number(text));
const percent = (fraction) => `${100 * fraction}%`;
const remark = (text) => h("p", { key: text, class: "quiet" }, text);

/** Renders a chart with its controls. `axes` holds the columns that the user has chosen. */
export function chart(kind, columns, rows, axes, page) {
  const numeric = columns.filter(isNumeric);
  if (!numeric.length || !rows.length) {
    return h("p", { key: "none", class: "placeholder" }, "A chart needs at least one row and one numeric column.");
  }
  const chosen = (axis, among) => among.find(({ name }) => name === axes[axis]);
  const x = chosen("x", columns) ?? columns.find(isTime) ?? columns[0];
  const y = chosen("y", numeric) ?? numeric.findLast((column) => column !== x) ?? x;
  const others = columns.filter((column) => column !== x && column !== y);
  const repeatsX = new Set(rows.map((row) => row[x.name])).size < rows.length;
  const group = chosen("group", others) ?? (repeatsX && axes.group !== "" ? others.find((column) => !isNumeric(column)) : null);
  const select = (title, axis, current, among) => {
    const onchange = (event) => {
      axes[axis] = among[event.target.selectedIndex].name;
      page.render();
    };
    return h("label", {}, title, h("select", { key: among.map(({ name }) => name).join(), onchange },
      among.map(({ name }) => h("option", { selected: name === (current?.name ?? "") }, name || "none"))));
  };
  return h("div", { key: kind, class: "figure" },
    h("div", { class: "axes" }, select(kind === "Bar" ? "Label" : "X axis", "x", x, columns), select("Value", "y", y, numeric),
      select("Series", "group", group, [{ name: "" }, ...others])),
    kind === "Bar" ? bars(rows, x, y, group) : lines(rows, x, y, group, axes, page));
}

function bars(rows, x, y, group) {
  const shown = rows.slice(0, BARS_LIMIT);
  const values = shown.map((row) => (Number.isFinite(number(row[y.name])) ? number(row[y.name]) : 0));
  const low = Math.min(0, ...values);
  const span = Math.max(0, ...values) - low || 1;
  const groups = [...new Set(shown.map((row) => group && row[group.name]))];
  return [
    h("ol", { class: "bars" }, shown.map((row, index) => {
      const label = [x, group].filter(Boolean).map(({ name }) => row[name] ?? "NULL").join(" · ");
      const style = { marginLeft: percent((Math.min(0, values[index]) - low) / span), width: percent(Math.abs(values[index]) / span) };
      return h("li", {}, h("span", { title: label }, label),
        h("div", {}, h("div", { class: `series-${groups.indexOf(group && row[group.name]) % SERIES_LIMIT}`, style })),
        h("span", { class: "number" }, row[y.name] ?? "NULL"));
    })),
    shown.length < rows.length ? remark(`The first ${BARS_LIMIT} of ${rows.length} rows are shown.`) : null,
  ];
}

/** Returns round numbers that enclose the values and zero, with at most about `steps` intervals between them. */
export function ticks(values, steps = 5) {
  const [low, high] = [Math.min(0, ...values), Math.max(0, ...values)];
  const rough = Math.max(high / steps - low / steps || 1 / steps, 1e-300);
  const step = [1, 2, 5, 10, 20].map((factor) => factor * 10 ** Math.floor(Math.log10(rough))).find((size) => size >= rough);
  const first = Math.floor(low / step);
  return Array.from({ length: Math.max(2, Math.ceil(high / step) - first + 1) }, (_, index) => (first + index) * step);
}

export function tickText(value) {
  const isExtreme = value !== 0 && (Math.abs(value) >= 1e15 || Math.abs(value) < 1e-4);
  return value.toLocaleString("en", { notation: isExtreme ? "scientific" : "compact", maximumSignificantDigits: 3 });
}

function milliseconds(text) {
  const [, day, time = "00:00", hours = "+00", minutes = ":00"] = text?.match(/^(\S+)(?: ([\d:.]+)([+-]\d\d)?(:\d\d)?)?$/) ?? [];
  return Date.parse(`${day}T${time}${hours}${minutes}`);
}

function lines(rows, x, y, group, axes, page) {
  const labels = [...new Set(rows.map((row) => row[x.name]))];
  const position = isNumeric(x) ? number : isTime(x) ? milliseconds : (label) => labels.indexOf(label);
  const names = group ? [...new Set(rows.map((row) => row[group.name] ?? "NULL"))].sort() : [y.name];
  const points = rows
    .map((row) => ({
      at: position(row[x.name]), label: row[x.name] ?? "NULL", value: number(row[y.name]), text: row[y.name] ?? "NULL",
      series: group ? names.indexOf(row[group.name] ?? "NULL") : 0,
    }))
    .filter(({ at, series }) => Number.isFinite(at) && series < SERIES_LIMIT).sort((a, b) => a.at - b.at);
  if (!points.length) return remark(`The column ${x.name} has no finite values.`);
  const [first, last] = [points[0], points.at(-1)];
  const marks = ticks(points.map(({ value }) => value).filter(Number.isFinite));
  const across = (at) => (last.at > first.at ? (at - first.at) / (last.at - first.at) : 0.5);
  const down = (value) => (marks.at(-1) - value) / (marks.at(-1) - marks[0]) || 0;
  // A NULL interrupts the line. An isolated point is drawn as a short dash.
  const path = (own) => own.map(({ at, value }, index) => {
    const [hasPrevious, isDrawn, hasNext] = [-1, 0, 1].map((step) => Number.isFinite(own[index + step]?.value));
    const place = `${1_000 * across(at)} ${1_000 * down(value)}`;
    return !isDrawn ? "" : hasPrevious ? `L${place}` : hasNext ? `M${place}` : `M${place}m-6 0h12`;
  }).join("");
  const current = points.find(({ at }) => at === axes.cursor) ?? last;
  const selected = points.filter(({ at }) => at === current.at);
  const move = (point) => {
    axes.cursor = point?.at;
    page.render();
  };
  const onpointermove = (event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const distance = ({ at }) => Math.abs(across(at) - (event.clientX - left) / width);
    move(points.reduce((a, b) => (distance(b) < distance(a) ? b : a)));
  };
  const onkeydown = ({ key }) => {
    if (key === "ArrowLeft") move(points.findLast(({ at }) => at < current.at) ?? first);
    if (key === "ArrowRight") move(points.find(({ at }) => at > current.at));
  };
  const shown = names.slice(0, SERIES_LIMIT);
  const label = `${y.name} by ${x.name}; the arrow keys select a point`;
  return [
    h("div", { class: "plot", tabindex: 0, role: "img", "aria-label": label, onpointermove, onkeydown, onpointerleave: () => move() },
      h("div", {}, marks.map((value) => h("div", { class: "tick", style: { top: percent(down(value)) } }, h("small", {}, tickText(value))))),
      h("svg", { viewBox: "0 0 1000 1000", preserveAspectRatio: "none" }, shown.map((_, index) =>
        h("path", { class: `series-${index}`, d: path(points.filter(({ series }) => series === index)) }))),
      selected.filter(({ value }) => Number.isFinite(value)).map(({ at, value, series }) =>
        h("i", { class: `series-${series}`, style: { left: percent(across(at)), top: percent(down(value)) } }))),
    h("div", { class: "range" }, h("small", {}, first.label), h("small", {}, last.label)),
    h("ul", { class: "legend" }, h("li", { class: "quiet" }, `${x.name} ${current.label}`), shown.map((name, index) =>
      h("li", {}, h("i", { class: `series-${index}` }), name, " ", h("b", {}, selected.find(({ series }) => series === index)?.text ?? "–")))),
    shown.length < names.length ? remark(`The first ${SERIES_LIMIT} of ${names.length} series are shown.`) : null,
  ];
}
