"""A window gains and loses aggregates without reading its input again.

The test records Tests/Released/window-gaps if WEIR_RECORD is `window-gaps`.
"""
import contextlib
import json
import os
import random
import re
import signal
import subprocess
import tarfile

import harness
import nodes
import serving
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/window-gaps/data.tar.xz"
START = 1_767_225_600_000

# Every program has `oldest`, which tells whether a window was open when an aggregate was added.
FLUENT = {
    "oldest": "(min :id)", "n": "(count)", "km": "(sum :km)", "mean": "(mean :km)", "name": "(max :name)", "first": "(first :name)",
    "last": "(last :km)", "names": "(count-distinct :name)", "about": "(count-distinct-approx :name)", "top": "(top 2 :km)",
    "median": "(quantile 0.5 :km)", "long": "(count (lambda (r) (> (get r :km) 4)))",
    "total": "(accumulate :km :initial 0 :add + :merge +)",
}
SQL = {
    "oldest": "min(id)", "n": "count(*)", "km": "sum(km)", "mean": "avg(km)", "name": "max(name)", "names": "approx_count_distinct(name)",
    "about": "approx_count_distinct(km)", "median": "median(km)",
    "long": "count(*) FILTER (WHERE km > 4)", "longer": "count(*) FILTER (WHERE km > 6)", "latest": "arg_max(name, id)",
}
SOURCE = '(distributed-files "in.jsonl" :follow true)'
SINK = "(distributed-path \"out\" :format 'json)"
TABLE = """CREATE TABLE trips (id BIGINT, ts TIMESTAMP, city TEXT, km BIGINT, name TEXT, WATERMARK FOR ts AS ts)
  WITH (path = 'in.jsonl', follow = true);"""


def processor(window, options=""):
    def text(names, steps=""):
        aggregates = " ".join(f":{name} {FLUENT[name]}" for name in names)
        return f"""(define-stream-processor job :source {SOURCE} :sink {SINK} :time :at {options} {steps}
                     (window {window} (group-by :city (aggregate {aggregates}))))"""

    return "job.fl", FLUENT, text


def dataflow(window):
    def text(names):
        aggregates = " ".join(f":{name} {FLUENT[name]}" for name in names)
        return f"""(define-dataflow job (source trips {SOURCE} :time :at)
                     (flow sums trips (window {window} (group-by :city (aggregate {aggregates})))) (sink sums {SINK}))"""

    return "job.fl", FLUENT, text


def query(windows):
    def text(names, steps=""):
        calls = ", ".join(f'{SQL[name]} AS "{name}"' for name in names)
        return f"""{TABLE} COPY (SELECT city, window_start AS "window-start", window_end AS "window-end", {calls} FROM {windows} {steps}
                                 GROUP BY window_start, window_end, city) TO 'out' (FORMAT json);"""

    return "job.sql", SQL, text


TUMBLING = processor('(tumbling-window "1 min")')
TUMBLE = query("tumble(trips, ts, INTERVAL '1 min')")
PROGRAMS = {
    "tumbling": TUMBLING,
    "sliding": processor('(sliding-window "1 min" "10 s")'),
    "session": processor('(session-window "12 s")'),
    "count": processor("(count-window 4 2)"),
    "global": processor("(global-window)"),
    "dataflow": dataflow('(tumbling-window "1 min")'),
    "tumble": TUMBLE,
    "hop": query("hop(trips, ts, INTERVAL '2 s', INTERVAL '1 min')"),
    "cumulate": query("cumulate(trips, ts, INTERVAL '20 s', INTERVAL '2 min')"),
}


def trip(number, city, km=1, name="a", seconds=None):
    at = START + int(1_000 * (number if seconds is None else seconds))
    return json.dumps({"id": number, "at": at, "ts": f"2026-01-01 00:{(at - START) // 60_000:02}:{(at - START) % 60_000 / 1_000:06.3f}",
                       "city": city, "km": km, "name": name}) + "\n"


def results(folder):
    return [json.loads(line) for part in sorted(folder.glob("out/part-*")) for line in part.read_text().splitlines()]


