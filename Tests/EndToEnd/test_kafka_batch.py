"""Batch jobs over topics, inferred columns, and the keys, headers and timestamps of messages."""
import json
import os
import subprocess

import broker
import harness
import librdkafka
import nodes
from limits import WAIT_SECONDS
from serving import eventually
from test_sql_stream_tables import ONCE, WithTopics, lines

START = 1_700_000_000_000


class WithCommands(WithTopics):
    def command(self, *arguments, code=0):
        done = subprocess.run([harness.WEIR, *arguments, "-D", f"kafka.brokers={self.address}"], cwd=self.directory, text=True,
                              capture_output=True, timeout=WAIT_SECONDS, env={**os.environ, "WEIR_SERVER": self.address})
        self.assertEqual(done.returncode, code, done.stderr)
        self.errors = " ".join(done.stderr.split())
        return done.stdout

    def sql(self, text, *options, code=0):
        printed = self.command("sql", "--format", "json", text, *options, code=code)
        return [list(json.loads(line).values()) for line in printed.splitlines()]

    def lisp(self, text, *options, code=0):
        return sorted(self.command("run", self.write("job.fl", text), *options, code=code).splitlines())

    def messages(self, name, form="%k|%s"):
        command = ["kcat", "-C", "-b", self.address, "-t", name, "-e", "-q", "-Z", "-f", form + "~"]
        return sorted(subprocess.check_output(command, text=True).split("~")[:-1])


