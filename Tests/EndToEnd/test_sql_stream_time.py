"""Tests temporal joins, processing time, sorting, and cumulative and updating windows across kills and restarts.

WEIR_STREAM_SEEDS=0-99 runs more seeds.
"""

import json
import os
import subprocess
import time

import harness
import test_sql_stream_model as model
from limits import WAIT_SECONDS

FOLLOW = "CREATE TABLE {0} {1} WITH (path = '{0}.jsonl', follow = true{2});\n"
CHANGES = ", format = 'debezium-json'"
PERIODS = "read_json('periods.jsonl', columns = {k: 'BIGINT', v: 'BIGINT', ts: 'TIMESTAMPTZ', until: 'TIMESTAMPTZ'})"


def queries(chance):
    """Returns streaming queries, each with a batch query that gets the same rows without the feature under test."""
    kind, test = chance.choice(["", "LEFT"]), chance.choice(["AND d.v > 3", "AND d.v < a.v"])
    step, steps, offset = chance.choice([1, 2]), chance.choice([3, 30]), chance.randrange(-9, 9)
    cumulate = f"cumulate(a, ts, '{step} s', '{step * steps} s', '{offset} s')"
    start = f"date_bin('{step * steps} s', ts, to_timestamp({offset}))"
    windows = (f"(SELECT *, {start} AS window_start, {start} + i * INTERVAL '{step} s' AS window_end "
               f"FROM a, generate_series(1, {steps}) s(i)) WHERE ts < window_end")
    latest = "(SELECT k, coalesce(v, -1) AS v FROM b QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts DESC) = 1)"
    periods = "(SELECT k, coalesce(v, -1) AS v, ts, lead(ts) OVER (PARTITION BY k ORDER BY ts) AS until FROM b)"
    valid = "d.ts <= a.ts AND (a.ts < until OR until IS NULL) AND"
    versions = ("d FOR SYSTEM_TIME AS OF a.ts ON", f"{PERIODS} d ON {valid}")
    cases = [
        ("SELECT id, ts FROM a {}", "ORDER BY ts", ""),
        ("SELECT a.id, d.v FROM a JOIN {} d.k = a.k", *versions),
        (f"SELECT a.id, d.v FROM a LEFT JOIN {{}} d.k = a.k {test}", *versions),
        (f"SELECT a.id, d.v FROM a {kind} JOIN {{}} d.k = a.k {test}",
         f"{latest} FOR SYSTEM_TIME AS OF a.ts d ON", f"{periods} d ON {valid}"),
        ("SELECT window_start, window_end, k, sum(v) AS s FROM {} GROUP BY ALL", cumulate, windows),
        ("SELECT window_start, window_end, id FROM {}", cumulate, windows),
        ("SELECT window_start, count(*) AS n FROM hop({}, ts, '2 s', '5 s') GROUP BY ALL", "d", f"(FROM {PERIODS} WHERE until IS NULL)"),
        ("SELECT k, id FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY {}) = 1", "pt", "id"),
        ("SELECT k, id FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY {} DESC) <= 2", "pt", "id"),
        ("SELECT id, lag(v) OVER w AS p, sum(v) OVER w AS s FROM a WINDOW w AS (PARTITION BY k ORDER BY {})", "pt", "id"),
        ("SELECT k, sum(n) AS n FROM (SELECT k, count(*) AS n FROM a GROUP BY k{}) GROUP BY k", ", TUMBLE(pt, '50 ms')", ""),
    ]
    return [(text.format(stream), text.format(batch)) for text, stream, batch in cases]


def add(path, *rows):
    with path.open("a") as file:
        file.writelines(json.dumps(row) + "\n" for row in rows)


def written(folder):
    return [json.loads(line) for part in sorted(folder.glob("part-*")) for line in part.read_text().splitlines()]


def counts(folder, name):
    graph = json.loads(subprocess.run([harness.WEIR, "why", "state", "--json"], cwd=folder, capture_output=True).stdout)["graph"]
    return [vertex["counts"] for vertex in graph if name in vertex["name"]]


class World(model.World):
    """A world whose table of changes is versioned."""

    def __init__(self, seed, folder):
        super().__init__(seed, folder)
        self.lead, self.periods = 0, []
        self.queries, self.references = zip(*queries(self.chance), strict=True)

    def write_program(self):
        text = "".join(FOLLOW.format(name, model.EVENT.format(", pt AS PROCTIME()" + model.WATERMARK), "") for name in "ab")
        versioned = f"(k BIGINT PRIMARY KEY, v BIGINT, ts TIMESTAMPTZ{model.WATERMARK})"
        text += FOLLOW.format("d", versioned, CHANGES).replace("d.jsonl", "c.jsonl")
        text += "".join(f"COPY ({query}) TO 'out/{index}' (format = 'debezium-json');\n" for index, query in enumerate(self.queries))
        (self.folder / "job.sql").write_text(text)

    def change(self):
        after = {"k": self.chance.randrange(6), "v": self.value(), "ts": model.START + self.count * 301}
        before = next((row for row in self.periods if row["k"] == after["k"] and "until" not in row), None)
        if before and self.chance.random() < 0.3:
            before["until"] = self.periods[-1]["ts"] + 1
            return {"before": before, "after": None, "op": "d"}
        if before:
            before["until"] = after["ts"]
        self.periods.append(after)
        return {"before": before, "after": after, "op": "u" if before else "c"}


