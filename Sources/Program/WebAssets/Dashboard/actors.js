// The actors of programs, and what programs keep.

import { bytes, count, counted, h } from "./elements.js";
import { Problem, ask, known } from "./node.js";

/** So many actors of a type are shown, and so many characters of a state. */
const ACTORS_COUNT = 200;
const STATE_CHARACTERS = 200;

const waiting = (text) => h("p", { key: "wait", class: "empty" }, text);

/** Nodes without a vote have no copy of the data: the pages of the others show it. */
function elsewhere() {
  const isAddress = (text) => /^(\[[0-9a-f:.]+\]|[\w.-]+):\d+$/i.test(text);
  const voters = (known.cluster?.nodes ?? []).filter((node) => node.votes && isAddress(node.http));
  const link = (node) => h("a", { href: `${location.protocol}//${node.http}/${location.hash}` }, `node ${node.id}`);
  return h("section", { key: "elsewhere", class: "empty" },
    h("h1", {}, "This node has no copy of the data"),
    h("p", {}, "Ask ", voters.map((node, index) => [index ? ", " : "", link(node)]), "."));
}

/** A value of a program, as JSON; integers of 64 bits are whole. */
function written(value, indent) {
  const exact = (_, part) => (typeof part === "bigint" ? JSON.rawJSON?.(String(part)) ?? String(part) : part);
  return JSON.stringify(value ?? null, exact, indent);
}

const excerpt = (text) => (text.length > STATE_CHARACTERS ? `${text.slice(0, STATE_CHARACTERS)}…` : text);

/** People know keys as texts; others are shown as JSON. */
const nameOf = (key) => (typeof key === "string" ? key : written(key));

const hrefOf = (program, type, ...keys) =>
  `#/actors/${[program, type, ...keys.map((key) => written(key))].map(encodeURIComponent).join("/")}`;

const numbers = (...cells) => cells.map(([name, value]) =>
  h("td", { key: name, class: "number", "data-name": name }, typeof value === "number" ? count(value) : value));

const headings = (...names) => h("thead", {}, h("tr", {}, names.map(([name, kind]) =>
  h("th", { scope: "col", class: kind ?? "" }, name))));

// All types.

export function actorsView() {
  const { actors } = known;
  if (!actors) return waiting("Asking for actors…");
  if (actors.isElsewhere) return elsewhere();
  if (!actors.types.length) {
    return h("section", { key: "none", class: "empty" },
      h("h1", {}, "No actors yet"),
      h("p", {}, "Programs with ", h("code", {}, "define-distributed-actor"), " have some as long as their jobs run."));
  }
  const row = ({ program, type, actors: own, letters, deadLetters }) => h("tr", { key: `${program}/${type}` },
    h("th", { scope: "row" }, h("a", { href: hrefOf(program, type) }, type)),
    h("td", {}, program),
    numbers(["Actors", own], ["Waiting", letters], ["Not taken", deadLetters]));
  return [
    h("div", { key: "head", class: "head" }, h("h1", {}, "Actors")),
    h("section", { key: "types", class: "panel" }, h("table", { class: "summaries" },
      headings(["Type"], ["Program"], ["Actors", "number"], ["Waiting", "number"], ["Not taken", "number"]),
      h("tbody", {}, actors.types.map(row)))),
    actors.longest ? mailboxes(actors) : null,
  ];
}

/** Where somebody should look who wonders why it takes so long. */
function mailboxes({ longest, oldest }) {
  const link = ({ program, type, key }) =>
    h("a", { href: key === undefined ? hrefOf(program, type) : hrefOf(program, type, key) },
      key === undefined ? type : `${type} ${nameOf(key)}`);
  return h("section", { key: "mailboxes", class: "panel" },
    h("h2", {}, "Waiting messages"),
    h("p", {}, "The longest mailbox is that of ", link(longest), `: ${counted(longest.letters, "message")}.`),
    oldest ? h("p", {}, "The oldest message waits for ", link(oldest), ": ", h("code", {}, excerpt(written(oldest.oldest)))) : null);
}

// One type, or one actor.

/** What became of the button, of the actors that are shown. */
let sent = { address: null };