class BatchQueries(WithCommands):
    def test_a_read_ends_at_transaction_markers_and_empty_partitions(self):
        options = self.topic("sales", lines(*({"cents": n} for n in range(5000))), "-p", "1", "-X", "transactional.id=sales")
        query = f"CREATE TABLE t (cents INT) WITH ({options}); SELECT count(*), sum(cents), now() IS NOT NULL FROM t"
        for extra in ([], ["--workers", "2"]):
            self.assertEqual(self.sql(query, "--mode", "batch", *extra), [[5000, 12497500, True]])
        self.assertEqual(self.sql(f"CREATE TABLE t (a INT) WITH ({self.topic('void')}, until = 'latest'); SELECT count(*) FROM t"), [[0]])

    def test_a_read_waits_for_the_records_behind_an_open_transaction(self):
        broker.create_topic(self.address, "held", 1)
        other, producer = librdkafka.Producer(self.address, {"transactional.id": "held"}), librdkafka.Producer(self.address)
        other.transact("init_transactions", "begin_transaction")
        for writer, number in (other, 1), (producer, 2):
            writer.send("held", 0, {"n": number})
            writer.flush()
        query = "CREATE TABLE t (n INT) WITH (connector = 'kafka', topic = 'held', until = 'latest'); SELECT sum(n) FROM t"
        command = [harness.WEIR, "sql", "--format", "csv", "-D", f"kafka.brokers={self.address}", query]

        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as running:
            self.assertRaises(subprocess.TimeoutExpired, running.wait, 2)
            other.transact("abort_transaction")

            self.assertEqual(running.communicate(timeout=WAIT_SECONDS)[0].split()[-1], "2")

    def test_columns_are_inferred_and_a_limit_ends(self):
        options = self.topic("trips", lines(*({"id": n, "to": {"city": "Oslo"}, "day": "2024-03-05"} for n in range(30))), "-p", "0")
        first = [[n, {"city": "Oslo"}, "2024-03-05"] for n in range(3)]
        self.assertEqual(self.sql("FROM read_kafka('trips') LIMIT 3"), first)
        self.assertEqual(self.sql(f"CREATE TABLE t WITH ({options}); FROM t LIMIT 3"), first)
        self.assertEqual(self.sql("SELECT sum(id), max(day + 1) FROM read_kafka('trips')", "--workers", "2"), [[435, "2024-03-06"]])
        job = self.write("job.sql", f"CREATE TABLE t WITH ({options}); COPY (SELECT t.to.city FROM t WHERE id = 7) TO '-'")
        self.assertEqual(self.command("run", job, *ONCE), '{"city":"Oslo"}\n')

    def test_a_message_outside_the_sample_is_not_changed_silently(self):
        self.topic("drift", lines(*[{"n": 1}] * 10300, {"n": 1.5}, {"n": 1, "late": 1}, *[{"n": 1}] * 10300), "-p", "0")
        self.sql("SELECT sum(n) FROM read_kafka('drift')", code=1)
        self.assertIn("offset 10300 of 'drift/0'", self.errors)
        self.assertIn("the field 'late' did not occur in the sample", self.errors)

    def test_a_range_of_times_is_exact_if_timestamps_are_out_of_order(self):
        broker.create_topic(self.address, "timed", 1)
        table = "CREATE TABLE t (n INT, at TIMESTAMPTZ METADATA FROM 'timestamp') WITH (connector = 'kafka', topic = 'timed');"
        self.sql(table + f"INSERT INTO t SELECT n, to_timestamp({START // 1000} + n) FROM (VALUES (0), (2), (1), (9), (3), (5), (4)) v(n)")
        found = self.sql(f"FROM read_kafka('timed', from => {START + 2000}, until => '2023-11-14 22:13:25')")
        self.assertEqual(found, [[2], [3], [4]])
        local = """SET timezone = 'Asia/Tokyo';
            FROM read_kafka('timed', from => TIMESTAMP '2023-11-15 07:13:22', until => '2023-11-14 22:13:25Z')"""
        for extra in ([], ["--workers", "2"]):
            self.assertEqual(self.sql(local, *extra), found)
        self.assertEqual(self.sql(f"FROM read_kafka('timed', until => {START // 1000})"), [])
        self.assertIn(f"if it is in seconds, write {START}", self.errors)

    def test_an_empty_topic_can_be_counted(self):
        self.topic("nothing")
        self.assertEqual(self.sql("SELECT count(*) FROM read_kafka('nothing')"), [[0]])

    def test_a_tombstone_with_a_raw_key_suggests_the_key_format(self):
        options = self.topic("gone", '1|{"id":1}\n1|\n', "-K|")
        job = self.write("job.sql", f"CREATE TABLE t (id INT PRIMARY KEY) WITH ({options}); FROM t")
        for extra in (["--mode", "batch"], ONCE):
            self.command("run", job, *extra, code=1)
            self.assertIn("key_format = 'raw'", self.errors)
            self.assertNotIn("on_error", self.errors)

    def test_a_raw_copy_with_keys_keeps_tombstones(self):
        table = "CREATE TABLE {} (v BYTES, k BYTES METADATA FROM 'key') WITH ({}, format = 'raw');"
        source = table.format("s", self.topic("compacted", "a|1\na|\n", "-K|"))
        for name, extra in [("copied", ["--mode", "batch"]), ("streamed", ONCE)]:
            self.command("run", self.write("job.sql", source + table.format("t", self.topic(name)) + "INSERT INTO t FROM s"), *extra)
            self.assertEqual(self.messages(name, "%k %S"), ["a -1", "a 1"])

    def test_changes_are_applied(self):
        options = self.topic("stock", 'a|{"n":1}\nb|{"n":2}\na|{"n":3}\nb|\nc|\n', "-K|")
        table = f"CREATE TABLE t (k TEXT PRIMARY KEY, n INT) WITH ({options}, key_format = 'raw', until = 'latest');"
        self.assertEqual(self.sql(table + "FROM t; SELECT count(*) FROM t"), [["a", 3], [1]])
        changes = [(1, "c", {"id": 1, "n": 1, "s": "long"}), (1, "u", {"id": 1, "n": 2, "s": "__debezium_unavailable_value"}),
                   (2, "r", {"id": 2}), (2, "d", None)]
        text = "".join(f'{{"id":{key}}}|' + lines({"before": None, "after": row, "op": op}) for key, op, row in changes) + '{"id":2}|\n'
        table = f"CREATE TABLE t (id INT PRIMARY KEY, n INT, s TEXT) WITH ({self.topic('log', text, '-K|')}, format = 'debezium-json');"
        self.assertEqual(self.sql(table + "FROM t", "--mode", "batch"), [[1, 2, "long"]])

    def test_a_decimal_that_could_be_base64_is_reported(self):
        options = self.topic("prices", lines({"after": {"price": "1234"}, "op": "c"}))
        self.sql(f"CREATE TABLE t (price DECIMAL(9, 2)) WITH ({options}, format = 'debezium-json', until = 'latest'); FROM t")
        self.assertIn("could be base64", self.errors)

    def test_a_file_reads_what_its_earlier_statements_wrote(self):
        self.topic("fresh")
        job = "COPY (SELECT 7 AS n) TO 'fresh' (connector 'kafka'); COPY (SELECT n FROM read_kafka('fresh')) TO '-'"
        self.assertEqual(self.command("run", self.write("job.sql", job)), "n\n7\n")

    def test_output_is_atomic(self):
        table = f"CREATE TABLE t (n BIGINT) WITH ({self.topic('whole')});"
        self.sql(table + "INSERT INTO t SELECT (CASE WHEN n = 9000 THEN 'x' ELSE '1' END)::INT FROM range(9001) r(n)", code=1)
        self.sql("COPY (SELECT repeat('x', n) FROM (VALUES (1), (2000000)) v(n)) TO 'whole' (connector 'kafka')", code=1)
        self.assertIn("raise message.max.bytes in the properties", self.errors)
        self.sql(table + "INSERT INTO t FROM range(40000)", "--workers", "2")
        self.assertEqual(self.messages("whole", "%s"), sorted(f'{{"n":{n}}}' for n in range(40000)))

    def test_raw_messages_keep_newlines_and_bytes(self):
        table = f"CREATE TABLE t (b BYTES) WITH ({self.topic('blobs')}, format = 'raw', exactly_once = false, until = 'latest');"
        found = self.sql(table + r"INSERT INTO t VALUES ('\x610aff'), (''), (NULL); SELECT hex(b) FROM t ORDER BY 1")
        self.assertEqual(found, [[""], ["610AFF"]])
        self.assertEqual(self.messages("blobs", "%S"), ["-1", "0", "3"])
        found = self.sql("FROM read_kafka('blobs', format => 'raw', columns => {'s': 'TEXT'}, on_error => 'skip')")
        self.assertEqual(found, [[""]])


