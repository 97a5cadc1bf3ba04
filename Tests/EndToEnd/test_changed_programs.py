"""A stream that resumes with another program is refused if the definitions before its state have changed."""
import json
import subprocess

import harness
from limits import WAIT_SECONDS

TRIPS = '(distributed-files "in.jsonl" :follow true)'
WINDOW = '(window (tumbling-window "1 h") (group-by :city (aggregate :n (count))))'
TABLE = """CREATE TABLE trips (id BIGINT, ts TIMESTAMP, city TEXT, km BIGINT, WATERMARK FOR ts AS ts)
           WITH (path = 'in.jsonl', follow = true);"""
FILES = {
    "in.jsonl": "".join(json.dumps({"id": 1, "at": 1_767_225_600_000 + 70_000 * n, "end": 1_767_225_700_000, "city": "Oslo", "km": 1,
                                    "ts": f"2026-01-01 00:0{n}:10"}) + "\n" for n in range(3)),
    "in.csv": "ts,city,note\n2026-01-01 00:00:10,47,NA\n",
    "old.jsonl": '{"city": "Oslo", "town": "Oslo", "size": 1}\n',
    "new.jsonl": '{"city": "Oslo", "town": "Oslo", "size": 2}\n',
}


def processor(steps="", time=":at", source=TRIPS):
    return f"(define-stream-processor job :source {source} :time {time} {steps} {WINDOW})"


def dataflow(flows):
    return f"(define-dataflow job (source trips {TRIPS} :time :at) {flows} (flow sums input {WINDOW}) (sink sums (stdout)))"


def query(rest, table=TABLE):
    return f"""{table} SELECT window_start, t.city, count(*) FROM tumble(trips, ts, INTERVAL '1 h') t {rest}
               GROUP BY window_start, window_end, t.city;"""


CITIES = "(source cities (distributed-files \"%s.jsonl\" :format 'json))"
JOIN = "(flow input (%s (trips :city) (%s :city)))"
ENRICH = '(enrich (table (distributed-files "%s.jsonl") :key %s) :on :city %s)'
CSV = '(distributed-files "in.csv" :follow true :format (csv :header true :types {:city %s}))'
RESULT = """(flow input trips (window (tumbling-window "1 min")
              (group-by :city (aggregate :km (accumulate :km :initial 0 :add + :merge + :result (lambda (km) (* km %s)))))))"""
CSV_TABLE = """CREATE TABLE trips (ts TIMESTAMP, city TEXT, note TEXT, WATERMARK FOR ts AS ts)
               WITH (path = 'in.csv', follow = true, nullstr = '%s');"""
PAIRS = TABLE + """CREATE VIEW pairs AS SELECT a.ts, a.city FROM trips a JOIN trips b ON a.id = b.id AND a.ts = b.ts AND a.km %s b.km;
                   SELECT window_start, city, count(*) FROM tumble(pairs, ts, INTERVAL '1 h') GROUP BY window_start, window_end, city;"""
SHORT = TABLE + """CREATE VIEW short AS SELECT * FROM trips %s;
                   SELECT window_start, city, count(*) FROM tumble(short, ts, INTERVAL '1 h') GROUP BY window_start, window_end, city;"""
ALIASES = TABLE + """CREATE VIEW sized AS SELECT ts, %s.size AS city FROM trips t JOIN 'old.jsonl' p ON p.city = t.city
                                                                            JOIN 'old.jsonl' q ON q.town = t.city;
                     SELECT window_start, city, count(*) FROM tumble(sized, ts, INTERVAL '1 h') GROUP BY window_start, window_end, city;"""
SUM = "SELECT window_start, sum(km) FROM tumble(input, ts, INTERVAL '1 h') GROUP BY window_start, window_end;"
SELF_JOIN = TABLE + "CREATE VIEW input AS SELECT a.ts, %s AS km FROM trips a JOIN trips b ON a.id = b.id AND a.ts = b.ts;" + SUM
UNION = TABLE + "CREATE VIEW input AS SELECT ts, %s AS km FROM trips WHERE id = 1 UNION ALL SELECT ts, %s FROM trips WHERE id = 2;" + SUM
SCALED = "(define (put field n) (lambda (r) (assoc r field n)))" + processor("(map (put :km %s)) (map (put :id 2)) (map (put :end 1))")
SUMS = TABLE + """SELECT sum(%s.size) AS a, sum(%s.size) AS b FROM trips t JOIN 'old.jsonl' p ON p.city = t.city
                                                                      JOIN 'old.jsonl' q ON q.town = t.city;"""
