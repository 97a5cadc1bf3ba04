// What this page knows of the cluster, and how it learns it from the node that serves the page.

const TOKEN_KEY = "weir-token";
const ANSWER_MILLISECONDS = 10_000;
const LOOK_MILLISECONDS = 1_000;
const REST_MILLISECONDS_LIMIT = 10_000;

/** Only so much of the time is spent on asking: long lists are asked for less often. */
const REST_FACTOR = 8;

/** Running jobs whose progress is asked for at once, for the list; others follow in turn. */
const PROGRESS_LIMIT = 4;

/** A node refused, or gave no answer: then `status` is 0. */
export class Problem extends Error {
  constructor(status, detail) {
    super(detail);
    this.status = status;
  }
}

/** The newest of what was answered. */
export const known = {
  cluster: null,
  jobs: null,
  /** Of running jobs, by id. */
  progress: new Map(),
  job: null,
  /** What each node has to do, by its number; null where nobody asked. */
  loads: null,
  /** How the actors of all programs are doing. */
  actors: null,
  /** The instances, health checks and circuit breakers of all nodes. */
  services: null,
  /** The newest actor, or type of actors, that was looked at, with its address. */
  actor: null,
  /** The sizes of maps, queues and whatever else programs keep. */
  data: null,
};

export const token = {
  get: () => sessionStorage.getItem(TOKEN_KEY),
  set: (text) => sessionStorage.setItem(TOKEN_KEY, text),
};

/** Sends a request, and gives the JSON of its answer; throws a `Problem`. */
export async function ask(method, path, { body, key, limit = ANSWER_MILLISECONDS } = {}) {
  const headers = {};
  if (token.get()) headers.Authorization = `Bearer ${token.get()}`;
  if (body) headers["Content-Type"] = "application/json";
  if (key) headers["Idempotency-Key"] = key;
  let response, text;
  try {
    const signal = AbortSignal.timeout(limit);
    const options = { method, headers, signal, cache: "no-store", redirect: "manual" };
    response = await fetch(path, { ...options, body: body && JSON.stringify(body) });
    text = await response.text();
  } catch (error) {
    const reason = error.name === "TimeoutError" ? `it gave no answer for ${limit / 1_000} s` : "no connection";
    throw new Problem(0, `can't reach the node at ${location.host}: ${reason}`);
  }
  // The page of another node may ask that one; this one may not.
  if (response.type === "opaqueredirect") throw new Problem(307, "this node has no copy of the data");
  const answer = parsed(text);
  if (!response.ok) throw new Problem(response.status, answer?.detail ?? `can't ${method} ${path}: ${response.status}`);
  if (answer === null) throw new Problem(response.status, `can't read the answer to ${method} ${path}: it isn't JSON`);
  return answer;
}

function parsed(text) {
  try {
    // Integers of programs have 64 bits.
    const exact = (_, value, context) =>
      (Number.isInteger(value) && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value);
    return /\d{16}/.test(text) ? JSON.parse(text, exact) : JSON.parse(text);
  } catch {
    return null;
  }
}

export const hasEnded = (job) => !job.missing && !["submitted", "running"].includes(job.state);

/** Asks something again and again, as long as somebody can see the page. */
export class Watch {
  /** Why the newest question wasn't answered; null where it was. */
  problem = null;
  answeredAt = performance.now();
  nextLookAt = 0;
  #timer = 0;
  #round = 0;
  #failures = 0;

  /** `onChange` is called after each answer to `learn()`. */
  constructor(learn, onChange) {
    this.learn = learn;
    this.onChange = onChange;
    document.addEventListener("visibilitychange", () => this.look());
  }

