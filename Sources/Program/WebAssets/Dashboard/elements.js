// The building blocks of views: a small virtual DOM, number formatting, and confirmation dialogs.

const SVG_TAGS = new Set(["svg", "path"]);

/** The virtual node that each DOM element was last updated from. */
const descriptions = new WeakMap();

/** Creates a virtual node. Strings in `children` are rendered as plain text; null and false are skipped. */
export function h(tag, properties, ...children) {
  return { tag, key: properties?.key, properties: properties ?? {}, children };
}

/** Updates the children of an element. Only differences are applied, which preserves focus and selection. */
export function patch(parent, children) {
  const wanted = children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);
  let cursor = parent.firstChild;
  let keys = null;
  for (const child of wanted) {
    if (cursor && !fits(cursor, child)) {
      keys ??= new Set(wanted.map((other) => other.key));
      while (cursor && !fits(cursor, child) && !isKept(cursor, keys)) cursor = remove(cursor);
    }
    if (cursor && fits(cursor, child)) {
      update(cursor, child);
      cursor = cursor.nextSibling;
    } else {
      const node = create(child);
      update(node, child);
      parent.insertBefore(node, cursor);
    }
  }
  while (cursor) cursor = remove(cursor);
}

function remove(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

/** Returns whether the node's key is still in use. Nodes never move: if two swap places, one is recreated. */
function isKept(node, keys) {
  const key = descriptions.get(node)?.key;
  return key !== undefined && keys.has(key);
}

function fits(node, child) {
  if (typeof child !== "object") return node.nodeType === Node.TEXT_NODE;
  const known = descriptions.get(node);
  return known !== undefined && known.tag === child.tag && known.key === child.key;
}

function create(child) {
  if (typeof child !== "object") return document.createTextNode("");
  const isDrawing = SVG_TAGS.has(child.tag);
  const node = isDrawing
    ? document.createElementNS("http://www.w3.org/2000/svg", child.tag)
    : document.createElement(child.tag);
  // The value is set only once, so that a redraw does not overwrite the user's input.
  if ("value" in child.properties) node.value = child.properties.value;
  return node;
}

function update(node, child) {
  if (typeof child !== "object") return updateText(node, String(child));
  const known = descriptions.get(node);
  if (known === child) return;
  descriptions.set(node, child);
  const old = known?.properties ?? {};
  for (const name in old) if (!(name in child.properties)) set(node, name, null);
  for (const name in child.properties) {
    if (old[name] !== child.properties[name]) set(node, name, child.properties[name]);
  }
  patch(node, child.children);
}

/** Appends to the text if possible, which preserves the selection. */
function updateText(node, text) {
  if (node.data === text) return;
  if (text.startsWith(node.data)) node.appendData(text.slice(node.data.length));
  else node.data = text;
}

function set(node, name, value) {
  if (name === "key" || name === "value") return;
  if (name.startsWith("on")) node[name] = value;
  else if (name === "style") Object.assign(node.style, value);
  else if (value === null || value === undefined || value === false) node.removeAttribute(name);
  else node.setAttribute(name, value === true ? "" : value);
}

/** Formats a number with three significant digits and a unit. */
function scaled(value, units) {
  let index = 0;
  while (value >= 999.5 && index + 1 < units.length) {
    value /= 1_000;
    index += 1;
  }
  const number = index === 0 ? String(Math.round(value)) : digits(value);
  return units[index] ? `${number} ${units[index]}` : number;
}

function digits(value) {
  return value.toFixed(value < 9.995 ? 2 : value < 99.95 ? 1 : 0);
}

/** `999`, `1.25 k`, `7.10 M`. */
export const count = (value) => scaled(value, ["", "k", "M", "G", "T"]);

/** `12 B`, `412 MB`. */
export const bytes = (value) => scaled(value, ["B", "kB", "MB", "GB", "TB", "PB"]);

/** `1 record`, `12.3 M records`. */
export const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** `0.4 ms`, `12.5 s`, `3 min 20 s`, `2 h 5 min`, `12 d`. */
export function duration(milliseconds) {
  if (milliseconds < 999.5) return `${Number(milliseconds.toFixed(milliseconds < 10 ? 1 : 0))} ms`;
  if (milliseconds < 59_950) return `${Number((milliseconds / 1_000).toFixed(milliseconds < 9_995 ? 2 : 1))} s`;
  return span(milliseconds);
}

/** Formats a duration without fractions of a second. */
export function span(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const hours = Math.floor(seconds / 3_600);
  return hours < 48 ? `${hours} h ${Math.floor((seconds % 3_600) / 60)} min` : `${Math.floor(hours / 24)} d`;
}

/** Formats an age in a single unit: `just now`, `5 min ago`, `3 h ago`. */
export function ago(milliseconds) {
  const minutes = Math.floor(milliseconds / 60_000);
  if (minutes < 1) return "just now";
  if (minutes < 60) return `${minutes} min ago`;
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} h ago` : `${Math.floor(minutes / 1_440)} d ago`;
}

/**
 * Renders an error message from a node. Prose wraps, but a source line and the carets below it stay aligned.
 */
export function failure(text, key = "failure") {
  const lines = text.trimEnd().split("\n");
  const isCarets = (line) => /^\s+\^+\s*$/.test(line ?? "");
  const parts = [];
  for (const [index, line] of lines.entries()) {
    const isVerbatim = isCarets(line) || isCarets(lines[index + 1]);
    const last = parts.at(-1);
    if (last?.isVerbatim === isVerbatim) last.lines.push(line);
    else parts.push({ isVerbatim, lines: [line] });
  }
  return h("div", { key, class: "failure", tabindex: 0 }, parts.map(({ isVerbatim, lines: own }) =>
    h("pre", { class: isVerbatim ? "verbatim" : "" }, (isVerbatim ? outdented(own) : own).join("\n"))));
}

/** On narrow screens, at most `NARROW_CHARACTERS` characters are shown before the first caret. */
const NARROW_PIXELS = 700;
const NARROW_CHARACTERS = 12;

/** Removes the common indentation and, on narrow screens, the text far to the left of the carets. */
function outdented(lines) {
  const blanks = Math.min(...lines.map((line) => line.search(/\S|$/)));
  const before = Math.min(...lines.map((line) => line.search(/\^+\s*$/)).filter((column) => column >= 0)) - blanks;
  const cut = innerWidth < NARROW_PIXELS ? Math.max(0, before - NARROW_CHARACTERS) : 0;
  const sign = (line) => (cut === 0 ? "" : /^\s*\^+\s*$/.test(line) ? " " : "…");
  return lines.map((line) => sign(line) + line.slice(blanks + cut));
}

/** Renders a coloured status indicator with its label. */
export function badge(state, text = state) {
  return h("span", { class: `badge ${state}` }, text);
}

/** Shows a confirmation dialog. Resolves to null if dismissed, otherwise to the value of `field` or to "yes". */
export function confirm({ title, text, action, dismissLabel, field, isDangerous }) {
  const dialog = document.createElement("dialog");
  document.body.append(dialog);
  const input = field && h("label", {}, field.label, h("input", { required: true, ...field.attributes }));
  patch(dialog, [
    h("form", { method: "dialog", "aria-labelledby": "dialog-title" },
      h("h2", { id: "dialog-title" }, title),
      h("p", {}, text),
      input,
      h("div", { class: "buttons" },
        h("button", { type: "button", onclick: () => dialog.close() }, dismissLabel),
        h("button", { class: isDangerous ? "danger" : "primary", value: "yes" }, action))),
  ]);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      const typed = dialog.querySelector("input")?.value ?? "yes";
      resolve(dialog.returnValue === "yes" ? typed : null);
      dialog.remove();
    };
  });
}
