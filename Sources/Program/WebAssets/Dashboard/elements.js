// What views are made of: descriptions of elements, texts for amounts, and questions to whoever looks.

const SVG_TAGS = new Set(["svg", "path"]);

/** The description that an element was last given. */
const descriptions = new WeakMap();

/** Describes an element. Texts among `children` are shown as they are; null and false are left out. */
export function h(tag, properties, ...children) {
  return { tag, key: properties?.key, properties: properties ?? {}, children };
}

/** Makes the children of an element what is described. Only what differs is touched: focus and selection stay. */
export function patch(parent, children) {
  const wanted = children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);
  let place = parent.firstChild;
  let keys = null;
  for (const child of wanted) {
    if (place && !fits(place, child)) {
      keys ??= new Set(wanted.map((other) => other.key));
      while (place && !fits(place, child) && !isKept(place, keys)) place = remove(place);
    }
    if (place && fits(place, child)) {
      update(place, child);
      place = place.nextSibling;
    } else {
      const node = create(child);
      update(node, child);
      parent.insertBefore(node, place);
    }
  }
  while (place) place = remove(place);
}

function remove(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

/** What is described further on. Nothing moves: of two that changed places, one is made anew. */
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
  // What somebody types is theirs from then on.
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

/** Text that only grew keeps what is selected in it. */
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

/** Three digits and a unit. */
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

/** A time without fractions of seconds. */
export function span(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const hours = Math.floor(seconds / 3_600);
  return hours < 48 ? `${hours} h ${Math.floor((seconds % 3_600) / 60)} min` : `${Math.floor(hours / 24)} d`;
}

/** How long something is ago, in one unit: `just now`, `5 min ago`, `3 h ago`. */
export function ago(milliseconds) {
  const minutes = Math.floor(milliseconds / 60_000);
  if (minutes < 1) return "just now";
  if (minutes < 60) return `${minutes} min ago`;
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} h ago` : `${Math.floor(minutes / 1_440)} d ago`;
}

/**
 * What went wrong, as nodes say it: sentences wrap, but a line of a program and the marks below it stay one above the other.
 */
export function failure(text, key = "failure") {
  const lines = text.trimEnd().split("\n");
  const isMark = (line) => /^\s+\^+\s*$/.test(line ?? "");
  const parts = [];
  for (const [index, line] of lines.entries()) {
    const isExact = isMark(line) || isMark(lines[index + 1]);
    const last = parts.at(-1);
    if (last?.isExact === isExact) last.lines.push(line);
    else parts.push({ isExact, lines: [line] });
  }
  return h("div", { key, class: "failure", tabindex: 0 }, parts.map(({ isExact, lines: own }) =>
    h("pre", { class: isExact ? "exact" : "" }, (isExact ? outdented(own) : own).join("\n"))));
}

/** On narrow screens so many characters are shown before the first mark. */
const NARROW_PIXELS = 700;
const NARROW_CHARACTERS = 12;

/** Without the blanks that all lines begin with, and where there is little room without what is far before the marks. */
function outdented(lines) {
  const blanks = Math.min(...lines.map((line) => line.search(/\S|$/)));
  const before = Math.min(...lines.map((line) => line.search(/\^+\s*$/)).filter((place) => place >= 0)) - blanks;
  const cut = innerWidth < NARROW_PIXELS ? Math.max(0, before - NARROW_CHARACTERS) : 0;
  const sign = (line) => (cut === 0 ? "" : /^\s*\^+\s*$/.test(line) ? " " : "…");
  return lines.map((line) => sign(line) + line.slice(blanks + cut));
}

/** A coloured mark with the word that it stands for. */
export function badge(state, text = state) {
  return h("span", { class: `badge ${state}` }, text);
}

/** Asks before something is done. Gives null, or what was typed into `field`, or "yes" where there is none. */
export function confirm({ title, text, action, refusal, field, isDangerous }) {
  const dialog = document.createElement("dialog");
  document.body.append(dialog);
  const input = field && h("label", {}, field.label, h("input", { required: true, ...field.attributes }));
  patch(dialog, [
    h("form", { method: "dialog", "aria-labelledby": "dialog-title" },
      h("h2", { id: "dialog-title" }, title),
      h("p", {}, text),
      input,
      h("div", { class: "buttons" },
        h("button", { type: "button", onclick: () => dialog.close() }, refusal),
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
