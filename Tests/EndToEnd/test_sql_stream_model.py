"""Kills, resumes and rescales generated streaming queries, and compares their summed output with the batch answer.

WEIR_STREAM_SEEDS=0-99 runs more seeds. Running this file as a program recorded Tests/Released/sql-streams.
"""

import collections
import json
import os
import pathlib
import random
import subprocess
import tarfile
import tempfile
import time

import harness
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/sql-streams/data.tar.xz"
START, HOUR = 1_700_000_000_000, 3_600_000
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "50ms"]
EVENT = "(id BIGINT, k BIGINT, g TEXT, v BIGINT, ts TIMESTAMPTZ{})"
WATERMARK = ", WATERMARK FOR ts AS ts - INTERVAL '3 s'"
ACCOUNT = "(id BIGINT PRIMARY KEY, k BIGINT, v BIGINT)"


def updating_queries(chance):
    """Returns queries whose result is complete after every checkpoint."""
    pick = chance.choice

    def table():
        return pick(["a", "b", "c", "c", "(SELECT k AS id, k % 3 AS k, sum(v) AS v FROM a GROUP BY 1, 2)"])

    def calls():
        names = ["count(*)", "count(v)", "sum(v)", "min(v)", "max(v)", "count(DISTINCT v)", "avg(v)", "sum(v) FILTER (WHERE v > 4)"]
        return ", ".join(f"{name} AS r{index}" for index, name in enumerate(chance.sample(names, 3)))

    def join(kind):
        return f"SELECT x.id AS l, y.id AS r FROM c x {kind} JOIN {table()} y ON x.k = y.k {pick(['', 'AND x.v < y.v'])}"

    def ranked(function):
        order = f"v {pick(['', 'DESC'])}" + (", id" if function == "row_number" else "")
        return f"SELECT id, k, v, {function}() OVER (PARTITION BY k ORDER BY {order}) AS n FROM {table()} t QUALIFY n <= {pick([1, 3])}"

    return [
        f"SELECT id, v + 1 AS w FROM {table()} t WHERE v > {chance.randrange(8)}",
        f"SELECT k, {calls()} FROM {table()} t GROUP BY k",
        f"SELECT {calls()} FROM {table()} t",
        f"SELECT n, count(*) AS m FROM (SELECT k, count(*) AS n FROM {table()} t GROUP BY k) u GROUP BY n",
        f"SELECT DISTINCT k, v FROM {table()} t",
        *[join(kind) for kind in chance.sample(["", "LEFT", "RIGHT", "FULL"], 2)],
        f"SELECT id FROM c WHERE {pick(['', 'NOT'])} EXISTS (SELECT 1 FROM {table()} t WHERE t.k = c.k AND t.v > c.v)",
        f"SELECT id FROM c WHERE v {pick(['', 'NOT'])} IN (SELECT k FROM {table()} t WHERE k > 4)",
        f"SELECT k FROM c {pick(['EXCEPT', 'INTERSECT', 'UNION', 'UNION ALL'])} SELECT v FROM {table()} t",
        ranked("row_number"),
        ranked(pick(["rank", "dense_rank"])),
        f"SELECT id, v FROM {table()} t ORDER BY v DESC, id LIMIT 4",
        "SELECT k, id FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts DESC) = 1",
    ]


