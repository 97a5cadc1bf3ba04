"""Jobs on three hosts that share nothing. Each has a network namespace, and its own folder under one common path."""
import collections
import json
import random
import subprocess
import unittest

import harness
import network
import nodes
import reporting
from harness import WEIR
from limits import WAIT_SECONDS
from serving import eventually

COUNT = """(define-mapreduce words :input (distributed-files "{input}" {options}) :output (distributed-path "{output}")
  :map (lambda (key line) (for (word (split line " ")) (emit word 1)))
  :reduce (lambda (word counts) (emit word (sum counts))) :combiner sum)"""
UNUSED_STREAM = """(define-stream-processor unused :source (kafka-topic "events") :sink (kafka-topic "copies") (filter :n))
(await (job:wait-completion (submit-job words)))"""
SQL_COUNT = """COPY (SELECT word, count(*) FROM (SELECT unnest(string_split(line, ' ')) AS word
  FROM read_csv('{input}', header = false, columns = {{'line': 'TEXT'}} {options})) GROUP BY word)
  TO '{output}/part.csv' (HEADER false, DELIMITER '\t')"""
WINDOWS = """(define-stream-processor seconds :source (distributed-files "{input}" :format 'json :follow true {options})
  :sink (distributed-path "{output}" :format 'json) :time :ts :idle-after 'never :watermark (bounded-out-of-orderness 0)
  (window (tumbling-window "1 s") (group-by :second (aggregate :total (sum :n)))))"""
SQL_WINDOWS = """CREATE TABLE log (second BIGINT, n BIGINT, ts BIGINT, sent AS to_timestamp_ltz(ts, 3), WATERMARK FOR sent AS sent)
  WITH (path = '{input}', format = 'json', follow = true, idle_after = '1 hour' {options});
CREATE TABLE seconds (second BIGINT, total BIGINT) WITH (path = '{output}', format = 'json');
INSERT INTO seconds SELECT second, sum(n) FROM tumble(log, sent, INTERVAL '1 s') GROUP BY window_start, window_end, second"""
COPY = """(define-stream-processor copy :source (distributed-files "{input}" :format 'json {options})
  :sink (distributed-path "{output}" :format 'json) :time (lambda (record) 0) (filter :n))"""
ROUND = """(define-mapreduce (train value) :input (distributed-files "{input}/start.txt")
  :output (distributed-path "{input}/model" :format 'json :overwrite true) :map (lambda (line) (emit line value)))
(define model (get (first (job:get-results (submit-job (train {value})))) :value))"""
USE_MODEL = """(define-stream-processor use :source (distributed-files "{shared}/events.json" :format 'json :follow true)
  :sink (distributed-path "{shared}/out" :format 'json) :time (lambda (record) 0) (map (lambda (record) (update record :n + model))))
(await (submit-job use))"""
OFTEN = ("--checkpoint-interval", "500ms")