  /** Asks at once. */
  async look() {
    clearTimeout(this.#timer);
    this.#round += 1;
    if (document.hidden) return;
    const round = this.#round;
    const began = performance.now();
    const problem = await this.learn().then(() => null, (error) => error);
    if (round !== this.#round) return;
    if (problem && !(problem instanceof Problem)) throw problem;
    this.problem = problem;
    this.#failures = problem ? this.#failures + 1 : 0;
    const now = performance.now();
    if (!problem) this.answeredAt = now;
    const rest = problem ? LOOK_MILLISECONDS * 2 ** (this.#failures - 1) : REST_FACTOR * (now - began);
    this.nextLookAt = now + Math.min(Math.max(rest, LOOK_MILLISECONDS - (now - began)), REST_MILLISECONDS_LIMIT);
    // Without a token there is no use in asking.
    if (problem?.status !== 401) this.#timer = setTimeout(() => this.look(), this.nextLookAt - now);
    this.onChange();
  }
}

export async function learnCluster() {
  known.cluster = await ask("GET", "/v1/nodes");
}

/** Nodes of older versions don't say. */
export async function learnLoads() {
  try {
    const { nodes } = await ask("GET", "/v1/load");
    known.loads = new Map(nodes.map(({ node, load }) => [node, load]));
  } catch (error) {
    if (error.status !== 404) throw error;
    known.loads = new Map();
  }
}

export async function learnJobs() {
  known.jobs = await ask("GET", "/v1/jobs");
  const running = known.jobs.filter((job) => !hasEnded(job)).map((job) => job.id);
  for (const id of known.progress.keys()) if (!running.includes(id)) known.progress.delete(id);
  // Those that were asked for longest ago stand first in the map.
  const waiting = running.filter((id) => !known.progress.has(id));
  const next = [...waiting, ...known.progress.keys()].slice(0, PROGRESS_LIMIT);
  await Promise.all(next.map(learnProgress));
}

async function learnProgress(id) {
  const job = await ask("GET", `/v1/jobs/${id}`);
  known.progress.delete(id);
  known.progress.set(id, job.progress ?? null);
  remember(job);
}

/** What a node has that has a copy of the data; others name none. */
async function askForData(path) {
  try {
    return await ask("GET", path);
  } catch (error) {
    if (error.status !== 307) throw error;
    return { isElsewhere: true };
  }
}

export async function learnActors() {
  known.actors = await askForData("/v1/actors");
}

export async function learnServices() {
  known.services = await ask("GET", "/v1/services");
}

export async function learnData() {
  known.data = await askForData("/v1/data");
}

/** An actor, or without a `key` in JSON those of a type, unless there is only one. */
export async function learnActor(program, type, key) {
  const query = `program=${encodeURIComponent(program)}`;
  const name = encodeURIComponent(type ?? "");
  const address = [program, type, key].join("/");
  const learnOne = (path) => askForData(path).catch((error) => {
    if (error.status !== 404) throw error;
    return { isMissing: true };
  });
  let found;
  if (key === undefined) {
    const list = await askForData(`/v1/actors?type=${name}&${query}`);
    const isOne = [...(list.actors ?? []), ...(list.longest ?? [])].some((actor) => actor.key === undefined);
    found = isOne ? await learnOne(`/v1/actors/${name}?${query}`) : list;
    if (!isOne && !list.isElsewhere) {
      found.deadLetters = (await ask("GET", `/v1/dead-letters?type=${name}&${query}`)).deadLetters;
    }
  } else {
    found = await learnOne(`/v1/actors/${name}/${encodeURIComponent(key)}?key=json&${query}`);
  }
  known.actor = { address, ...found };
}

/** A job as it is now; one that nobody knows is `missing`. */
export async function askForJob(id) {
  if (known.job?.id === id && hasEnded(known.job)) return known.job;
  try {
    const job = await ask("GET", `/v1/jobs/${encodeURIComponent(id)}`);
    remember(job);
    return job;
  } catch (error) {
    if (error.status !== 404) throw error;
    return { id, missing: true };
  }
}

// The last hour of each stream and batch job: what the node remembers, and the newest minutes as this page saw them.

const OWN_MILLISECONDS = 300_000;
const HISTORIES_LIMIT = 100;

/** The node keeps a mean of so many milliseconds. */
const PERIOD_MILLISECONDS = 10_000;
const HISTORY_REST_MILLISECONDS = 60_000;
const histories = new Map();
let told = { id: null, askedAt: 0, series: [] };

function remember(job) {
  for (const part of [...(job.progress?.streams ?? []), ...(job.progress?.batches ?? [])]) {
    const name = `${job.id} ${part.job}`;
    const { writtenAt: at, inputPerSecond, outputPerSecond, lagRecords } = part;
    // What runs on another node since goes by another clock.
    const points = (histories.get(name) ?? []).filter((point) => point.at < at && point.at >= at - OWN_MILLISECONDS);
    points.push({ at, inputPerSecond, outputPerSecond, lagRecords });
    histories.delete(name);
    histories.set(name, points);
  }
  while (histories.size > HISTORIES_LIMIT) histories.delete(histories.keys().next().value);
}

/** Asks what the node remembers of a job, now and then; one of an older version remembers nothing. */
export async function learnHistory(job) {
  if (hasEnded(job) || job.missing) return;
  if (told.id === job.id && performance.now() < told.askedAt + HISTORY_REST_MILLISECONDS) return;
  const before = told.id === job.id ? told.series : [];
  told = { id: job.id, askedAt: performance.now(), series: before };
  try {
    told.series = (await ask("GET", `/v1/jobs/${job.id}/history`)).series;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
  }
}

/** Points of the last hour, the oldest first, and the newest checkpoints. */
export function historyOf(job, part) {
  const own = histories.get(`${job.id} ${part.job}`) ?? [];
  const series = told.id === job.id ? told.series.find((other) => other.job === part.job) : null;
  const period = (point) => Math.floor(point.at / PERIOD_MILLISECONDS);
  const seen = new Set(own.map(period));
  const older = (series?.points ?? []).filter((point) => !seen.has(period(point)));
  return { points: [...older, ...own].sort((a, b) => a.at - b.at), checkpoints: series?.checkpoints ?? [] };
}
