"""The scenarios of scripts/test-kafka. Each takes a `Scenario`, and needs no special broker settings."""

import collections
import contextlib
import json
import os
import random
import shlex
import signal
import subprocess
import time

from confluent_kafka import Producer, TopicPartition, admin
from scenario import now, results, until

SCENARIOS = {}


def scenario(function):
    SCENARIOS[function.__name__] = function
    return function


def expire(c):
    """Empties the input as retention would, without waiting for the brokers' next retention check."""
    results(c.admin.delete_records([TopicPartition(c.src, 0, c.edges(c.src)[1])]))
    assert until(lambda: len(set(c.edges(c.src))) == 1), "the records were not deleted"


def count_in_windows(c, disturb, options="", sql=False, partitions=3):
    """Every partition receives records in the order of their times, so none may be dropped as late."""
    c.topics(partitions)
    c.copy(body=options + ' (window (tumbling-window "1 s") (group-by :pad (aggregate :n (count))))')
    if sql:
        c.program(
            f"""CREATE TABLE i (id BIGINT, ts TIMESTAMPTZ METADATA FROM 'timestamp',
          WATERMARK FOR ts AS ts - INTERVAL '2 s')
          WITH (connector='kafka', topic='{c.src}');
        CREATE TABLE o (n BIGINT) WITH (connector='kafka', topic='{c.out}');
        INSERT INTO o SELECT count(*) FROM tumble(i, ts, INTERVAL '1 s') GROUP BY window_start, window_end;""",
            "sql",
        )
    c.feed(9)
    run = c.start("--drain", "--parallelism", "2")
    until(c.read)
    disturb(run)
    time.sleep(15)
    c.stop_feeding()
    time.sleep(15)
    c.succeeds("run", c.stop(run))
    counted = sum(json.loads(m.value())["n"] for m in c.read())
    summary = [" ".join(line.split())[:70] for line in open(run.log) if line.startswith(("  input", "  late"))]
    c.check(counted == c.sent, f"{counted} of {c.sent} records counted; {summary}")


@scenario
def clickstream(c):
    c.topics(4)
    c.copy(body='(window (sliding-window "5 min" "30 s") (group-by :user-id (aggregate :clicks (count) :pages (count-distinct :page))))')
    expect, t0 = collections.defaultdict(list), now() - 86_400_000

    def send():
        for i in range(c.sent, c.sent + 2000):
            t, user, page = t0 + 20 * i - random.randrange(1500), f"u{random.randrange(500)}", random.randrange(60)
            c.producer.produce(c.src, json.dumps({"user-id": user, "page": page}), user, timestamp=t, partition=i % 4)
            for n in range(10):
                expect[user, t - t % 30_000 - n * 30_000].append(page)
        c.sent += 2000
        c.producer.flush()

    c.crashes(send)
    c.succeeds("last run", c.finish("--drain"))
    got = [(r["user-id"], r["window-start"], r["clicks"], r["pages"]) for r in (json.loads(m.value()) for m in c.read())]
    want = {(*k, len(v), len(set(v))) for k, v in expect.items()}
    c.check(
        sorted(got) == sorted(want),
        f"{c.sent} events, {len(want)} windows, {len(want - set(got))} lost, "
        f"{len(got) - len(set(got))} duplicated, "
        f"{len(set(got) - want)} wrong; {len(c.read(isolation='read_uncommitted')) - len(got)} aborted records in the log",
    )