class MessageParts(WithCommands):
    def test_a_stream_sets_keys_headers_and_timestamps(self):
        source = self.topic("paid", lines({"who": "a", "n": 1}, {"who": "a", "n": 2}, {"who": None, "n": 3}))
        table = f"""CREATE TABLE o (who TEXT, n INT, at TIMESTAMPTZ METADATA FROM 'timestamp', h MAP<TEXT, TEXT> METADATA FROM 'headers',
            trace TEXT METADATA FROM 'header.Trace', topic TEXT METADATA VIRTUAL)
            WITH ({self.topic('keyed')}, 'key.format' = 'raw', 'key.fields' = 'who', 'value.fields-include' = 'EXCEPT_KEY');"""
        job = f"""CREATE TABLE t (who TEXT, n INT) WITH ({source}); {table}
            INSERT INTO o SELECT who, n, to_timestamp({START // 1000} + n), MAP {{'w': who}}, who || n FROM t"""
        self.command("run", self.write("job.sql", job), *ONCE, "--state", "state")
        self.assertEqual(self.messages("keyed", "%k %s %T %h"), [
            f'NULL {{"n":3}} {START + 3000} w=NULL', f'a {{"n":1}} {START + 1000} w=a,Trace=a1',
            f'a {{"n":2}} {START + 2000} w=a,Trace=a2'])
        found = self.sql(table + "SELECT who, h, trace, topic FROM o WHERE n > 1 ORDER BY n", "--mode", "batch")
        self.assertEqual(found, [["a", {"Trace": "a2", "w": "a"}, "a2", "keyed"], [None, {"w": None}, None, "keyed"]])

    def test_a_repeated_header_has_its_last_value(self):
        options = self.topic("twice", "{}\n", "-H", "a=1", "-H", "a=2", "-p", "1")
        table = f"CREATE TABLE t (headers MAP<TEXT, TEXT> METADATA, p INT METADATA FROM 'partition') WITH ({options}, until = 'latest');"
        self.assertEqual(self.sql(table + "FROM t"), [[{"a": "2"}, 1]])

    def test_mistakes_are_refused(self):
        options = self.topic("unused")
        for columns, extra, statement, advice in [
            ("(a INT, b INT)", "format = 'raw'", "FROM t", "requires one column"),
            ("(abc INT)", "key_fields = 'abd'", "FROM t", "did you mean 'abc'?"),
            ("(a INT PRIMARY KEY, b INT)", "key_fields = 'b'", "FROM t", "must match any primary key"),
            ("(a INT, o BIGINT METADATA FROM 'offset')", "format = 'json'", "INSERT INTO t VALUES (1, 2)", "VIRTUAL"),
            ("(a INT)", "until = 'soon'", "FROM t", "a time such as"),
            ("", "format = 'json'", "FROM t", "it has no messages"),
        ]:
            with self.subTest(extra):
                self.command("check", self.write("job.sql", f"CREATE TABLE t {columns} WITH ({options}, {extra}); {statement}"), code=2)
                self.assertIn(advice, self.errors)