class WithHosts(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        if not network.is_permitted():
            raise unittest.SkipTest(reporting.NO_NAMESPACES)
        hosts = cls.hosts = network.Network(3)
        cls.addClassCleanup(hosts.close)
        cls.local = cls.directory / "local"
        cls.local.mkdir()
        started = []
        for number in hosts.machines:
            (cls.directory / f"disk-{number}").mkdir()
            node = nodes.Node(WEIR, cls.directory / f"node-{number}", join=next(iter(started), None), machine=(hosts, number))
            node.place += ["sh", "-c", 'mount --bind "$1" "$2" && cd "$2" && shift 2 && exec "$@"', "sh",
                           cls.directory / f"disk-{number}", cls.local]
            started.append(node.start())
        eventually(lambda: sum(node["votes"] for node in started[0].status()["nodes"]) == 3, "all nodes vote")
        return started

    def setUp(self):
        self.name = self.id().rpartition(".")[2][5:45]
        self.addCleanup(self.start_all)

    def start_all(self):
        for node in self.nodes:
            if node.process.poll() is not None:
                node.start()
        for node in self.nodes:
            eventually(lambda node=node: all(self.is_up(member) for member in node.status()["nodes"]), "all nodes are up")

    @staticmethod
    def is_up(member):
        return member["status"] == "up" and member["reachable"]

    def append(self, number, name, text):
        path = self.directory / f"disk-{number}" / self.name / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write(text)
        return path

    def start(self, template, pattern, output, *flags, options=""):
        """Submits a program that reads the test's folder, and writes to a folder on the disk of some node."""
        is_sql = not template.startswith("(")
        text = template.format(input=self.local / self.name / pattern, output=self.local / f"{self.name}-{output}", options=options)
        return self.submit(f"{output}.{'sql' if is_sql else 'fl'}", text, *flags)

    def lines(self, output):
        return [line for path in self.directory.glob(f"disk-*/{self.name}-{output}/part*") for line in path.read_text().splitlines()]

    def numbers(self, output):
        return sorted(json.loads(line)["n"] for line in self.lines(output))

    def ended(self, job, state="finished"):
        done = self.weir("job", job, "--wait", check=False)
        self.assertEqual(self.job(job)["state"], state, done.stdout)
        return done.stdout

    def waits(self, job, text):
        eventually(lambda: text in " ".join(self.weir("why", job, check=False).stdout.split()), f"{job} reports: {text}")

    def write_books(self, name="book-{}.txt", numbers=(1, 2, 3)):
        """Returns the text of each node."""
        books = {}
        for number in numbers:
            chance = random.Random(number)
            books[number] = "".join(" ".join(f"w{chance.randrange(300)}" for _ in range(8)) + "\n" for _ in range(1_000 * number))
            self.append(number, name.format(number), books[number])
        return books

    def check_counts(self, output, *books):
        expected = collections.Counter(" ".join(books).split())
        self.assertTrue(sorted(self.lines(output)) == sorted(f"{word}\t{count}" for word, count in expected.items()), output)


class MainJob(WithHosts):
    def log(self, seconds, name):
        for number in (1, 2, 3):
            records = [{"second": second, "ts": 1_000 * second + n, "n": number * n + second} for second in seconds for n in range(50)]
            self.append(number, name.format(number), "".join(json.dumps(record) + "\n" for record in records))

    def check_windows(self, count, *outputs):
        expected = [(second, sum(number * n + second for number in (1, 2, 3) for n in range(50))) for second in range(count)]
        for output in outputs:
            eventually(lambda output=output: len(self.lines(output)) >= count, f"{output} has {count} windows")
            self.assertEqual(sorted((row["second"], row["total"]) for row in map(json.loads, self.lines(output))), expected, output)

    def test_counts_and_windows_are_exact_although_a_node_restarts(self):
        books = self.write_books()
        self.log(range(4), "app.log")
        streams = [self.start(WINDOWS, "app.log", "fl", *OFTEN, options=":per-node true"),
                   self.start(SQL_WINDOWS, "app.log", "sql", *OFTEN, "--workers", "2", options=", per_node = true")]
        self.check_windows(3, "fl", "sql")

        self.nodes[2].kill()
        self.log(range(4, 6), "app.log")
        rotated = self.append(3, "app.log", "")
        rotated.rename(rotated.with_name("app.log.1"))
        self.log(range(6, 8), "app.log")
        counts = {"words": self.start(COUNT, "*.txt", "words"), "query": self.start(SQL_COUNT, "*.txt", "query")}
        for job in streams + list(counts.values()):
            self.waits(job, "waiting for node 3")
        self.nodes[2].start()

        for output, job in counts.items():
            self.ended(job)
            self.check_counts(output, *books.values())
        self.check_windows(7, "fl", "sql")

    def test_a_count_beside_a_stream_reads_all_nodes_and_lists_their_files(self):
        books = self.write_books()

        job = self.start(COUNT + UNUSED_STREAM, "*.txt", "words", "-D", "kafka.brokers=127.0.0.1:9")

        self.assertIn("node 2: 1 file, ", self.ended(job))
        self.check_counts("words", *books.values())
        self.assertEqual([(files["nodes"], files["count"], files["bytes"]) for files in self.job(job)["result"]["files"]],
                         [([number], 1, len(book)) for number, book in books.items()])

    def test_different_files_at_one_path_are_refused_with_advice_that_works(self):
        books = self.write_books("book.txt")
        for output, template, option in [("words", COUNT, ":per-node true"), ("query", SQL_COUNT, ", per_node = true")]:
            self.assertIn(option.strip(", "), self.ended(self.start(template, "book.txt", output), "failed"))

            self.ended(self.start(template, "book.txt", output, options=option))

            self.check_counts(output, *books.values())

    def test_a_stream_without_follow_reads_all_nodes_and_a_copy_once(self):
        for number in (1, 2, 3):
            self.append(number, f"{number}.json", f'{{"n": {number}}}\n')
            self.append(number, "common.json", '{"n": 4}\n')

        self.ended(self.start(COPY, "*.json", "copy"))

        self.assertEqual(self.numbers("copy"), [1, 2, 3, 4])

    def test_a_submission_names_the_meaning_of_a_relative_path(self):
        self.append(2, "rows.csv", "n\n7\n")

        done = self.weir("submit", self.write("relative.sql", f"SELECT n * 6 FROM '{self.name}/rows.csv'"), "--wait")

        self.assertIn(f"'{self.local}/{self.name}/rows.csv' on nodes 1, 2, 3", done.stderr)
        self.assertIn("42", done.stdout)

    @harness.long_test
    def test_windows_are_exact_with_the_default_settings(self):
        self.log(range(4), "app.log")
        streams = [self.start(WINDOWS.replace(":idle-after 'never", ""), "app.log", "fl", options=":per-node true"),
                   self.start(SQL_WINDOWS.replace(", idle_after = '1 hour'", ""), "app.log", "sql", options=", per_node = true")]
        self.check_windows(3, "fl", "sql")

        self.nodes[2].kill()
        for job in streams:
            self.waits(job, "waiting for node 3")
        self.log(range(4, 8), "app.log")
        self.nodes[2].start()

        self.check_windows(7, "fl", "sql")

    @harness.long_test
    def test_windows_over_spread_logs_survive_the_restart_of_each_node(self):
        self.log(range(2), "{}.log")
        self.start(WINDOWS, "*.log", "fl", *OFTEN, "--workers", "3")
        for second, node in enumerate(self.nodes, start=2):
            self.check_windows(second - 1, "fl")
            node.stop()
            self.log([second], "{}.log")
            self.start_all()

        self.check_windows(4, "fl")
        self.assertEqual(len(list(self.directory.glob(f"disk-*/{self.name}-fl/"))), 1)


@harness.long_test
class OtherJobs(WithHosts):
    def sql(self, text):
        return self.weir("sql", "--remote", "--format", "csv", text).stdout.splitlines()[1:]

    def test_a_dataflow_and_a_query_read_large_typed_files_of_all_nodes(self):
        for number in (1, 2, 3):
            folder = self.append(number, f"day={number}/_empty", "").parent
            text = f"COPY (SELECT n, md5(n::TEXT) AS code FROM generate_series(1, 70000) AS t(n)) TO '{folder}/rows.parquet'"
            subprocess.run([WEIR, "sql", text], check=True, capture_output=True, timeout=WAIT_SECONDS)
        dataflow = """(define-dataflow last (source rows (distributed-files "{input}" :format 'parquet))
          (flow kept rows (filter (lambda (row) (= (get row :n) 70000)))) (sink kept (distributed-path "{output}" :format 'json)))"""

        self.ended(self.start(dataflow, "", "flow"))

        self.assertEqual(self.numbers("flow"), [70_000] * 3)
        self.assertEqual(self.sql(f"SELECT count(*), sum(day), count(DISTINCT code) FROM '{self.local}/{self.name}'"),
                         ["210000,420000,70000"])

    def test_streams_follow_the_parquet_files_of_all_nodes(self):
        for number in (1, 2, 3):
            folder = self.append(number, f"day={number}/_empty", "").parent
            text = f"COPY (SELECT n * 3 + {number} AS n FROM range(5000) AS t(n)) TO '{folder}/rows.parquet'"
            subprocess.run([WEIR, "sql", text], check=True, capture_output=True, timeout=WAIT_SECONDS)
        query = """CREATE TABLE t (n INT, day INT) WITH (path = '{input}', format = 'parquet', follow = true);
          COPY (FROM t WHERE (n - day) % 3 = 0) TO '{output}' (FORMAT json)"""

        self.start(query, "", "sql", *OFTEN)
        self.start(COPY.replace("'json {options}", "'parquet :follow true"), "", "copy", *OFTEN)

        eventually(lambda: self.numbers("sql") == self.numbers("copy") == list(range(1, 15_001)), "all rows arrive once")

    def test_a_view_follows_all_nodes_and_a_refresh_includes_them(self):
        for number in (1, 2):
            self.append(number, "app.log", f'{{"n": {number}}}\n')
        self.sql(f"""CREATE TABLE log (n BIGINT) WITH (path = '{self.local}/{self.name}/app.log', format = 'json', follow = true,
          per_node = true); CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM log""")
        self.addCleanup(self.sql, "DROP TABLE log CASCADE")
        self.assertEqual(self.sql("FROM total"), ["3"])

        for number in (1, 2, 3):
            self.append(number, "app.log", '{"n": 10}\n{"n": 1')
        self.sql("REFRESH MATERIALIZED VIEW total")

        self.assertEqual([self.sql("FROM total"), self.sql("SELECT sum(n) FROM log")], [["33"], ["33"]])

    def test_followed_copies_are_read_once_and_refused_if_they_diverge(self):
        for number in (1, 2, 3):
            self.append(number, "app.log", '{"n": 1}\n')
        job = self.start(COPY, "app.log", "copy", *OFTEN, "--restarts", "0", options=":follow true")
        eventually(lambda: self.numbers("copy"), "the record is copied")

        self.append(3, "app.log", '{"n": 2}\n')

        self.assertIn(":per-node true", self.ended(job, "failed"))
        self.assertEqual(self.numbers("copy"), [1])

    def test_a_restart_fails_at_the_rotated_copy_with_unread_content(self):
        logs = [self.append(number, "app.log", '{"n": 1}\n') for number in (1, 2, 3)]
        job = self.start(COPY, "app.log", "copy", *OFTEN, options=":follow true")
        eventually(lambda: self.numbers("copy"), "the record is copied")
        self.weir("cancel", job)
        self.ended(job, "cancelled")
        for number, log in enumerate(logs, start=1):
            self.append(number, "app.log", '{"n": 2}\n' + '{"n": 3}\n' * (number == 3))
            log.rename(log.with_name(f"app.log.{number}"))

        resumed = self.weir("submit", self.directory / "copy.fl", *OFTEN, "--from", job, "--wait", check=False)

        self.assertIn("app.log.3' had content on node 3 that is not read", " ".join((resumed.stdout + resumed.stderr).split()))

    def test_a_removed_copy_with_unread_content_fails_the_stream(self):
        for number in (1, 2, 3):
            log = self.append(number, "app.log", '{"n": 1}\n')
        job = self.start(COPY, "app.log", "copy", *OFTEN, options=":follow true")
        eventually(lambda: self.numbers("copy"), "the record is copied")

        self.append(3, "app.log", '{"n": 2}\n')
        log.unlink()

        self.assertIn("app.log' had content on node 3 that is not read", " ".join(self.ended(job, "failed").split()))

    def test_a_broken_link_to_a_node_with_files_is_reported_and_loses_nothing(self):
        for number in (1, 2, 3):
            self.append(number, "app.log", f'{{"n": {number}}}\n')
        job = self.start(COPY, "app.log", "copy", *OFTEN, options=":follow true :per-node true")
        eventually(lambda: self.numbers("copy") == [1, 2, 3], "all nodes are read")
        home = eventually(lambda: self.job(job).get("workers"), "the job has a worker")[0]
        manager = nodes.manager_of(self.nodes, job)
        far = max({1, 2, 3} - {home, manager.number})

        self.addCleanup(self.hosts.heal)
        self.hosts.cut(home, far)
        self.append(far, "app.log", '{"n": 4}\n')
        self.waits(job, f"node {far} is not responding, so its files are not being read")
        self.hosts.heal()

        eventually(lambda: 4 in self.numbers("copy"), "the node is read again")
        self.assertEqual(self.numbers("copy"), [1, 2, 3, 4])

    def test_a_followed_file_that_grows_after_a_move_is_refused_after_a_restart_too(self):
        original = self.append(1, "app.log", '{"n": 1}\n')
        self.append(2, "other.txt", "")
        job = self.start(COPY, "app.log", "copy", *OFTEN, "--restarts", "1", options=":follow true")
        eventually(lambda: self.numbers("copy"), "the record is copied")

        original.unlink()
        self.append(2, "app.log", '{"n": 1}\n{"n": 2}\n')

        self.assertIn("has grown on node 2", " ".join(self.ended(job, "failed").split()))

    def test_a_matching_directory_on_any_node_fails_the_job(self):
        self.write_books()
        self.append(3, "nested/book.txt", "word\n")

        for output, template in [("words", COUNT), ("query", SQL_COUNT)]:
            report = self.ended(self.start(template, "*", output), "failed")

            self.assertRegex(" ".join(report.split()), "matches the directory .*nested")

    def test_written_partitions_on_different_nodes_are_refused(self):
        for number in (1, 2):
            self.append(number, f"day={number}/part-00000.json", '{"n": 1}\n')
            self.append(number, "_SUCCESS", "")

        report = self.ended(self.start("SELECT sum(n) FROM '{input}'", "", "sum"), "failed")

        self.assertIn("nodes 1, 2 have results of different runs", " ".join(report.split()))

    def test_an_empty_result_beside_older_partitions_is_refused(self):
        self.append(1, "day=1/part-00000.json", '{"n": 1}\n')
        for number in (1, 2):
            self.append(number, "_SUCCESS", "")

        report = self.ended(self.start("SELECT sum(n) FROM '{input}'", "", "sum"), "failed")

        self.assertIn("nodes 1, 2 have results of different runs", " ".join(report.split()))

    def test_a_new_manager_does_not_use_the_rounds_of_an_older_program(self):
        for number in (1, 2, 3):
            self.append(number, "start.txt", "x\n")
            subprocess.run([WEIR, "run", self.write("older.fl", ROUND.format(input=self.name, value=500))], check=True,
                           cwd=self.directory / f"disk-{number}", capture_output=True, timeout=WAIT_SECONDS)
        events = self.write(f"{self.name}/events.json", '{"n": 10}\n')
        job = self.submit("model.fl", (ROUND + USE_MODEL).format(input=self.name, value=1, shared=events.parent), *OFTEN)

        def numbers():
            return sorted(json.loads(line)["n"] for path in events.parent.glob("out/part*") for line in path.read_text().splitlines())

        eventually(numbers, "the stream uses the model")
        self.nodes[self.job(job)["manager"] - 1].kill()
        with events.open("a") as file:
            file.write('{"n": 20}\n')

        eventually(lambda: len(numbers()) == 2, "another node continues the stream")
        self.assertEqual(numbers(), [11, 21])

    def test_partial_input_is_accepted_on_request_and_degrades_the_job(self):
        books = self.write_books()
        self.nodes[2].kill()

        job = self.start(COUNT, "*.txt", "words", "--allow-partial")

        self.assertIn("lacks the files of node 3", self.ended(job))
        self.assertEqual(self.job(job)["result"]["health"]["status"], "degraded")
        self.check_counts("words", books[1], books[2])

    def test_a_partial_stream_continues_a_node_where_it_left_it(self):
        for number in (1, 2, 3):
            self.append(number, "app.log", f'{{"n": {number}}}\n')
        job = self.start(COPY, "app.log", "copy", *OFTEN, options=":follow true :per-node true :allow-partial true")
        eventually(lambda: self.numbers("copy") == [1, 2, 3], "all nodes are read")
        home = eventually(lambda: self.job(job).get("workers"), "the job has a worker")[0]
        lost = next(node for node in reversed(self.nodes) if node.number != home)

        lost.kill()
        self.waits(job, f"lacks the files of node {lost.number}")
        self.append(home, "app.log", '{"n": 4}\n')
        self.append(lost.number, "app.log", '{"n": 5}\n')
        eventually(lambda: 4 in self.numbers("copy"), "the stream continues")
        lost.start()

        eventually(lambda: 5 in self.numbers("copy"), "the node is read again")
        self.assertEqual(self.numbers("copy"), [1, 2, 3, 4, 5])

    def test_an_absent_node_is_awaited_unless_the_input_is_shared(self):
        books = self.write_books(numbers=[1])
        shared = self.write("shared/book.txt", books[1])
        self.nodes[2].kill()

        self.assertNotIn("node 3, which is down", self.ended(self.start(COUNT, shared, "shared")))
        self.waits(self.start(COUNT, "*.txt", "own"), "is waiting for node 3")

    def test_a_waiting_job_can_be_cancelled(self):
        self.write_books()
        self.nodes[2].kill()
        for output, template in [("words", COUNT), ("query", SQL_COUNT), ("copy", COPY)]:
            job = self.start(template, "*.txt", output)
            self.waits(job, "waiting for node 3")

            self.weir("cancel", job)

            self.ended(job, "cancelled")

    def test_a_stream_waits_for_the_node_with_its_output(self):
        log = self.write("shared/app.log", '{"n": 1}\n')
        job = self.start(COPY, log, "copy", *OFTEN, "--restarts", "0", options=":follow true")
        eventually(lambda: self.numbers("copy"), "the record is copied")
        (folder,) = self.directory.glob(f"disk-*/{self.name}-copy")
        home = self.nodes[int(folder.parent.name[-1]) - 1]

        home.stop()
        self.waits(job, f"waiting for node {home.number}, whose disk has its output")
        with log.open("a") as file:
            file.write('{"n": 2}\n')
        home.start()

        eventually(lambda: 2 in self.numbers("copy"), "the stream resumes")
        self.assertEqual((self.numbers("copy"), list(self.directory.glob(f"disk-*/{self.name}-copy"))), ([1, 2], [folder]))


@harness.long_test
class RemovedNode(WithHosts):
    def test_the_removal_of_a_node_ends_the_wait(self):
        books = self.write_books()
        self.nodes.pop().kill()
        job = self.start(COUNT, "*.txt", "words")
        self.waits(job, "weir nodes --remove 3")

        self.weir("nodes", "--remove", "3")

        self.ended(job)
        self.check_counts("words", books[1], books[2])
