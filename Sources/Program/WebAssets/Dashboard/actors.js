// The views of actors and of the data in the store.

import { bytes, count, counted, h } from "./elements.js";
import { Problem, request, known } from "./node.js";

/** The maximum number of actors listed for a type, and of characters shown for a state. */
const ACTORS_COUNT = 200;
const STATE_CHARACTERS = 200;

const waiting = (text) => h("p", { key: "wait", class: "empty" }, text);

/** Links to the dashboards of the voters. A non-voting node has no replica of the store. */
function elsewhere() {
  const isAddress = (text) => /^(\[[0-9a-f:.]+\]|[\w.-]+):\d+$/i.test(text);
  const voters = (known.cluster?.nodes ?? []).filter((node) => node.votes && isAddress(node.http));
  const link = (node) => h("a", { href: `${location.protocol}//${node.http}/${location.hash}` }, `node ${node.id}`);
  return h("section", { key: "elsewhere", class: "empty" },
    h("h1", {}, "This node has no replica of the store"),
    h("p", {}, "Open this page on one of these nodes: ", voters.map((node, index) => [index ? ", " : "", link(node)]), "."));
}

/** Formats a FluentAI value as JSON, without rounding 64-bit integers. */
function asJSON(value, indent) {
  const replacer = (_, part) => (typeof part === "bigint" ? JSON.rawJSON?.(String(part)) ?? String(part) : part);
  return JSON.stringify(value ?? null, replacer, indent);
}

const excerpt = (text) => (text.length > STATE_CHARACTERS ? `${text.slice(0, STATE_CHARACTERS)}…` : text);

/** String keys are shown without quotes, and other keys as JSON. */
const nameOf = (key) => (typeof key === "string" ? key : asJSON(key));

const hrefOf = (program, type, ...keys) =>
  `#/actors/${[program, type, ...keys.map((key) => asJSON(key))].map(encodeURIComponent).join("/")}`;

const numbers = (...cells) => cells.map(([name, value]) =>
  h("td", { key: name, class: "number", "data-name": name }, typeof value === "number" ? count(value) : value));

const headings = (...names) => h("thead", {}, h("tr", {}, names.map(([name, kind]) =>
  h("th", { scope: "col", class: kind ?? "" }, name))));

// All types.

export function actorsView() {
  const { actors } = known;
  if (!actors) return waiting("Loading actors…");
  if (actors.isElsewhere) return elsewhere();
  if (!actors.types.length) {
    return h("section", { key: "none", class: "empty" },
      h("h1", {}, "No actors yet"),
      h("p", {}, "Actors appear here while a program with ", h("code", {}, "define-distributed-actor"), " is running."));
  }
  const row = ({ program, type, actors: own, letters, deadLetters }) => h("tr", { key: `${program}/${type}` },
    h("th", { scope: "row" }, h("a", { href: hrefOf(program, type) }, type)),
    h("td", {}, program),
    numbers(["Actors", own], ["Queued", letters], ["Dead letters", deadLetters]));
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "Actors")),
    h("section", { key: "types", class: "panel" }, h("table", { class: "summaries" },
      headings(["Type"], ["Program"], ["Actors", "number"], ["Queued", "number"], ["Dead letters", "number"]),
      h("tbody", {}, actors.types.map(row)))),
    actors.longest ? mailboxes(actors) : null,
  ];
}

/** Links to the longest mailbox and to the oldest message, which help to diagnose delays. */
function mailboxes({ longest, oldest }) {
  const link = ({ program, type, key }) =>
    h("a", { href: key === undefined ? hrefOf(program, type) : hrefOf(program, type, key) },
      key === undefined ? type : `${type} ${nameOf(key)}`);
  return h("section", { key: "mailboxes", class: "panel" },
    h("h2", {}, "Queued messages"),
    h("p", {}, "The longest mailbox belongs to ", link(longest), `: ${counted(longest.letters, "message")}.`),
    oldest ? h("p", {}, "The oldest message is queued for ", link(oldest), ": ", h("code", {}, excerpt(asJSON(oldest.oldest)))) : null);
}

// One type, or one actor.