class BatchPrograms(WithCommands):
    def test_a_job_reads_and_writes_topics(self):
        self.topic("clicks", '{\n"page": "a"\n};{"page": "b"};{"page": "a"};', "-D;")
        self.topic("pages")
        self.lisp(f"""(define-mapreduce pages :input (kafka-topic "clicks")
            :output (kafka-topic "pages" :headers {{"n" :n "kind" "count"}} :timestamp :at)
            :map (lambda (click) (emit (get click :page) 1))
            :reduce (lambda (page ones) (emit page {{:n (sum ones) :at {START}}})))""", "--processes", "2")
        self.assertEqual(self.messages("pages", "%k %s %T %h"),
                         [f'{page} {{"n":{n},"at":{START}}} {START} kind=count,n={n}' for page, n in [("a", 2), ("b", 1)]])

    def test_each_message_is_one_record(self):
        self.topic("notes", '1,"a\nb";2,c;', "-D;", "-p", "0")
        job = """(define-mapreduce m :input (kafka-topic "notes" :format '{}) :output (stdout) :map (lambda (r) (emit (length r) 1)))"""
        self.assertEqual(self.lisp(job.format("raw")), ["3\t1", "7\t1"])
        self.assertEqual(self.lisp(job.format("csv")), ["2\t1", "2\t1"])
        self.lisp(job.format("json"), code=1)
        self.assertIn("notes/0", self.errors)

    def test_a_quoted_field_does_not_continue_into_the_next_message(self):
        self.topic("quotes", '0,"x,"""\n0,5" disk\n1,"a\n2,b\n3,c"\n', "-p", "0")
        job = """(define-dataflow d (source s (kafka-topic "quotes" :format 'csv :until 'latest {})) (sink s (stdout)))"""
        self.lisp(job.format(""), code=1)
        self.assertIn("offset 2 of 'quotes/0': a quoted field is not closed", self.errors)
        self.assertEqual(len(self.lisp(job.format(":quote false"))), 5)

    def test_a_dataflow_does_not_drop_keys_silently(self):
        self.topic("named", "a|{}\nb|{}\n", "-K|")
        self.topic("unnamed")
        job = """(define-dataflow d (source s (kafka-topic "named" :until 'latest)) (sink s (kafka-topic "unnamed" {})))"""
        for option, extra, count in [("", [], 1), ("", ["--processes", "2"], 1), (":keep-key false", [], 0)]:
            self.lisp(job.format(option), *extra)
            self.assertEqual(self.errors.count("does not copy the message keys"), count)
        self.lisp(job.format(":keep-key true"), code=1)
        self.assertIn("run a stream with --until-idle", self.errors)

    def test_csv_is_read_from_the_middle_of_a_partition(self):
        broker.create_topic(self.address, "rows", 1)
        self.sql("CREATE TABLE t (n INT, at TIMESTAMPTZ METADATA FROM 'timestamp') WITH (connector = 'kafka', topic = 'rows',"
                 f"format = 'csv'); INSERT INTO t SELECT n, to_timestamp({START // 1000} + n) FROM range(4) r(n)")
        found = self.lisp(f"""(define-mapreduce m :input (kafka-topic "rows" :format 'csv :from {START + 2000})
            :output (stdout) :map (lambda (offset row) (emit offset row)))""")
        self.assertEqual(found, ['2\t["2"]', '3\t["3"]'])

    def test_a_dataflow_with_an_end_is_a_batch_job(self):
        self.topic("bids", lines({"key": "x", "n": 1}, {"key": "y", "n": 2}))
        self.topic("high")
        self.lisp("""(define-dataflow high (source bids (kafka-topic "bids" :until 'latest))
            (flow large bids (filter (lambda (bid) (> (get bid :n) 1)))) (sink large (kafka-topic "high")))""")
        self.assertEqual(self.messages("high"), ['y|{"key":"y","n":2}'])


class OnNode(WithCommands, harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def test_a_restarted_job_does_not_repeat_its_commits(self):
        # Each statement reads the topic, so it waits for the commit of the previous one.
        text = f"""SET mode = 'batch'; CREATE TABLE t (n INT) WITH ({self.topic('once')}); INSERT INTO t VALUES (1);
            INSERT INTO t SELECT min(n) FROM t; SELECT count(*) FROM t;
            SELECT count(*) FROM range(1000000000000) r(i) JOIN 'size.csv' ON i = n WHERE n > 0"""
        size = self.write("size.csv", "n\n1\n")
        job = self.submit("once.sql", text.replace("size.csv", str(size)))
        eventually(lambda: len(self.messages("once")) == 2, "two statements have committed")
        self.nodes[0].kill()
        self.write("size.csv", "n\n0\n")
        self.nodes[0].start()
        eventually(lambda: self.job(job).get("state") == "finished", "the job finishes")
        self.assertEqual(self.messages("once", "%s"), ['{"n":1}'] * 2)