def timed_queries(chance):
    """Returns queries whose result is complete when event time has ended."""
    pick = chance.choice

    def seconds():
        return f"INTERVAL '{pick([2, 5, 12])} s'"

    def window(table):
        return pick([f"tumble({table}, ts, {seconds()})", f"hop({table}, ts, {seconds()}, INTERVAL '12 s')"])

    counts = f"SELECT window_start, window_end, k, count(*) AS n FROM {window('a')} GROUP BY ALL"
    frame = pick(["ROWS BETWEEN 2 PRECEDING AND CURRENT ROW", f"RANGE BETWEEN {seconds()} PRECEDING AND CURRENT ROW", ""])
    return [
        f"SELECT window_end, g, sum(v) AS s, count(DISTINCT k) AS n, min(v) AS m FROM {window('a')} GROUP BY window_start, window_end, g",
        f"SELECT window_start, window_end, count(*) AS n FROM {window('(SELECT * FROM a UNION ALL SELECT * FROM b)')} GROUP BY ALL",
        "SELECT window_start, window_end, k, count(*) AS n "
        f"FROM TABLE(SESSION(TABLE b PARTITION BY k, DESCRIPTOR(ts), {seconds()})) GROUP BY ALL",
        f"{counts} QUALIFY row_number() OVER (PARTITION BY window_end ORDER BY n DESC, k) <= 2",
        f"SELECT a.id AS l, b.id AS r FROM a {pick(['', 'LEFT', 'RIGHT', 'FULL'])} JOIN b "
        f"ON a.k = b.k AND b.ts BETWEEN a.ts - {seconds()} AND a.ts + {seconds()}",
        f"SELECT x.id AS l, y.id AS r FROM tumble(a, ts, INTERVAL '5 s') x {pick(['', 'LEFT', 'FULL'])} JOIN "
        "tumble(b, ts, INTERVAL '5 s') y ON x.window_start = y.window_start AND x.window_end = y.window_end AND x.k = y.k",
        "SELECT k, id FROM b QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts) = 1",
        f"SELECT id, sum(v) OVER (PARTITION BY k ORDER BY ts {frame}) AS s FROM a",
        f"SELECT a.id, n.name FROM a {pick(['', 'LEFT'])} JOIN 'names.csv' n ON n.k = a.k",
    ]


class World:
    """The inputs and queries of one seed, in a directory."""

    def __init__(self, seed, folder):
        self.chance, self.folder = random.Random(seed), folder
        self.updating = updating_queries(self.chance)
        self.queries = self.updating + timed_queries(self.chance)
        self.accounts, self.count = {}, 0
        # The first rows of one table are an hour ahead of those of the other.
        self.lead = self.chance.choice([0, HOUR])

    def write_program(self):
        def table(name, columns, form="json"):
            return f"CREATE TABLE {name} {columns} WITH (path = '{name}.jsonl', format = '{form}', follow = true);\n"

        text = table("a", EVENT.format(WATERMARK)) + table("b", EVENT.format(WATERMARK)) + table("c", ACCOUNT, "debezium-json")
        text += "".join(f"COPY ({query}) TO 'out/{index}' (format = 'debezium-json');\n" for index, query in enumerate(self.queries))
        (self.folder / "job.sql").write_text(text)
        (self.folder / "names.csv").write_text("k,name\n1,one\n2,two\n2,both\n")

    def append(self, count, writes=True):
        lines = collections.defaultdict(list)
        for _ in range(count):
            self.count += 1
            for name, lead in (("a", 0), ("b", self.lead)):
                # Times are distinct, and out of order by less than the watermark's delay.
                millisecond = START + lead + self.count * 301 - self.chance.randrange(8) * 300
                group = self.chance.choice(["x", "a longer text than twelve bytes", None])
                lines[name].append({"id": self.count, "k": self.key(), "g": group, "v": self.value(), "ts": millisecond})
            lines["c"].append(self.change())
        for name, rows in lines.items() if writes else []:
            with (self.folder / f"{name}.jsonl").open("a") as file:
                file.writelines(json.dumps(row) + "\n" for row in rows)

    def key(self):
        return self.chance.choice([None, 1, 1, 1, self.chance.randrange(12), self.chance.randrange(12)])

    def value(self):
        return self.chance.choice([None, *range(9)])

    def change(self):
        key = self.chance.randrange(20)
        before, after = self.accounts.pop(key, None), {"id": key, "k": self.key(), "v": self.value()}
        if before and self.chance.random() < 0.4:
            return {"before": before, "after": None, "op": "d"}
        self.accounts[key] = after
        return {"before": before, "after": after, "op": "u" if before else "c"}

    def options(self):
        parallelism = self.chance.choice([1, 2, 3])
        extra = self.chance.choice([[], [], ["--table-memory", "1KiB"], ["--processes", "2"]])
        return ["--parallelism", str(parallelism), *extra]

    def weir(self, *arguments):
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
        assert done.returncode == 0, f"{arguments}: {done.stderr[-1000:]}"

    def kill(self):
        with subprocess.Popen([harness.WEIR, "run", "job.sql", "--quiet", *STATE, *self.options()], cwd=self.folder) as process:
            for _ in range(5):
                self.append(6)
                time.sleep(self.chance.uniform(0, 0.2))
            process.kill()

    def catch_up(self, *options):
        self.weir("run", "job.sql", *STATE, "--until-idle", "300ms", *self.options(), *options)

    def summed(self, index):
        rows = collections.Counter()
        for part in (self.folder / f"out/{index}").glob("part-*"):
            for change in map(json.loads, part.read_text().splitlines()):
                rows[json.dumps(change["after"])] += 1
                rows[json.dumps(change["before"])] -= 1
        return {row: count for row, count in rows.items() if count and row != "null"}

    def differences(self, queries):
        """Returns the first rows whose counts differ from the batch answer, for each query that has any."""
        (self.folder / "now.jsonl").write_text("".join(json.dumps(row) + "\n" for row in self.accounts.values()))
        tables = {"a": ("a", EVENT.format("")), "b": ("b", EVENT.format("")), "c": ("now", ACCOUNT)}
        text = "".join(f"CREATE TABLE {name} {columns} WITH (path = '{file}.jsonl');" for name, (file, columns) in tables.items())
        self.weir("sql", text + "".join(f"COPY ({query}) TO 'batch-{index}.jsonl';" for index, query in enumerate(queries)))
        found = {}
        for index, query in enumerate(queries):
            lines = (self.folder / f"batch-{index}.jsonl").read_text().splitlines()
            expected, actual = collections.Counter(json.dumps(json.loads(line)) for line in lines), self.summed(index)
            if wrong := [(row, expected[row], actual.get(row, 0)) for row in {*expected, *actual} if expected[row] != actual.get(row, 0)]:
                found[query] = sorted(wrong)[:3]
        return found


