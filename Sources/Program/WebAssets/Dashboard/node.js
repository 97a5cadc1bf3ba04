// The cached state of the cluster, and the requests that fetch it from the node that serves the page.

const TOKEN_KEY = "weir-token";
const TIMEOUT_MILLISECONDS = 10_000;
const POLL_MILLISECONDS = 1_000;
const PAUSE_MILLISECONDS_LIMIT = 10_000;

/** The pause after a poll is this multiple of its duration, so that long lists are polled less often. */
const PAUSE_FACTOR = 8;

/** Each poll of the job list fetches the progress of this many running jobs, in rotation. */
const PROGRESS_LIMIT = 4;

/** A failed request. `status` is the HTTP status, or 0 if the node did not respond. */
export class Problem extends Error {
  constructor(status, detail, document = {}) {
    super(detail);
    this.status = status;
    this.document = document;
  }
}

/** The latest responses. */
export const known = {
  cluster: null,
  jobs: null,
  /** The progress of running jobs, by ID. */
  progress: new Map(),
  job: null,
  /** The load of each node, by node number; null until it has been fetched. */
  loads: null,
  /** The actor counts of all programs. */
  actors: null,
  /** The instances, health checks and circuit breakers of all nodes. */
  services: null,
  /** The most recently viewed actor or actor type, with its address. */
  actor: null,
  /** The sizes of the maps, queues and other spaces in the store. */
  data: null,
  /** The stored SQL objects, and the states of the materialized views. */
  catalog: null,
  /** The prefix by which the keys of each map are filtered. */
  prefixes: new Map(),
};

export const token = {
  get: () => sessionStorage.getItem(TOKEN_KEY),
  set: (text) => sessionStorage.setItem(TOKEN_KEY, text),
};

/** Sends a request and returns the parsed JSON response. Throws a `Problem` if the request fails. */
export async function request(method, path, { body, key, limit = TIMEOUT_MILLISECONDS, signal = AbortSignal.timeout(limit) } = {}) {
  const headers = {};
  if (token.get()) headers.Authorization = `Bearer ${token.get()}`;
  if (body) headers["Content-Type"] = "application/json";
  if (key) headers["Idempotency-Key"] = key;
  let response, text;
  try {
    const options = { method, headers, signal, cache: "no-store", redirect: "manual" };
    response = await fetch(path, { ...options, body: body && JSON.stringify(body) });
    text = await response.text();
  } catch (error) {
    const reason = error.name === "TimeoutError" ? `no response within ${limit / 1_000} s` : "connection failed";
    throw new Problem(0, `cannot reach the node at ${location.host}: ${reason}`);
  }
  // The page cannot follow a redirect, because other nodes reject cross-origin requests.
  if (response.type === "opaqueredirect") throw new Problem(307, "this node has no replica of the store");
  const reply = parsed(text);
  if (!response.ok) {
    throw new Problem(response.status, reply?.detail ?? `${method} ${path} failed with status ${response.status}`, reply ?? {});
  }
  if (reply === null) throw new Problem(response.status, `the response to ${method} ${path} is not valid JSON`);
  return reply;
}

function parsed(text) {
  try {
    // FluentAI integers have 64 bits, which a JavaScript number cannot always represent.
    const reviver = (_, value, context) =>
      (Number.isInteger(value) && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value);
    return /\d{16}/.test(text) ? JSON.parse(text, reviver) : JSON.parse(text);
  } catch {
    return null;
  }
}

export const hasEnded = (job) => !job.missing && !["submitted", "running"].includes(job.state);

/** Calls a function periodically while the page is visible. */
export class Poller {
  /** The error of the latest poll, or null if it succeeded. */
  problem = null;
  succeededAt = performance.now();
  nextPollAt = 0;
  #timer = 0;
  #round = 0;
  #failures = 0;

  /** `onChange` is called after each call of `refresh()` completes. */
  constructor(refresh, onChange) {
    this.refresh = refresh;
    this.onChange = onChange;
    document.addEventListener("visibilitychange", () => this.poll());
  }