class StreamTime(harness.WithDirectory):
    maxDiff = None
    JOIN = (FOLLOW.format("a", "(k INT, s INT, ts AS to_timestamp(s), WATERMARK FOR ts AS ts)", "")
            + FOLLOW.format("d", "(k INT PRIMARY KEY, s INT, ts AS to_timestamp(s), WATERMARK FOR ts AS ts)", "")
            + "COPY (SELECT a.s, d.s AS since FROM a JOIN d {} FOR SYSTEM_TIME AS OF a.ts USING (k)) TO 'out' (FORMAT json);")

    def setUp(self):
        self.folder = self.directory / self._testMethodName
        self.folder.mkdir()

    def command(self, text):
        (self.folder / "job.sql").write_text(text)
        return [harness.WEIR, "run", "job.sql", *model.STATE]

    def catch_up(self, text, *options, code=0):
        command = [*self.command(text), "--until-idle", "300ms", *options]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def first_output(self, text):
        """Returns the first rows that a stream writes while it is still running."""
        with subprocess.Popen([*self.command(text), "--quiet"], cwd=self.folder, stderr=subprocess.DEVNULL) as process:
            deadline = time.monotonic() + WAIT_SECONDS
            while not written(self.folder / "out") and process.poll() is None and time.monotonic() < deadline:
                time.sleep(0.1)
            process.kill()
        return written(self.folder / "out")

    def test_the_output_equals_a_recomputation_after_kills_and_rescaling(self):
        first, _, last = os.environ.get("WEIR_STREAM_SEEDS", "0").partition("-")
        for seed in range(int(first), int(last or first) + 1):
            with self.subTest(seed=seed):
                world = World(seed, self.folder / str(seed))
                world.folder.mkdir()
                world.write_program()
                world.append(20)
                for _ in range(2):
                    world.catch_up()
                    world.kill()
                world.catch_up("--drain")
                add(world.folder / "periods.jsonl", *world.periods)

                self.assertEqual(world.differences(world.references), {})
                self.assertEqual(sum(each["late"] for each in counts(world.folder, "")), 0)
                unmatched = sum(each["unmatched"] for each in counts(world.folder, "temporal-join"))
                self.assertEqual(unmatched, sum(world.count - len(world.summed(index)) for index in (1, 2, 3)))

    def test_a_row_behind_the_watermark_is_late_only_if_its_version_is_gone(self):
        add(self.folder / "d.jsonl", *({"k": 1, "s": second} for second in (10, 20, 100)))
        add(self.folder / "a.jsonl", {"k": 2, "s": 40}, {"k": 1, "s": 50})
        self.catch_up(self.JOIN.format(""), "--parallelism", "1")
        add(self.folder / "a.jsonl", {"k": 1, "s": 15}, {"k": 1, "s": 25})
        add(self.folder / "d.jsonl", {"k": 3, "s": 30})

        self.catch_up(self.JOIN.format(""), "--drain")

        self.assertCountEqual(written(self.folder / "out"), [{"s": 25, "since": 20}, {"s": 50, "since": 20}])
        self.assertEqual([(each["late"], each["unmatched"]) for each in counts(self.folder, "temporal-join")], [(2, 1)])

    def test_an_idle_versioned_table_does_not_delay_the_join(self):
        add(self.folder / "d.jsonl", {"k": 1, "s": 10})
        add(self.folder / "a.jsonl", {"k": 1, "s": 900_000}, {"k": 1, "s": 900_001})

        rows = self.first_output(self.JOIN.format("/*+ OPTIONS('idle_after' = '500 ms') */"))

        self.assertEqual(rows, [{"s": 900_000, "since": 10}])

    def test_the_clock_closes_a_window_without_further_input(self):
        add(self.folder / "a.jsonl", {"k": 7})
        query = "COPY (SELECT k FROM tumble(a, pt, '1 s') GROUP BY k, window_end HAVING count(*) = 1) TO 'out' (FORMAT json)"

        self.assertEqual(self.first_output(FOLLOW.format("a", "(k INT, pt AS PROCTIME())", "") + query), [{"k": 7}])

    def test_a_computed_column_follows_the_clock(self):
        add(self.folder / "a.jsonl", {"k": 7})
        query = "COPY (SELECT k FROM tumble(a, seen, '1 s') GROUP BY k, window_end) TO 'out' (FORMAT json)"

        self.assertEqual(self.first_output(FOLLOW.format("a", "(k INT, seen AS now())", "") + query), [{"k": 7}])

    def test_a_changed_lookup_table_is_refused_if_a_key_depends_on_it(self):
        text = FOLLOW.format("a", "(k INT)", "") + f"""CREATE TABLE d (k INT PRIMARY KEY, v INT) WITH (path = 'd.jsonl');
            CREATE TABLE o (k INT PRIMARY KEY, v INT, n BIGINT) WITH (path = 'out'{CHANGES});
            INSERT INTO o SELECT k, v, count(*) FROM a LEFT JOIN d USING (k) GROUP BY k, v"""
        add(self.folder / "a.jsonl", {"k": 1})
        add(self.folder / "d.jsonl", {"k": 1, "v": 1})
        self.catch_up(text, "--parallelism", "2", "--processes", "2")
        self.assertEqual([row["after"] for row in written(self.folder / "out")], [{"k": 1, "v": 1, "n": 1}])
        self.assertNotIn("a lookup table changed", self.catch_up(text))

        (self.folder / "d.jsonl").write_text('{"k": 1, "v": 2}\n')

        self.assertIn("a lookup table that proves the key", self.catch_up(text, code=1))
        self.assertIn("a lookup table changed", self.catch_up(text, "--keep-state"))
