// The SQL page: the catalog, an editor, and the result of the last query.

import { chart, isNumeric } from "./charts.js";
import { badge, bytes, counted, duration, h } from "./elements.js";
import { graphPanel, viewBadge } from "./graph.js";
import { Problem, known, request } from "./node.js";

const DRAFT_KEY = "weir-sql";
const ROWS_LIMIT = 1_000;
const CELLS_LIMIT = 20_000;
const CELL_CHARACTERS = 200;
const OBJECTS_LIMIT = 200;

/** Longer text is not highlighted, because typing would become slow. */
const HIGHLIGHT_CHARACTERS = 20_000;

/** A live query pauses for at least this long, and for `PAUSE_FACTOR` times its own duration. */
const PAUSE_MILLISECONDS = 1_000;
const PAUSE_FACTOR = 4;

/** The draft is not saved if it might contain a credential. */
const SENSITIVE = /secret|passw|token|key|jaas|:\/\//i;

const state = {
  text: sessionStorage.getItem(DRAFT_KEY) ?? "",
  /** The last query: its text, its offset in the editor, and its result or error. */
  query: null,
  /** The user's choice, or null to follow only queries that mention a materialized view. */
  isLive: null,
  display: "Table",
  axes: {},
  order: null,
  filter: "",
  /** The relation that the address of the page names. */
  linked: undefined,
};

const editor = () => document.getElementById("sql-text");
const objects = () => known.catalog?.objects ?? [];

/** Renders the page. `linked` is the name of a relation to show, and `page` provides `render()` and `poll()`. */
export function sqlView(linked, page) {
  if (known.catalog && state.linked !== linked) {
    state.linked = linked;
    if (objects().some(({ name }) => name === linked)) queueMicrotask(() => preview(linked, page));
  }
  const address = known.cluster?.sql?.match(/^\[?(.*?)\]?:(\d+)$/);
  const host = address && (["0.0.0.0", "::"].includes(address[1]) ? location.hostname : address[1]);
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "SQL"),
      address ? h("code", { class: "facts" }, `psql -h ${host} -p ${address[2]} weir`) : null),
    h("div", { key: "workbench", class: "workbench" }, editorPanel(page), resultPanel(page), catalogPanel(page)),
    graphPanel(),
  ];
}

// Running queries.

function isLive({ sql, result }) {
  const words = new Set(sql.toLowerCase().replaceAll('"', "").split(/[^\p{L}\p{N}_.]+/u));
  const readsView = () => objects().some(({ kind, name }) => kind === "materialized view" && words.has(name.toLowerCase()));
  return Boolean(result?.readOnly && result.columns.length) && (state.isLive ?? readsView());
}

/** Runs the selected text, or all text if none is selected. */
function run(page) {
  const { selectionStart: start, selectionEnd: end, value } = editor();
  const [sql, offset] = start < end ? [value.slice(start, end), start] : [value, 0];
  if (!sql.trim() || state.query?.isRunning) return;
  state.query?.abort.abort();
  state.query = { sql, offset, source: value, isRunning: true, abort: new AbortController() };
  state.order = null;
  page.render();
  follow(state.query, page);
}

async function follow(query, page) {
  await execute(query, page);
  if (!query.result?.readOnly) return page.poll();
  while (state.query === query) {
    await new Promise((resolve) => setTimeout(resolve, Math.max(PAUSE_MILLISECONDS, PAUSE_FACTOR * query.milliseconds)));
    if (state.query === query && isLive(query) && editor() && !document.hidden) await execute(query, page);
  }
}

async function execute(query, page) {
  const startedAt = performance.now();
  // With `readOnly`, the node itself ensures that a repetition changes nothing.
  const body = { sql: query.sql, values: "text", limit: ROWS_LIMIT, readOnly: Boolean(query.result) };
  try {
    const result = await request("POST", "/v1/sql", { body, signal: query.abort.signal });
    Object.assign(query, { previous: query.result, result, error: null });
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    query.error = query.abort.signal.aborted ? null : error;
  }
  Object.assign(query, { isRunning: false, milliseconds: performance.now() - startedAt });
  page.render();
}