class LocalRuns(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self.id().split(".")[-1]
        self.folder.mkdir()

    def resume(self, file, text, lines, *options, folder=None, code=0):
        folder = folder or self.folder
        folder.mkdir(exist_ok=True)
        (folder / file).write_text(text)
        with open(folder / "in.jsonl", "a") as trips:
            trips.writelines(lines)
        done = subprocess.run([harness.WEIR, "run", file, "--state", "state", "--resume", "--until-idle", "200ms", *options],
                              cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def compare_with_one_run(self, program, seed, cities=24, options=()):
        """Runs four versions in turn, and expects the results of one run with all aggregates, or null."""
        file, aggregates, text = program
        chance = random.Random(seed)
        count = 10 * cities
        lines = [trip(number, f"city {chance.randrange(cities)}" + "x" * chance.choice([0, 30]), chance.randrange(10),
                      chance.choice("abcde"), seconds=200 * number / count) for number in range(count)]
        self.resume(file, text(aggregates), lines, "--drain", folder=self.folder / "whole")
        expected = {(row["city"], row["window-start"], row["window-end"]): row for row in results(self.folder / "whole")}
        added, seen, nulls = {}, {}, 0
        for version in range(4):
            names = ["oldest", *chance.sample(sorted(set(aggregates) - {"oldest"}), chance.randrange(2, 9))]
            chance.shuffle(names)
            first = version * count // 4
            added = {name: added.get(name, first) for name in names}
            log = self.resume(file, text(names), lines[first:first + count // 4], "--parallelism", str(chance.randrange(1, 4)),
                              *options, *(["--drain"] if version == 3 else []))
            self.assertNotIn("mixes keys", log)
            rows = results(self.folder)
            for row in rows:
                key = row["city"], row["window-start"], row["window-end"]
                if seen.setdefault(key, version) == version:
                    whole = expected[key]
                    self.assertEqual({name: value for name, value in row.items() if name in aggregates},
                                     {name: whole[name] if whole["oldest"] >= added[name] else None for name in names}, key)
                    nulls += None in row.values()
        self.assertEqual((len(rows), set(seen)), (len(expected), set(expected)))
        self.assertGreater(nulls, 0)

    def test_windows_on_disk_are_converted(self):
        for name in "sliding", "session", "hop":
            with self.subTest(name):
                self.folder = self.directory / f"spilled-{name}"
                self.folder.mkdir()
                self.compare_with_one_run(PROGRAMS[name], 7, cities=400, options=["--table-memory", "64KiB"])

    def test_the_run_names_the_change(self):
        file, _, text = TUMBLING
        self.resume(file, text(["n", "name"]), [trip(1, "Oslo")])

        log = self.resume(file, text(["n", "km"]), [])

        self.assertIn("window loses max of :name, and gains sum of :km, which is null in windows that are already open", log)

    def test_a_step_that_changes_at_the_same_time_is_refused(self):
        file, _, text = TUMBLING
        self.resume(file, text(["n"]), [trip(1, "Oslo")])

        self.assertIn("mixes keys or values", self.resume(file, text(["n", "km"], "(map (lambda (r) (assoc r :km 1)))"), [], code=1))

    def test_a_filter_that_changes_at_the_same_time_is_accepted(self):
        file, _, text = TUMBLE
        self.resume(file, text(["n"]), [trip(1, "Oslo")])

        self.assertIn("resumes with a changed program", self.resume(file, text(["n", "km"], "WHERE km > 0"), []))

    def test_a_reduce_function_cannot_change_its_aggregates(self):
        job = f"""(define-streaming-job job :input {SOURCE} :output {SINK} :time :at :window (tumbling-window "1 min")
                    :map (lambda (r) (emit (get r :city) (get r :km))) :reduce (lambda (key kms) (emit key %s)))"""
        self.resume("job.fl", job % "(sum kms)", [trip(1, "Oslo")])

        self.assertIn("incompatible", self.resume("job.fl", job % "(/ (sum kms) (count kms))", [], code=1))

    def test_a_window_that_feeds_an_aggregate_cannot_change(self):
        distinct = TUMBLE[2](["n"]).replace("count(*)", "count(DISTINCT name)%s")
        chained = f"""(define-dataflow job (source trips {SOURCE} :time :at)
                        (flow minutes trips (window (tumbling-window "1 min") (group-by :city (aggregate :n (count) %s))))
                        (flow hours minutes (window (tumbling-window "1 h") (group-by :city (aggregate :n (sum :n) %s))))
                        (sink hours {SINK}))"""
        for file, before, after in (("job.sql", distinct % "", distinct % ", count(*)"),
                                    ("job.fl", chained % ("", ""), chained % (":km (sum :km)", ":km (sum :km)"))):
            with self.subTest(file):
                self.resume(file, before, [trip(1, "Oslo")], folder=self.folder / file)

                self.assertIn("or feeds another aggregate", self.resume(file, after, [], folder=self.folder / file, code=1))

    def test_a_field_that_gets_another_aggregate_is_refused_before_a_later_window(self):
        job = f"""(define-dataflow job (source trips {SOURCE} :time :at)
                    (flow minutes trips (window (tumbling-window "1 min") (group-by :city (aggregate :%s (sum :km) :%s (sum :id)))))
                    (flow hours minutes (window (tumbling-window "1 h") (group-by :city (aggregate :n (sum :a))))) (sink hours {SINK}))"""
        self.resume("job.fl", job % ("a", "b"), [trip(1, "Oslo"), trip(70, "Oslo")])

        log = self.resume("job.fl", job % ("b", "a"), [], code=1)

        self.assertRegex(log, r"the field :a of minutes/window.* hours/window\(city\) mixes")

    def test_a_changed_body_of_a_function_is_refused_unless_it_only_filters(self):
        file, _, text = TUMBLE
        function = "CREATE FUNCTION scaled(km BIGINT) RETURNS BIGINT LANGUAGE fluent AS $$(lambda (km) (* km %s))$$;"
        for name, job, code, message in (("call", text(["km"]).replace("sum(km)", "sum(scaled(km))"), 1, "the function scaled changed"),
                                         ("filter", text(["n"], "WHERE scaled(km) > 0"), 0, "resumes with a changed program")):
            with self.subTest(name):
                self.resume(file, function % "1" + job, [trip(1, "Oslo")], folder=self.folder / name)

                self.assertNotIn("scaled", self.resume(file, function % "; a comment\n1" + job, [], folder=self.folder / name))
                self.assertIn(message, self.resume(file, function % "2" + job, [], folder=self.folder / name, code=code))

    def test_a_new_aggregate_of_the_stored_rows_of_a_session_is_complete(self):
        file, _, text = query("session(trips PARTITION BY city, ts, INTERVAL '12 s')")
        self.resume(file, text(["km"]), [trip(1, "Oslo", km=2)])

        log = self.resume(file, text(["km", "mean"]), [trip(2, "Oslo", km=4)], "--drain")

        self.assertEqual([row["mean"] for row in results(self.folder)], [3])
        self.assertNotIn("null", log)

    def test_a_new_consumer_of_earlier_gaps_is_refused(self):
        file, _, text = PROGRAMS["dataflow"]
        hours = """(flow hours sums (window (tumbling-window "1 h") (group-by :city (aggregate :km (sum :km)))))
                   (sink hours (stdout)) (sink sums"""
        self.resume(file, text(["n"]), [trip(1, "Oslo")])
        self.resume(file, text(["n", "km"]), [])

        self.assertIn("partial for any window", self.resume(file, text(["n", "km"]).replace("(sink sums", hours), [], code=1))

    def test_a_filter_is_refused_only_if_it_reads_a_new_aggregate(self):
        def fluent(names, field):
            kept = f"(flow some sums (filter (lambda (r) (> (get r :{field}) 0)))) (sink some"
            return PROGRAMS["dataflow"][2](names).replace("(sink sums", kept)

        def sql(names, field):
            return TUMBLE[2](names).replace("city) TO", f"city HAVING {SQL[field]} > 0) TO")

        for file, text in ("job.fl", fluent), ("job.sql", sql):
            with self.subTest(file):
                folder = self.folder / file
                self.resume(file, text(["n"], "n"), [trip(1, "Oslo")], folder=folder)

                self.assertIn("would drop them", self.resume(file, text(["n", "km"], "km"), [], folder=folder, code=1))
                self.resume(file, text(["n", "km"], "n"), [], folder=folder)

    def test_closures_are_identified_by_their_captured_values(self):
        file, _, text = TUMBLING

        def version(*fields):
            sums = " ".join(f":{field} (sum (field :{field}))" for field in fields)
            return "(define (field name) (lambda (r) (get r name)))" + text(["n"]).replace(":n (count)", sums)

        self.resume(file, version("id", "km"), [trip(1, "Oslo", km=100)])
        self.resume(file, version("km", "id"), [trip(2, "Oslo", km=200)])
        self.resume(file, version("at", "id"), [trip(4, "Oslo")], "--drain")

        self.assertEqual([(row["at"], row["id"]) for row in results(self.folder)], [(None, 7)])

    def test_another_constant_makes_another_aggregate(self):
        file, _, text = TUMBLE
        self.resume(file, text(["long"]), [trip(1, "Oslo", km=5)])
        self.resume(file, text(["longer"]), [], "--drain")

        self.assertEqual([row["longer"] for row in results(self.folder)], [None])

    def test_a_checkpoint_without_the_list_of_aggregates_advises_a_resume(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        for file, _, text in TUMBLING, TUMBLE:
            with self.subTest(file):
                folder = self.folder / "0.5.0" / file
                self.assertIn("first resume the unchanged program", self.resume(file, text(["n", "km"]), [], folder=folder, code=1))

                self.resume(file, text(["n"]), [], folder=folder)
                self.resume(file, text(["n", "km"]), [trip(2, "Oslo")], "--drain", folder=folder)

                self.assertEqual([(row["n"], row["km"]) for row in results(folder)], [(2, None)])

    def record(self, programs):
        for name, (file, aggregates, text) in programs.items():
            self.resume(file, text(aggregates.keys() - {"km"}), [trip(1, "Oslo")], folder=self.folder / name)
            self.resume(file, text(aggregates), [trip(2, "Oslo"), trip(3, "Bergen")], folder=self.folder / name)
        for file, _, text in TUMBLING, TUMBLE:
            folder = self.folder / "0.5.0" / file
            folder.mkdir(parents=True)
            (folder / file).write_text(text(["n"]))
            (folder / "in.jsonl").write_text(trip(1, "Oslo"))
            subprocess.run([os.environ["WEIR_RELEASED"], "run", file, "--state", "state", "--until-idle", "200ms"], cwd=folder, check=True)
        ARCHIVE.parent.mkdir(exist_ok=True)
        with tarfile.open(ARCHIVE, "w:xz") as archive:
            archive.add(self.folder, ".")

    def test_released_gaps_are_restored_and_converted(self):
        programs = {name: PROGRAMS[name] for name in ("tumbling", "session", "tumble")}
        if os.environ.get("WEIR_RECORD") == "window-gaps":
            self.record(programs)
        else:
            with tarfile.open(ARCHIVE) as archive:
                archive.extractall(self.folder)
        for name, (file, _, text) in programs.items():
            with self.subTest(name):
                self.resume(file, text(["km", "names", "n"]), [trip(4, "Oslo"), trip(5, "Bergen")], "--drain", folder=self.folder / name)

                self.assertEqual({row["city"]: (row["n"], row["km"], row["names"]) for row in results(self.folder / name)},
                                 {"Oslo": (3, None, 1), "Bergen": (2, 2, 1)})


for kind, each in PROGRAMS.items():
    setattr(LocalRuns, f"test_{kind}_windows_are_whole_or_null", lambda self, program=each: self.compare_with_one_run(program, 1))


class Replacement(harness.WithCluster):
    def replace_and_kill(self, program):
        file, _, text = program
        folder = self.write(f"{file}.d/in.jsonl", "").parent
        options = "--workers", "3", "--checkpoint-interval", "200ms"

        def version(names):
            return re.sub(r"(?<=['\"])(in.jsonl|out)(?=['\"])", rf"{folder}/\1", text(names))

        def append(*seconds):
            with open(folder / "in.jsonl", "a") as trips:
                trips.writelines(trip(second, f"city {number}") for second in seconds for number in range(30))

        self.submit(file, version(["n"]), *options)
        append(1, 70)
        serving.eventually(lambda: len(results(folder)) == 30, "the first window is written")

        plan = self.weir("check", self.write(file, version(["n", "km"]))).stdout
        job = self.submit(file, version(["n", "km"]), "--replace", *options)
        serving.eventually(lambda: any(stream["checkpoint"] for stream in self.job(job)["progress"]["streams"]), "the gaps are stored")
        for worker in nodes.workers_of(self.nodes):
            with contextlib.suppress(ProcessLookupError):
                os.kill(worker, signal.SIGKILL)
        append(80, 130, 190)
        serving.eventually(lambda: len(results(folder)) >= 90, "three windows are written")

        self.assertRegex(plan, r"kept \(it gains sum.*km.*, which is null in windows that are already open\)")
        rows = sorted(results(folder), key=lambda row: row["window-start"])
        self.assertEqual([(row["n"], row.get("km", "absent")) for row in rows], 30 * [(1, "absent")] + 30 * [(2, None)] + 30 * [(1, 1)])

    def test_the_plan_of_a_query_reports_a_changed_filter(self):
        folder = self.write("filter.d/in.jsonl", "").parent
        before, after = (re.sub(r"(?<=')(in.jsonl|out)(?=')", rf"{folder}/\1", TUMBLE[2](["n"], f"WHERE km > {km}")) for km in (1, 2))
        self.submit("filter.sql", before)

        self.assertIn("applies only to later records", self.weir("check", self.write("filter.sql", after)).stdout)

    def test_three_workers_keep_the_gaps_of_a_stream_when_they_are_killed(self):
        self.replace_and_kill(TUMBLING)

    def test_three_workers_keep_the_gaps_of_a_query_when_they_are_killed(self):
        self.replace_and_kill(TUMBLE)