/** The outcome of resending the dead letters of the current view. */
let sent = { address: null };

/** Renders an actor type or a single actor. `page` provides `render()` and `poll()`. */
export function actorView([program, type, key], page) {
  const address = [program, type, key].join("/");
  const found = known.actor?.address === address ? known.actor : null;
  if (sent.address !== address) sent = { address, message: null };
  if (!found) return waiting(`Loading ${type ?? program}…`);
  if (found.isElsewhere) return elsewhere();
  if (found.isMissing) {
    return h("section", { key: "missing", class: "empty" },
      h("h1", {}, `Actor not found: ${type} ${key ?? ""}`),
      h("p", {}, "This actor has no state and no messages. ", h("a", { href: "#/actors" }, "Show all actors")));
  }
  return found.actors ? typeView(program, type, found, page) : oneView(program, type, found, page);
}

function head(title, facts) {
  return [
    h("div", { key: "head", class: "head" },
      h("div", {}, h("h1", {}, title), h("p", { class: "facts" }, facts.filter(Boolean).join(" · ")))),
    h("p", { key: "message", role: "status", class: sent.message?.kind ?? "message" }, sent.message?.text || null),
  ];
}

function typeView(program, type, { actors, longest = [], next, deadLetters }, page) {
  const keys = new Set(actors.map((actor) => asJSON(actor.key)));
  // An actor with messages but no state has not started yet.
  const others = longest.filter((actor) => !keys.has(asJSON(actor.key)));
  const shown = [...others, ...actors].slice(0, ACTORS_COUNT);
  const isCut = next !== undefined || shown.length < actors.length + others.length;
  const row = ({ key, letters, state }) => h("tr", { key: asJSON(key) },
    h("th", { scope: "row" }, h("a", { href: hrefOf(program, type, key) }, nameOf(key))),
    h("td", { class: "number" }, count(letters)),
    h("td", {}, state === undefined ? h("small", {}, "not started yet") : h("code", {}, excerpt(asJSON(state)))));
  return [
    head(type, [program]),
    h("section", { key: "actors", class: "panel" },
      h("h2", {}, "Actors", isCut ? h("small", {}, `only ${shown.length} shown`) : null),
      shown.length ? h("table", { class: "states" },
        headings(["Key"], ["Queued", "number"], ["State"]), h("tbody", {}, shown.map(row)))
        : h("p", { class: "quiet" }, "No actor of this type has state or messages.")),
    deadLetterPanel(program, type, undefined, deadLetters, page),
  ];
}

function oneView(program, type, actor, page) {
  const { key, state, letters, delayedLetters, oldest, deadLetters } = actor;
  const title = key === undefined ? type : `${type} ${nameOf(key)}`;
  const later = delayedLetters ? `${counted(delayedLetters, "message")} scheduled` : null;
  return [
    head(title, [program, `${counted(letters, "message")} queued`, later]),
    h("section", { key: "state", class: "panel" },
      h("h2", {}, "State"), h("pre", { class: "lines", tabindex: 0 }, asJSON(state, 2))),
    oldest === undefined ? null : h("section", { key: "oldest", class: "panel" },
      h("h2", {}, "Oldest message"), h("pre", { class: "lines", tabindex: 0 }, asJSON(oldest, 2))),
    deadLetterPanel(program, type, key, deadLetters, page),
  ];
}

/** Lists the dead letters, newest first. */
function deadLetterPanel(program, type, key, deadLetters, page) {
  if (!deadLetters?.length) return null;
  const row = (deadLetter, index) => h("li", { key: `${index}` },
    h("p", {}, h("code", {}, excerpt(asJSON(deadLetter.message))),
      deadLetter.key === undefined || key !== undefined ? null : h("small", {}, ` to ${nameOf(deadLetter.key)}`)),
    h("p", { class: "facts" }, deadLetter.reason));
  return h("section", { key: "dead-letters", class: "panel" },
    h("div", { class: "title" },
      h("h2", {}, "Dead letters"),
      h("button", { onclick: () => resend(program, type, key, page) }, "Resend all")),
    h("ol", { class: "restarts" }, deadLetters.map(row)));
}