function setText(text, page) {
  state.text = text;
  sessionStorage.setItem(DRAFT_KEY, SENSITIVE.test(text) || text.length > HIGHLIGHT_CHARACTERS ? "" : text);
  page.render();
}

function preview(name, page) {
  const quoted = (part) => (/^[a-z_][a-z0-9_]*$/.test(part) && !KEYWORDS.has(part) ? part : `"${part.replaceAll('"', '""')}"`);
  const text = `SELECT * FROM ${name.split(".").map(quoted).join(".")}`;
  editor().focus();
  editor().select();
  // Unlike an assignment, this command can be undone.
  if (!document.execCommand("insertText", false, text)) editor().value = text;
  setText(text, page);
  run(page);
}

// The editor.

const KEYWORDS = new Set(`all and as asc between by case cast copy create cross desc describe distinct drop else end
  except exists explain false filter for from full function group having if in inner insert intersect interval into is
  join left like limit materialized not null offset on or order over partition primary qualify refresh replace right
  schema secret select set show table then to true union user using values view watermark when where window with`.split(/\s+/));
const TOKENS = /(--.*|\/\*[^]*?(?:\*\/|$))|('[^']*'?|\d[\d.]*)|"[^"]*"?|[\p{L}\p{N}_]+|[^]/gu;

function highlighted(text) {
  if (text.length > HIGHLIGHT_CHARACTERS) return text;
  return [...text.matchAll(TOKENS)].map(([token, comment, literal]) =>
    h("span", { class: comment ? "quiet" : literal ? "literal" : KEYWORDS.has(token.toLowerCase()) && "keyword" }, token));
}

/** Returns the editor's range for the current error. The node counts code points, but strings count UTF-16 units. */
function errorRange() {
  const { error, sql, offset, source } = state.query ?? {};
  const { position, length } = error?.document ?? {};
  if (!position || source !== state.text) return null;
  const index = (count) => offset + [...sql].slice(0, count).join("").length;
  return [index(position - 1), index(position - 1 + Math.max(length, 1))];
}

function editorPanel(page) {
  const { text, query } = state;
  const range = errorRange();
  const cancel = () => state.query?.isRunning && state.query.abort.abort();
  const onkeydown = (event) => {
    if (event.key === "Escape") cancel();
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    run(page);
  };
  return h("section", { key: "editor", class: "panel query", onkeydown },
    h("div", { class: "code" },
      h("pre", { class: "marks", "aria-hidden": "true" },
        range && [text.slice(0, range[0]), h("mark", {}, text.slice(...range) || " "), text.slice(range[1])]),
      h("pre", { "aria-hidden": "true" }, highlighted(text), "\n"),
      h("textarea", {
        id: "sql-text", value: text, "aria-label": "SQL statements", "aria-invalid": range && "true",
        "aria-describedby": "sql-error", placeholder: "SELECT * FROM weir.views", spellcheck: "false",
        autocapitalize: "off", autocomplete: "off", oninput: (event) => setText(event.target.value, page),
      })),
    h("div", { id: "sql-error", role: "alert" }, query?.error ? errorBox(query.error, range) : null),
    h("div", { class: "buttons" },
      h("button", { class: "primary", onclick: () => run(page) }, query?.isRunning ? "Running…" : "Run"),
      query?.isRunning ? h("button", { key: "cancel", onclick: cancel }, "Cancel") : null,
      h("small", { key: "keys" }, "Ctrl+Enter runs the text or the selection.")));
}