  /** Polls immediately and schedules the next poll. */
  async poll() {
    clearTimeout(this.#timer);
    this.#round += 1;
    if (document.hidden) return;
    const round = this.#round;
    const startedAt = performance.now();
    const problem = await this.refresh().then(() => null, (error) => error);
    if (round !== this.#round) return;
    if (problem && !(problem instanceof Problem)) throw problem;
    this.problem = problem;
    this.#failures = problem ? this.#failures + 1 : 0;
    const now = performance.now();
    if (!problem) this.succeededAt = now;
    const pause = problem ? POLL_MILLISECONDS * 2 ** (this.#failures - 1) : PAUSE_FACTOR * (now - startedAt);
    this.nextPollAt = now + Math.min(Math.max(pause, POLL_MILLISECONDS - (now - startedAt)), PAUSE_MILLISECONDS_LIMIT);
    // After a 401, polling stops until the user enters a token.
    if (problem?.status !== 401) this.#timer = setTimeout(() => this.poll(), this.nextPollAt - now);
    this.onChange();
  }
}

export async function refreshCluster() {
  known.cluster = await request("GET", "/v1/nodes");
}

/** Fetches the load of all nodes. Older versions do not have this route. */
export async function refreshLoads() {
  try {
    const { nodes } = await request("GET", "/v1/load");
    known.loads = new Map(nodes.map(({ node, load }) => [node, load]));
  } catch (error) {
    if (error.status !== 404) throw error;
    known.loads = new Map();
  }
}

export async function refreshJobs() {
  known.jobs = await request("GET", "/v1/jobs");
  const running = known.jobs.filter((job) => !hasEnded(job)).map((job) => job.id);
  for (const id of known.progress.keys()) if (!running.includes(id)) known.progress.delete(id);
  // The map is in insertion order, so the least recently fetched jobs come first.
  const waiting = running.filter((id) => !known.progress.has(id));
  const next = [...waiting, ...known.progress.keys()].slice(0, PROGRESS_LIMIT);
  await Promise.all(next.map(refreshProgress));
}

async function refreshProgress(id) {
  const job = await request("GET", `/v1/jobs/${id}`);
  known.progress.delete(id);
  known.progress.set(id, job.progress ?? null);
  recordSamples(job);
}

/** Fetches data from the store. The result has `isElsewhere` if this node has no replica. */
async function fetchFromStore(path) {
  try {
    return await request("GET", path);
  } catch (error) {
    if (error.status !== 307) throw error;
    return { isElsewhere: true };
  }
}

export async function refreshActors() {
  known.actors = await fetchFromStore("/v1/actors");
}

export async function refreshServices() {
  known.services = await request("GET", "/v1/services");
}

export async function refreshData() {
  known.data = await fetchFromStore("/v1/data");
}

export async function refreshCatalog() {
  known.catalog = await request("GET", "/v1/sql/catalog");
}

export async function refreshMap(name, after) {
  const prefix = known.prefixes.get(name);
  const query = `prefix=${encodeURIComponent(prefix ?? "")}${after === undefined ? "" : `&after=${encodeURIComponent(after)}`}`;
  const entries = await fetchFromStore(`/v1/maps/${encodeURIComponent(name)}?${query}`);
  if (prefix === known.prefixes.get(name)) known.map = { name, after, ...entries };
}

/** Fetches an actor by its JSON `key`. Without a key, fetches the singleton or the list of actors of the type. */
export async function refreshActor(program, type, key) {
  const query = `program=${encodeURIComponent(program)}`;
  const name = encodeURIComponent(type ?? "");
  const address = [program, type, key].join("/");
  const fetchOne = (path) => fetchFromStore(path).catch((error) => {
    if (error.status !== 404) throw error;
    return { isMissing: true };
  });
  let found;
  if (key === undefined) {
    const list = await fetchFromStore(`/v1/actors?type=${name}&${query}`);
    const isOne = [...(list.actors ?? []), ...(list.longest ?? [])].some((actor) => actor.key === undefined);
    found = isOne ? await fetchOne(`/v1/actors/${name}?${query}`) : list;
    if (!isOne && !list.isElsewhere) {
      found.deadLetters = (await request("GET", `/v1/dead-letters?type=${name}&${query}`)).deadLetters;
    }
  } else {
    found = await fetchOne(`/v1/actors/${name}/${encodeURIComponent(key)}?key=json&${query}`);
  }
  known.actor = { address, ...found };
}

/** Fetches a job. The result has `missing` if the job does not exist. */
export async function fetchJob(id) {
  if (known.job?.id === id && hasEnded(known.job)) return known.job;
  try {
    const job = await request("GET", `/v1/jobs/${encodeURIComponent(id)}`);
    recordSamples(job);
    return job;
  } catch (error) {
    if (error.status !== 404) throw error;
    return { id, missing: true };
  }
}

// The last hour of each stream and batch job: the node's history, and this page's own samples of the last minutes.

const OWN_MILLISECONDS = 300_000;
const HISTORIES_LIMIT = 100;

/** The node averages its samples over periods of this length. */
const PERIOD_MILLISECONDS = 10_000;
const HISTORY_POLL_MILLISECONDS = 60_000;
const histories = new Map();
let nodeHistory = { id: null, requestedAt: 0, series: [] };

function recordSamples(job) {
  const { streams = [], graphs = [], batches = [] } = job.progress ?? {};
  for (const [index, part] of [...streams, ...batches].entries()) {
    const name = `${job.id} ${part.job}`;
    const { writtenAt: at, inputPerSecond, outputPerSecond, inputRecords, outputRecords, lagRecords } = part;
    const received = part.operators?.map(({ records }) => records) ?? graphs[index]?.map(({ counts }) => counts.received);
    // A job that has moved to another node uses a different clock, so points from the future are dropped.
    const points = (histories.get(name) ?? []).filter((point) => point.at < at && point.at >= at - OWN_MILLISECONDS);
    points.push({ at, inputPerSecond, outputPerSecond, inputRecords, outputRecords, lagRecords, received });
    histories.delete(name);
    histories.set(name, points);
  }
  while (histories.size > HISTORIES_LIMIT) histories.delete(histories.keys().next().value);
}

/** Fetches the history of a job, at most once a minute. Older versions keep no history. */
export async function refreshHistory(job) {
  if (hasEnded(job) || job.missing) return;
  if (nodeHistory.id === job.id && performance.now() < nodeHistory.requestedAt + HISTORY_POLL_MILLISECONDS) return;
  const before = nodeHistory.id === job.id ? nodeHistory.series : [];
  nodeHistory = { id: job.id, requestedAt: performance.now(), series: before };
  try {
    nodeHistory.series = (await request("GET", `/v1/jobs/${job.id}/history`)).series;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
  }
}

/** Returns the points of the last hour, oldest first, and the recent checkpoints. */
export function historyOf(job, part) {
  const own = histories.get(`${job.id} ${part.job}`) ?? [];
  const series = nodeHistory.id === job.id ? nodeHistory.series.find((other) => other.job === part.job) : null;
  const period = (point) => Math.floor(point.at / PERIOD_MILLISECONDS);
  const seen = new Set(own.map(period));
  const older = (series?.points ?? []).filter((point) => !seen.has(period(point)));
  return { points: [...older, ...own].sort((a, b) => a.at - b.at), checkpoints: series?.checkpoints ?? [] };
}