@scenario
def sql_upsert(c):
    c.topics(4)
    c.program(
        f"""CREATE TABLE i (id BIGINT, k BIGINT) WITH (connector='kafka', topic='{c.src}');
        CREATE TABLE o (k BIGINT PRIMARY KEY, n BIGINT, s BIGINT) WITH (connector='kafka', topic='{c.out}', exactly_once=true);
        INSERT INTO o SELECT k, count(*), sum(id) FROM i GROUP BY k HAVING k >= 5 OR count(*) < 200;""",
        "sql",
    )
    c.crashes(lambda: c.send(1000))
    c.succeeds("last run", c.finish())
    table, repeats, tombstones = {}, 0, 0
    for m in c.read():
        k = json.loads(m.key())["k"]
        if m.value() is None:
            table.pop(k, None)
            tombstones += 1
            continue
        r = json.loads(m.value())
        repeats += r["n"] <= table.get(k, (0,))[0]
        table[k] = (r["n"], r["s"])
    want = {k: (c.sent // 50, sum(range(k, c.sent, 50))) for k in range(5, 50)}
    c.check(
        table == want and not repeats, f"{c.sent} events, table equal: {table == want}, {repeats} repeated updates, {tombstones} tombstones"
    )


@scenario
def fencing(c):
    c.topics(2)
    c.copy()
    c.feed()
    first = c.start()
    c.caught_up(first, 200)
    c.refuses("same state directory", c.wait(c.start(), 40))
    first.send_signal(signal.SIGSTOP)
    time.sleep(1)
    subprocess.run(["cp", "-a", c.home + "/state", c.home + "/copy"], check=True)
    second = c.start(state="copy")
    c.caught_up(second, c.sent + 200)
    first.send_signal(signal.SIGCONT)
    c.refuses("older copy", c.wait(first), "another run")
    c.survives("newer copy continues", second)
    c.refuses("older copy, restarted", c.wait(c.start(), 60))
    c.wait(second, 20)
    c.survives("newer copy survives the refused restart", second)
    c.stop_feeding()
    c.stop(second)
    c.succeeds("resume", c.finish(state="copy"))
    c.exact("output")


@scenario
def foreign_transactions(c):
    c.topics(2)
    c.copy()
    p = c.transactional()
    c.commit(p, 100)
    p.begin_transaction()
    c.send(100, p)
    p.abort_transaction()
    # noida-db hides a producer's later transactions from a consumer that starts after one that was aborted.
    p = c.transactional()
    c.commit(p, 100)
    p.begin_transaction()
    c.send(100, p)
    c.send(100)
    c.succeeds("open", c.finish())
    c.exact("open", [*range(100), *range(200, 300)])
    p.commit_transaction()
    p.begin_transaction()
    c.send(100, p)
    p.abort_transaction()
    c.succeeds("committed", c.finish())
    c.exact("committed", [*range(100), *range(200, 500)])


@scenario
def open_transaction_windows(c, **options):
    def block(run):
        p = c.transactional()
        p.begin_transaction()
        p.produce(c.src, "{}", partition=0)
        p.flush()
        time.sleep(30)
        c.note("weir why: " + c.why())
        p.abort_transaction()

    count_in_windows(c, block, **options)


@scenario
def open_transaction_sql(c):
    open_transaction_windows(c, sql=True)


@scenario
def marker_deleted(c):
    """The newest checkpoint has output that was delivered, and then its marker disappears."""
    c.topics()
    c.copy()
    c.send(100)
    c.succeeds("first run", c.finish(interval="60s"))
    results(c.admin.delete_consumer_groups(c.marker_groups()))
    c.send(100)
    c.refuses("resume", c.finish(), "--allow-duplicates")
    c.succeeds("--allow-duplicates", c.finish("--allow-duplicates"))
    c.exact("output")


@scenario
def compacted_sink_without_key(c):
    c.topics(out={"cleanup.policy": "compact"})
    c.send(10, keys=0)
    c.copy()
    c.refuses("exactly once", c.wait(c.start(), 60), "compacted")
    c.copy(sink=":exactly-once false")
    c.refuses("at least once", c.wait(c.start(state="other"), 60), "compacted")


@scenario
def retention(c):
    c.topics()
    c.copy()
    c.send(100)
    c.succeeds("first run", c.finish())
    expire(c)
    c.send(100)
    c.succeeds("only read records expired", c.finish())
    c.exact("output")
    c.send(100)
    expire(c)
    c.send(100)
    c.refuses("unread records expired", c.finish(), "deleted before")


@scenario
def retention_after_transaction(c):
    c.topics()
    c.copy()
    p = c.transactional()
    c.commit(p, 100)
    run = c.start()
    c.caught_up(run)
    expire(c)
    time.sleep(5)
    c.succeeds("first run", c.stop(run))
    c.commit(p, 100)
    c.succeeds("only read records expired", c.finish())
    c.exact("output")


@scenario
def large_batch(c):
    c.topics(out={"max.message.bytes": "100000"})
    c.send(5000, pad=500)
    c.copy()
    c.succeeds("small records, topic limit 100 kB", c.finish())
    c.copy(sink=':exactly-once true :properties {"batch.size" 90000}')
    c.succeeds("with batch.size", c.finish())
    c.exact("output")


@scenario
def added_partitions(c):
    c.topics(2)
    c.copy()
    c.send(100)
    run = c.start()
    c.caught_up(run)
    for n in (4, 6):
        results(c.admin.create_partitions([admin.NewPartitions(t, n) for t in (c.src, c.out)]))
        time.sleep(2)
        c.partitions = {c.src: n, c.out: n}
        c.send(600, Producer(c.base))
        began = time.time()
        if n == 4:
            c.caught_up(run, seconds=400)
            c.note(f"read after {time.time() - began:.0f} s")
            c.succeeds("running", c.stop(run))
        else:
            c.succeeds("stopped", c.finish())
        c.exact(f"{n} partitions")


@scenario
def lag(c):
    def behind():
        k = c.consumer(**{"group.id": c.id})
        offset = k.committed([TopicPartition(c.src, 0)], 30)[0].offset
        k.close()
        return c.edges(c.src)[1] - max(offset, 0)

    def expect_none(label):
        until(lambda: behind() == 0, 10)
        c.check(behind() == 0, f"{label}: lag {behind()}")

    c.topics()
    c.copy(f':group "{c.id}"')
    c.send(100)
    run = c.start()
    c.caught_up(run)
    expect_none("running")
    c.stop(run)
    c.send(100)
    c.succeeds("short run", c.finish(interval="60s"))
    expect_none("after a clean stop")
    run, p = c.start(), c.transactional()
    c.commit(p, 100)
    c.caught_up(run)
    expect_none("after a committed transaction")
    p.begin_transaction()
    c.send(500, p)
    p.abort_transaction()
    expect_none("after an aborted transaction")
    c.stop(run)


@scenario
def start_positions_and_codecs(c):
    c.create(c.src)
    t = now() - 60_000
    for i, codec in enumerate(("gzip", "snappy", "lz4", "zstd")):
        c.send(100, Producer({**c.base, "compression.type": codec}), pad=100, timestamp=t + i)
    k = c.consumer(**{"group.id": c.id})
    k.commit(offsets=[TopicPartition(c.src, 0, 150)], asynchronous=False)
    k.close()
    for codec, start, first in (
        ("gzip", "'earliest", 0),
        ("snappy", t + 2, 200),
        ("lz4", f'\'committed :group "{c.id}"', 150),
        ("zstd", t + 1, 100),
        ("none", "'latest", 400),
    ):
        c.create(c.out + codec)
        c.copy(f":from {start}", f':exactly-once true :properties {{"compression.type" "{codec}"}}', out=c.out + codec)
        c.succeeds(codec, c.finish(state=codec))
        c.exact(f":from {start}", range(first, 400), c.out + codec)


@scenario
def broker_failure_windows(c):
    """Stops the leader of one input partition for 25 seconds. This scenario runs only with --control."""

    def fail(run):
        leader = str(c.admin.list_topics(c.src, 30).topics[c.src].partitions[0].leader)
        command = shlex.split(c.options.control)
        try:
            subprocess.run([*command, "stop", leader], check=True)
            time.sleep(25)
        finally:
            subprocess.run([*command, "start", leader], check=True)
        count = len(c.read())
        until(lambda: len(c.read()) > count)

    count_in_windows(c, fail)


def workers(count):
    return ("--processes", str(count), "--parallelism", str(count))


def check_writers(c, label):
    """Checks that the output is exact, and that each key stays in the partition of the Java client and in order."""
    c.exact(label)
    reference, chosen = Producer({**c.base, "partitioner": "murmur2_random"}), {}
    messages = c.read()
    for key in {m.key() for m in messages}:
        reference.produce(c.id + "-keys", b"", key, on_delivery=lambda _, m: chosen.update({m.key(): m.partition()}))
    reference.flush(60)
    c.check(all(m.partition() == chosen[m.key()] for m in messages), f"{label}: each key is in its usual partition")
    ids = collections.defaultdict(list)
    for m in messages:
        ids[m.key()].append(json.loads(m.value())["id"])
    c.check(all(found == sorted(found) for found in ids.values()), f"{label}: the records of each key are in order")


def copy_with_keys(c, partitions):
    """A key belongs to one of the five input partitions, because their number divides that of the keys."""
    c.create(c.src, 5)
    c.create(c.out, partitions)
    c.create(c.id + "-keys", partitions)
    c.copy()


@scenario
def several_writers_crash(c):
    """The manager is killed before and after its writers have committed, and each run has another number of workers."""
    copy_with_keys(c, 7)
    points = ("parts-delivered", "manifest-written:2", "parts-delivered:2")
    c.crashes(lambda: c.send(500), points, lambda: workers(random.choice((2, 3, 4))))
    c.succeeds("last run", c.finish())
    check_writers(c, "after the crashes")
    c.check(c.edges(c.out) == c.edges(c.out, "read_committed"), "no transaction is left open")


@scenario
def several_writers_frozen(c):
    """A run is frozen with its workers, another takes over, and the first returns."""
    copy_with_keys(c, 4)
    first = c.start(*workers(3))
    c.send(2000)
    c.check(c.caught_up(first), "the first run delivers")
    children = subprocess.run(["pgrep", "-P", str(first.pid)], capture_output=True, text=True, check=True).stdout.split()
    c.send(2000)
    time.sleep(0.5)
    for child in children:
        os.kill(int(child), signal.SIGSTOP)
    c.kill(first)
    second = c.start(*workers(2))
    c.send(2000)
    c.check(c.caught_up(second), "the second run delivers")
    for child in children:
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(child), signal.SIGCONT)
    c.send(2000)
    c.check(c.caught_up(second), "the second run continues")
    c.succeeds("second run", c.stop(second))
    check_writers(c, "after the return")


@scenario
def several_writers_keep_time_order(c):
    """A backlog that three workers copy can be read by event time, although it has a watermark delay of only 2 s."""
    c.create(c.src, 6)
    c.create(c.out, 4)
    c.copy()
    start = now() - 3_600_000
    for step in range(600):
        c.send(30, timestamp=start + 5_000 * step, flush=False)
    c.producer.flush()
    c.succeeds("the copy", c.finish(*workers(3)))
    c.exact("the copy")
    newest, disorder = collections.defaultdict(int), 0
    for m in c.read():
        disorder = max(disorder, newest[m.partition()] - m.timestamp()[1])
        newest[m.partition()] = max(newest[m.partition()], m.timestamp()[1])
    c.check(disorder <= 2_000, f"a record follows one that is {disorder} ms newer")


@scenario
def several_writers_use_added_partitions(c):
    c.topics(2)
    c.copy()
    run = c.start(*workers(3))
    c.send(1000)
    c.check(c.caught_up(run), "the run delivers")
    results(c.admin.create_partitions([admin.NewPartitions(c.out, 5)]))
    c.partitions[c.out] = 5

    def has_all_partitions():
        c.send(200)
        return len({m.partition() for m in c.read()}) == 5

    c.check(until(has_all_partitions), "the added partitions get records")
    c.check(c.caught_up(run), "the run continues")
    c.succeeds("the run", c.stop(run))
    c.exact("after adding partitions")