/** `page` has `render()` and `look()`. */
export function actorView([program, type, key], page) {
  const address = [program, type, key].join("/");
  const found = known.actor?.address === address ? known.actor : null;
  if (sent.address !== address) sent = { address, message: null };
  if (!found) return waiting(`Asking for ${type ?? program}…`);
  if (found.isElsewhere) return elsewhere();
  if (found.isMissing) {
    return h("section", { key: "missing", class: "empty" },
      h("h1", {}, `There is no ${type} ${key ?? ""}`),
      h("p", {}, "It has neither a state nor messages. ", h("a", { href: "#/actors" }, "All actors")));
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
  const keys = new Set(actors.map((actor) => written(actor.key)));
  // Whoever has messages and no state hasn't begun.
  const others = longest.filter((actor) => !keys.has(written(actor.key)));
  const shown = [...others, ...actors].slice(0, ACTORS_COUNT);
  const isCut = next !== undefined || shown.length < actors.length + others.length;
  const row = ({ key, letters, state }) => h("tr", { key: written(key) },
    h("th", { scope: "row" }, h("a", { href: hrefOf(program, type, key) }, nameOf(key))),
    h("td", { class: "number" }, count(letters)),
    h("td", {}, state === undefined ? h("small", {}, "not begun yet") : h("code", {}, excerpt(written(state)))));
  return [
    head(type, [program]),
    h("section", { key: "actors", class: "panel" },
      h("h2", {}, "Actors", isCut ? h("small", {}, `${shown.length} of them`) : null),
      shown.length ? h("table", { class: "states" },
        headings(["Key"], ["Waiting", "number"], ["State"]), h("tbody", {}, shown.map(row)))
        : h("p", { class: "quiet" }, "None has a state or messages.")),
    notTaken(program, type, undefined, deadLetters, page),
  ];
}

function oneView(program, type, actor, page) {
  const { key, state, letters, delayedLetters, oldest, deadLetters } = actor;
  const title = key === undefined ? type : `${type} ${nameOf(key)}`;
  const later = delayedLetters ? `${counted(delayedLetters, "message")} for later` : null;
  return [
    head(title, [program, `${counted(letters, "message")} waiting`, later]),
    h("section", { key: "state", class: "panel" },
      h("h2", {}, "State"), h("pre", { class: "lines", tabindex: 0 }, written(state, 2))),
    oldest === undefined ? null : h("section", { key: "oldest", class: "panel" },
      h("h2", {}, "Oldest message"), h("pre", { class: "lines", tabindex: 0 }, written(oldest, 2))),
    notTaken(program, type, key, deadLetters, page),
  ];
}

/** Messages that came to nothing, the newest first. */
function notTaken(program, type, key, letters, page) {
  if (!letters?.length) return null;
  const row = (letter, index) => h("li", { key: `${index}` },
    h("p", {}, h("code", {}, excerpt(written(letter.message))),
      letter.key === undefined || key !== undefined ? null : h("small", {}, ` to ${nameOf(letter.key)}`)),
    h("p", { class: "facts" }, letter.reason));
  return h("section", { key: "letters", class: "panel" },
    h("div", { class: "title" },
      h("h2", {}, "Messages that weren't taken"),
      h("button", { onclick: () => sendAgain(program, type, key, page) }, "Send them again")),
    h("ol", { class: "restarts" }, letters.map(row)));
}

async function sendAgain(program, type, key, page) {
  const shown = sent;
  const own = key === undefined ? "" : `&key=${encodeURIComponent(written(key))}`;
  const path = `/v1/dead-letters?program=${encodeURIComponent(program)}&type=${encodeURIComponent(type)}${own}`;
  try {
    const { sent: number } = await ask("POST", path);
    shown.message = { kind: "message", text: `${counted(number, "message")} sent again.` };
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    shown.message = { kind: "message problem", text: error.message };
  }
  page.render();
  page.look();
}

// What programs keep.

const KINDS = [
  ["map", "Maps", "Entries"], ["queue", "Queues", "Items"], ["failures", "Queues: given up", "Items"], ["lock", "Locks", "Held"],
];

export function dataView() {
  const { data } = known;
  if (!data) return waiting("Asking for data…");
  if (data.isElsewhere) return elsewhere();
  const spaces = data.spaces.map((space) => ({ ...space, kind: space.name.split(":")[0], own: space.name.replace(/^\w+:/, "") }));
  const tables = KINDS.map(([kind, title, elements]) => {
    const own = spaces.filter((space) => space.kind === kind);
    if (!own.length) return null;
    const row = (space) => h("tr", { key: space.own },
      h("th", { scope: "row" }, space.own),
      h("td", { class: "number" }, count(space.rows + space.items)),
      h("td", { class: "number" }, bytes(space.bytes)));
    return h("section", { key: kind, class: "panel" },
      h("h2", {}, title),
      h("table", { class: "spaces" }, headings(["Name"], [elements, "number"], ["Size", "number"]), h("tbody", {}, own.map(row))));
  });
  if (tables.every((table) => !table)) {
    return h("section", { key: "none", class: "empty" },
      h("h1", {}, "No data yet"),
      h("p", {}, "Maps and queues of programs are listed here."));
  }
  return [
    h("div", { key: "head", class: "head" },
      h("div", {}, h("h1", {}, "Data"), h("p", { class: "facts" }, `${bytes(data.bytes)} in all, with actors and locks`))),
    tables,
  ];
}