function errorBox({ message, document: { hint, sqlstate } = {} }, range) {
  const lines = range && state.text.slice(0, range[0]).split("\n");
  const jump = () => {
    editor().focus();
    editor().setSelectionRange(range[0], range[0]);
  };
  return h("div", { class: "failure" },
    h("p", { class: "problem" }, message),
    hint ? h("p", {}, hint) : null,
    h("small", {},
      range && [h("button", { class: "link", onclick: jump }, `Line ${lines.length}, column ${[...lines.at(-1)].length + 1}`), " · "],
      sqlstate && `SQLSTATE ${sqlstate}`));
}

// The result.

function resultPanel(page) {
  const { query } = state;
  const panel = (...children) => h("section", { key: "result", class: "panel result", "aria-label": "Result" }, children);
  const result = query?.result;
  const notices = result?.notices.map((notice) => h("p", { class: "verdict warning" }, notice));
  if (!result?.columns.length) return panel(h("p", { class: "placeholder", role: "status" }, outcome(query)), notices);
  const change = (name, value) => {
    state[name] = value;
    page.render();
  };
  const isFollowed = isLive(query);
  const size = result.truncated ? `first ${ROWS_LIMIT.toLocaleString("en")} rows` : counted(result.rowCount, "row");
  return panel(
    h("div", { key: "tools", class: "head" },
      h("h2", {}, "Result", h("small", {}, query.error ? "outdated" : `${size} in ${duration(query.milliseconds)}`)),
      h("div", { class: "buttons" },
        h("div", { class: "choice", role: "group", "aria-label": "Display" }, ["Table", "Line", "Bar"].map((name) =>
          h("button", { "aria-pressed": String(state.display === name), onclick: () => change("display", name) }, name))),
        h("div", { class: "choice" }, h("button", {
          "aria-pressed": String(isFollowed), disabled: !result.readOnly, onclick: () => change("isLive", !isFollowed),
          title: result.readOnly ? "Repeat the query" : "Statements that change something are not repeated",
        }, badge(isFollowed ? "running" : "submitted", "Live"))))),
    notices,
    state.display === "Table" ? table(query, change) : chart(state.display, result.columns, sorted(result), state.axes, page));
}

function outcome(query) {
  if (!query) return "Run a query, or choose a relation in the catalog.";
  if (query.isRunning) return "Running…";
  if (query.result) return `${query.result.command} finished in ${duration(query.milliseconds)}.`;
  return query.error ? "There is no result." : "The request was cancelled. A change of the catalog continues if it has started.";
}

function sorted({ columns, rows }) {
  const column = columns.find(({ name }) => name === state.order?.name);
  if (!column) return rows;
  // Numbers that round to the same double are ordered by their digits.
  const compare = isNumeric(column) ? (a, b) => a - b || Math.sign(a) * (a.length - b.length || a.localeCompare(b))
    : (a, b) => a.localeCompare(b);
  return rows.toSorted(({ [column.name]: a }, { [column.name]: b }) =>
    (a === null || b === null ? (a === null) - (b === null) : state.order.sign * compare(a, b)));
}

/** The last table, which is reused so that typing does not rebuild it. */
let drawn = {};

function table({ result, previous }, change) {
  const { columns } = result;
  const { order } = state;
  if (drawn.result === result && drawn.order === order) return drawn.node;
  const rows = sorted(result).slice(0, CELLS_LIMIT / columns.length);
  const before = previous && sorted(previous);
  const heading = (column) => {
    const sign = order?.name === column.name ? order.sign : 0;
    const next = sign < 0 ? null : { name: column.name, sign: sign ? -1 : 1 };
    return h("th", { scope: "col", class: isNumeric(column) && "number", "aria-sort": [null, "ascending", "descending"].at(sign) },
      h("button", { class: "link", title: "Sort the loaded rows", onclick: () => change("order", next) }, column.name),
      h("small", {}, column.type.toLowerCase()));
  };
  const cell = (column, value, old) => h("td", { class: isNumeric(column) && "number" },
    h("div", { key: value, class: before && old !== value && "changed" },
      value === null ? h("i", { class: "quiet" }, "NULL")
        : value.length > CELL_CHARACTERS ? h("details", {}, h("summary", {}, `${value.slice(0, 60)}…`), value) : value));
  const node = h("div", { key: "table", class: "grid", tabindex: 0, role: "region", "aria-label": "Rows" },
    h("table", {}, h("thead", {}, h("tr", {}, columns.map(heading))),
      h("tbody", {}, rows.map((row, index) =>
        h("tr", {}, columns.map((column) => cell(column, row[column.name], before?.[index]?.[column.name])))))),
    rows.length < result.rowCount ? h("p", { class: "quiet" }, `Only ${rows.length} of these wide rows are shown.`) : null);
  drawn = { result, order, node };
  return node;
}