BRANCHES = "(flow long trips %s) (flow short trips %s) (flow input (union long short))"
MORE = f"(source more {TRIPS} :time :at)"
WIRED = MORE + "(flow %s %s %s) (flow input (union %s %s))"
SPLIT = """(flow long trips (filter :km)) (flow short trips (filter :id)) (flow renamed %s %s) (flow input (union renamed %s))"""
RENAME = '(map (lambda (trip) (assoc trip :city "Bergen")))'

# Each case has the name in the refusal, and two versions of a program.
REFUSALS = {
    "the file of a table": ("a lookup", *(processor(ENRICH % (name, ":city", "")) for name in ("old", "new"))),
    "the key of a table": ("a lookup", *(processor(ENRICH % ("old", key, "")) for key in (":city", ":town"))),
    "missing rows": ("a lookup", *(processor(ENRICH % ("old", ":city", option)) for option in ("", ":missing 'drop"))),
    "the event time": ("the event time of the source", processor(), processor(time=":end")),
    "the type of a column": ("the format of the source", *(
        processor(time="(lambda (trip) (parse-time (get trip :ts)))", source=CSV % name) for name in ("'string", "'integer"))),
    "the source of a lookup": ("the lookup table cities", *(
        dataflow(CITIES % name + JOIN % ("join", "cities")) for name in ("old", "new"))),
    "the filter of a lookup": ("the lookup table large", *(
        dataflow(CITIES % "old" + f"(flow large cities (filter (lambda (c) (> (get c :size) {size}))))" + JOIN % ("join", "large"))
        for size in (0, 1))),
    "the kind of a join": ("the join of input", *(
        dataflow(CITIES % "old" + JOIN % (kind, "cities")) for kind in ("semi-join", "anti-join"))),
    "the result of an accumulator": ("the field :km of input/window(city)", dataflow(RESULT % 1), dataflow(RESULT % 2)),
    "a value that other closures have": ("a captured value", SCALED % 1, SCALED % 2),
    "the branch of a step": ("a step of long", dataflow(BRANCHES % (RENAME, "")), dataflow(BRANCHES % ("", RENAME))),
    "the source of a branch": ("a step of a", *(
        dataflow(WIRED % ("a", first, RENAME, "a", second)) for first, second in (("trips", "more"), ("more", "trips")))),
    "the source of a renamed branch": ("a step after more", *(
        dataflow(WIRED % (name, first, RENAME, name, second)) for name, first, second in (("a", "trips", "more"), ("b", "more", "trips")))),
    "the flow before a branch": ("a step of renamed", *(
        dataflow(SPLIT % (first, RENAME, second)) for first, second in (("long", "short"), ("short", "long")))),
    "the alias of a key": ("the origin of", ALIASES % "p", ALIASES % "q"),
    "the aliases of two aggregates": ("the origin of", SUMS % ("p", "q"), SUMS % ("q", "p")),
    "the order of lookups": ("a lookup", *(
        processor(ENRICH % (first, ":city", "") + ENRICH % (second, ":city", "")) for first, second in (("old", "new"), ("new", "old")))),
    "the format of a lookup": ("a lookup", *(
        query(f"LEFT JOIN read_csv('in.csv', nullstr => '{text}') c ON c.note::TEXT = t.city") for text in ("x", "y"))),
    "the sides of a self join": ("the origin of", SELF_JOIN % "a.km - b.km", SELF_JOIN % "b.km - a.km"),
    "the branch of an expression": ("the origin of", UNION % ("km", "-km"), UNION % ("-km", "km")),
    "the file of a lookup in SQL": ("a lookup", *(query(f"JOIN '{name}.jsonl' c ON c.city = t.city") for name in ("old", "new"))),
    "the rows of VALUES": ("a lookup", *(query(f"JOIN (VALUES ({km})) AS short(km) USING (km)") for km in (1, 2))),
    "the condition of a lookup": ("a lookup", *(query(f"JOIN 'old.jsonl' c ON c.{key} = t.city") for key in ("city", "town"))),
    "a first lookup": ("a lookup", SHORT % "", SHORT % "WHERE km IN (SELECT size FROM 'old.jsonl')"),
    "the condition of a join": ("the condition of a join", PAIRS % ">=", PAIRS % "<="),
    "an option of CSV in SQL": ("the format of trips", *(query("", CSV_TABLE % text) for text in ("NA", "47"))),
}