class StreamModel(harness.WithDirectory):
    maxDiff = None

    def world(self, seed):
        folder = self.directory / f"{self._testMethodName}-{seed}"
        folder.mkdir()
        return World(seed, folder)

    def assert_counts_add_up(self, world):
        graph = json.loads(subprocess.check_output([harness.WEIR, "why", "state", "--json"], cwd=world.folder))["graph"]
        producers = {index for vertex in graph for index in vertex["inputs"]}
        sources = [vertex["counts"] for vertex in graph if not vertex["inputs"]]
        self.assertEqual([counts["received"] for counts in sources], [world.count] * 3)
        self.assertEqual(sum(graph[index]["counts"]["emitted"] for index in producers),
                         sum(vertex["counts"]["received"] for vertex in graph if vertex["inputs"]))
        self.assertEqual(sum(vertex["counts"]["emitted"] for index, vertex in enumerate(graph) if index not in producers),
                         sum(len(part.read_text().splitlines()) for part in world.folder.glob("out/*/part-*")))
        self.assertEqual([vertex for vertex in graph if vertex["counts"]["late"] or vertex["counts"]["rejected"]], [])

    def test_the_output_equals_the_batch_answer_after_kills_and_rescaling(self):
        first, _, last = os.environ.get("WEIR_STREAM_SEEDS", "0-1").partition("-")
        for seed in range(int(first), int(last or first) + 1):
            with self.subTest(seed=seed):
                world = self.world(seed)
                world.write_program()
                world.append(20)
                for _ in range(2):
                    world.kill()
                    world.catch_up()
                    self.assertEqual(world.differences(world.updating), {})
                world.append(20)
                world.catch_up("--drain")
                self.assertEqual(world.differences(world.queries), {})
                self.assert_counts_add_up(world)

    def test_updates_are_whole_without_checkpoints(self):
        world = self.world(2)
        world.write_program()
        world.append(20)
        options = ["--quiet", "--parallelism", "3", "--until-idle", "4s", "--drain"]
        with subprocess.Popen([harness.WEIR, "run", "job.sql", *options], cwd=world.folder, stderr=subprocess.DEVNULL) as process:
            for _ in range(50):
                world.append(4)
                time.sleep(0.05)
        self.assertEqual((process.returncode, world.differences(world.queries)), (0, {}))

    def test_a_released_checkpoint_resumes(self):
        world = self.world(0)
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(world.folder)
        world.append(40, writes=False)
        world.append(40)
        world.catch_up("--drain")
        self.assertEqual(world.differences(world.queries), {})


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory, tarfile.open(ARCHIVE, "w:xz") as recording:
        recorded = World(0, pathlib.Path(directory))
        recorded.write_program()
        recorded.append(40)
        recorded.weir("run", "job.sql", *STATE, "--until-idle", "300ms", "--parallelism", "2")
        for path in sorted(recorded.folder.iterdir()):
            recording.add(path, path.name)