// The catalog.

const KINDS = [
  ["materialized view", "Materialized views"], ["view", "Views"], ["table", "Tables"], ["function", "Functions"],
  ["unreadable", "Unreadable objects"],
];

function catalogPanel(page) {
  const all = objects().filter(({ kind }) => kind !== "schema");
  const found = all.filter(({ name }) => name.toLowerCase().includes(state.filter.toLowerCase()));
  const shown = found.slice(0, OBJECTS_LIMIT);
  const oninput = (event) => {
    state.filter = event.target.value;
    page.render();
  };
  const remark = !known.catalog ? "Loading the catalog…"
    : !all.length ? "The catalog is empty. Add to it with CREATE TABLE or CREATE MATERIALIZED VIEW."
      : shown.length < all.length ? `${shown.length} of ${all.length} objects are shown.` : null;
  return h("section", { key: "catalog", class: "panel catalog" },
    h("h2", {}, "Catalog"),
    h("input", { type: "search", "aria-label": "Filter the catalog", placeholder: "Filter", value: state.filter, oninput }),
    KINDS.map(([kind, title]) => {
      const own = shown.filter((object) => object.kind === kind);
      return own.length ? h("div", { key: kind }, h("h3", {}, title), own.map((object) => entry(object, all, page))) : null;
    }),
    remark && h("p", { key: "remark", class: "quiet" }, remark));
}

function reveal(name, page) {
  const find = () => document.getElementById(`object ${name}`);
  if (!find()) state.filter = document.querySelector(".catalog input").value = name;
  page.render();
  requestAnimationFrame(() => {
    find()?.setAttribute("open", "");
    find()?.firstChild.focus();
  });
}

function entry({ name, kind, columns, definition, dependencies }, all, page) {
  const view = known.catalog.views.find((other) => other.name === name);
  const inputs = all.filter((other) => dependencies.includes(other.name));
  const links = (title, others) => (others.length ? h("p", { key: title }, `${title} `, others.map((other, index) =>
    [index ? ", " : null, h("button", { class: "link", onclick: () => reveal(other.name, page) }, other.name)])) : null);
  return h("details", { key: name, id: `object ${name}` },
    h("summary", {}, h("span", {}, name), view ? viewBadge(view) : null,
      inputs.length ? h("small", {}, `from ${inputs.map((other) => other.name).join(", ")}`) : null),
    h("div", { class: "object" },
      view?.error ?? view?.warnings ? h("p", { key: "error", class: "problem" }, view.error ?? view.warnings) : null,
      h("dl", { key: "columns" }, columns.map((column) => [h("dt", {}, column.name), h("dd", {}, column.type.toLowerCase())])),
      links("Reads", inputs),
      links("Used by", all.filter((other) => other.dependencies.includes(name))),
      view?.job ? h("p", { key: "job" }, h("a", { href: `#/jobs/${encodeURIComponent(view.job)}` }, view.job),
        view.bytes === null ? null : ` · ${bytes(view.bytes)}`) : null,
      h("pre", { key: "definition", class: "lines", tabindex: 0 }, definition),
      kind === "function" ? null : h("button", { key: "rows", onclick: () => preview(name, page) }, "Show rows")));
}