async function resend(program, type, key, page) {
  const shown = sent;
  const own = key === undefined ? "" : `&key=${encodeURIComponent(asJSON(key))}`;
  const path = `/v1/dead-letters?program=${encodeURIComponent(program)}&type=${encodeURIComponent(type)}${own}`;
  try {
    const { sent: number } = await request("POST", path);
    shown.message = { kind: "message", text: `${counted(number, "message")} resent.` };
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    shown.message = { kind: "message problem", text: error.message };
  }
  page.render();
  page.poll();
}

// The data in the store.

const KINDS = [
  ["map", "Maps", "Entries"], ["queue", "Queues", "Items"], ["failures", "Failed queue items", "Items"], ["lock", "Locks", "Held"],
];

export function dataView() {
  const { data } = known;
  if (!data) return waiting("Loading data…");
  if (data.isElsewhere) return elsewhere();
  const spaces = data.spaces.map((space) => ({ ...space, kind: space.name.split(":")[0], own: space.name.replace(/^\w+:/, "") }));
  const tables = KINDS.map(([kind, title, elements]) => {
    const own = spaces.filter((space) => space.kind === kind);
    if (!own.length) return null;
    const row = (space) => h("tr", { key: space.own },
      h("th", { scope: "row" }, kind === "map" ? h("a", { href: mapHref(space.own) }, space.own) : space.own),
      h("td", { class: "number" }, count(space.rows + space.items)),
      h("td", { class: "number" }, bytes(space.bytes)));
    return h("section", { key: kind, class: "panel" },
      h("h2", {}, title),
      h("table", { class: "spaces" }, headings(["Name"], [elements, "number"], ["Size", "number"]), h("tbody", {}, own.map(row))));
  });
  if (tables.every((table) => !table)) {
    return h("section", { key: "none", class: "empty" },
      h("h1", {}, "No data yet"),
      h("p", {}, "The maps and queues that programs create appear here."));
  }
  return [
    h("div", { key: "head", class: "head" },
      h("div", {}, h("h1", {}, "Data"), h("p", { class: "facts" }, `${bytes(data.bytes)} in total, including actors and locks`))),
    tables,
  ];
}

const COLLATOR = new Intl.Collator("en", { numeric: true });
const mapHref = (...parts) => `#/data/${parts.map(encodeURIComponent).join("/")}`;

/** Renders one page of the entries of a map. `after` is the cursor of that page. */
export function mapView([name, after], page) {
  const { map, prefixes } = known;
  if (map?.name !== name || map.after !== after) return waiting(`Loading ${name}…`);
  if (map.isElsewhere) return elsewhere();
  const row = ({ key, value, version }) => h("tr", { key: asJSON(key) },
    h("th", { scope: "row" }, nameOf(key)),
    h("td", {}, h("details", {}, h("summary", {}, h("code", {}, excerpt(asJSON(value)))),
      h("pre", { class: "lines", tabindex: 0 }, asJSON(value, 2)), h("small", {}, `version ${version}`))));
  const oninput = (event) => {
    prefixes.set(name, event.target.value);
    page.poll();
  };
  const items = map.items.toSorted((a, b) => COLLATOR.compare(nameOf(a.key), nameOf(b.key)));
  const isPaged = map.next || after !== undefined;
  return [
    h("div", { key: "head", class: "head" },
      h("div", {}, h("h1", {}, name), h("p", { class: "facts" }, counted(items.length, "key"), isPaged ? " on this page" : "")),
      h("input", { type: "search", "aria-label": "Key prefix", placeholder: "Key prefix", value: prefixes.get(name) ?? "",
        disabled: after !== undefined, oninput })),
    isPaged ? h("p", { key: "pages", class: "buttons" },
      after === undefined ? null : h("a", { href: mapHref(name) }, "First page"),
      map.next ? h("a", { href: mapHref(name, map.next) }, "Next page") : null) : null,
    h("section", { key: "entries", class: "panel" },
      items.length ? h("table", { class: "states" }, headings(["Key"], ["Value"]), h("tbody", {}, items.map(row)))
        : h("p", { class: "quiet" }, "This page has no entries.")),
  ];
}