class ChangedPrograms(harness.WithDirectory):
    def start(self, name, text, *options):
        self.folder = self.directory / name.replace(" ", "-")
        self.folder.mkdir()
        for file, content in FILES.items():
            (self.folder / file).write_text(content)
        return self.resume(text, *options)

    def resume(self, text, *options, code=0):
        file = "job.fl" if text.startswith("(") else "job.sql"
        (self.folder / file).write_text(text)
        done = subprocess.run([harness.WEIR, "run", file, "--state", "state", "--resume", "--until-idle", "100ms", *options],
                              cwd=self.folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def test_a_changed_definition_is_refused(self):
        for case, (name, old, new) in REFUSALS.items():
            with self.subTest(case):
                self.start(case, old)

                self.assertNotIn("changed", self.resume(old))
                self.assertIn(name, self.resume(new, code=1).partition(" changed since checkpoint")[0].partition("cannot resume")[2])

    def test_kept_state_is_no_reason_for_a_warning(self):
        self.start("kept", processor())

        self.assertNotIn("warning", self.resume(processor(time=":end"), "--keep-state"))

    def test_a_change_that_mixes_nothing_is_accepted(self):
        timed = "(define started (now))" + processor("(map (lambda (trip) (assoc trip :run started)))")
        total = "(define-stream-processor job :source " + TRIPS + " :time :at (process :city (on-event (lambda (trip) (set-state %s)))))"
        grouped = TABLE + "SELECT city, count(*) FROM trips WHERE km < %s GROUP BY city;"
        cases = {"the clock": (timed, timed), "process": (total % 1, total % 2), "a filter of SQL": (grouped % 5, grouped % 6),
                 "an empty window": tuple(processor("(filter (lambda (trip) (> (get trip :km) 5)))", time)
                                          for time in (":at", ":end"))}
        for case, (old, new) in cases.items():
            with self.subTest(case):
                self.start(case, old)

                self.assertNotIn("changed since", self.resume(new))

    def test_a_changed_filter_is_logged_beside_a_new_aggregate(self):
        self.start("filter and aggregate", processor())

        errors = self.resume(processor("(filter :km)").replace(":n (count)", ":n (count) :km (sum :km)"))

        self.assertRegex(errors, r"info: stream \S+ resumes with a changed program")

    def test_new_rows_in_a_lookup_table_are_no_change_of_the_program(self):
        for case in "the file of a table", "the source of a lookup", "the file of a lookup in SQL":
            with self.subTest(case):
                self.start(f"rows of {case}", REFUSALS[case][1])
                (self.folder / "old.jsonl").write_text(FILES["old.jsonl"] + '{"city": "Bergen", "town": "Bergen", "size": 3}\n')

                self.assertNotIn("changed", self.resume(REFUSALS[case][1]))

    def test_a_changed_parameter_of_a_table_is_refused(self):
        job = processor('(enrich (table (distributed-files (param "cities")) :key :city) :on :city)')
        self.start("table parameter", job, "-D", "cities=old.jsonl")

        self.assertIn("a lookup changed since", self.resume(job, "-D", "cities=new.jsonl", code=1))

    def test_a_changed_parameter_of_a_filter_is_logged(self):
        job = processor('(filter (lambda (trip) (= (get trip :city) (param "city"))))')
        self.start("filter parameter", job, "-D", "city=Oslo")

        self.assertRegex(self.resume(job, "-D", "city=Bergen"), r"info: stream \S+ resumes with a changed program")

    def test_another_branch_of_a_union_is_logged(self):
        flows = "(flow long trips (filter :km)) (flow input (union trips long %s))"
        self.start("union", dataflow(flows % ""))

        self.assertRegex(self.resume(dataflow(flows % "long")), r"info: stream \S+ resumes with a changed program")

    def test_the_summary_names_a_filter_of_sql_that_drops_all_rows(self):
        self.assertIn("the filters after trips dropped all rows", self.start("dropping", query("WHERE km > 100")))

    def test_a_checkpoint_without_hashes_is_logged(self):
        self.start("earlier release", processor())
        for path in (self.folder / "state").rglob("fingerprints"):
            path.unlink()

        self.assertIn("so some changes of its program since then cannot be detected", self.resume(processor()))
