"""Runs define-dataflow as a stream, and compares its sinks with a recomputation.

Running this file as a program recorded Tests/Released/stream-graphs.
"""

import collections
import json
import pathlib
import random
import subprocess
import tarfile
import tempfile

import harness
import serving
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/stream-graphs/data.tar.xz"
START, MINUTE, HOUR = 1_700_000_000_000, 60_000, 3_600_000
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "50ms"]
TO_THE_END = ["--until-idle", "300ms", "--drain"]

SHOP = """(define (out name) (distributed-path (str "out/" name) :format 'json))
(define (minutes) (tumbling-window "1 min"))
(define-dataflow shop
  (source orders (distributed-files "orders*.jsonl" FOLLOW) :time :ts)
  (source refunds (distributed-files "refunds*.csv" :format (csv :header true :types {:second 'integer :amount 'integer}) FOLLOW)
    :time (lambda (r) (* 1000 (get r :second))))
  (flow sums orders (window (minutes) (group-by :shop (aggregate :cents (sum :cents)))))
  (flow best sums (top 3 :by (descending :cents) :per :window-end))
  (flow totals sums (window (tumbling-window "10 min") (group-by :shop (aggregate :peak (max :cents) :n (count)))))
  (flow returned refunds (map (lambda (r) {:shop (get r :shop) :cents (- 0 (get r :amount))}))
    (window (minutes) (group-by :shop (aggregate :cents (sum :cents)))))
  (flow net (union sums returned) (window (tumbling-window "5 min") (group-by :shop (aggregate :cents (sum :cents)))))
  (flow odd orders (filter (lambda (o) (= 1 (mod (get o :id) 2)))) (key-by :id))
  (flow unique orders (filter (lambda (o) (= 0 (mod (get o :id) 2)))) (deduplicate :id :within "1 min"))
  (flow even unique (side :large (out "large") (lambda (o) (= 4 (get o :cents)))))
  (flow counts (union odd even) (window (minutes) (group-by :cents (aggregate :n (count)))))
  (flow running returned
    (process :shop (on-event (lambda (r) (let ((sum (+ (or state 0) (get r :cents))))
                                           (set-state sum) (emit (assoc r :cents sum)))))))
  (flow both (union best returned))
  (sink best (out "best")) (sink totals (out "totals")) (sink net (out "net")) (sink counts (out "counts"))
  (sink running (out "running")) (sink both (out "both")) (sink refunds (out "refunds")))"""


def events(count):
    """Returns orders, and refunds that are an hour behind them. Few amounts occur, so that rankings have ties."""
    chance = random.Random(38)
    orders = [
        {"id": n, "ts": START + n * 20 * MINUTE // count, "shop": f"s{chance.randrange(60):02}", "cents": chance.randrange(1, 5)}
        for n in range(count)
    ]
    refunds = [
        {
            "second": (START - HOUR) // 1000 + n * 4800 // (count // 4),
            "shop": f"s{chance.randrange(60):02}",
            "amount": chance.randrange(1, 5),
        }
        for n in range(count // 4)
    ]
    return orders, refunds


def windows(timed, size, key, **aggregates):
    groups = collections.defaultdict(list)
    for time, row in timed:
        groups[time // size * size, row[key]].append(row)
    return [
        {key: value, **{name: compute(rows) for name, compute in aggregates.items()}, "window-start": start, "window-end": start + size}
        for (start, value), rows in sorted(groups.items())
    ]


def recomputed(orders, refunds):
    def cents(rows):
        return sum(row["cents"] for row in rows)

    def results(rows):
        return [(row["window-end"] - 1, row) for row in rows]

    timed = [(order["ts"], order) for order in orders]
    sums = windows(timed, MINUTE, "shop", cents=cents)
    returned = windows([(r["second"] * 1000, {"shop": r["shop"], "cents": -r["amount"]}) for r in refunds], MINUTE, "shop", cents=cents)
    best = [
        row
        for end in {row["window-end"] for row in sums}
        for row in sorted((row for row in sums if row["window-end"] == end), key=lambda row: (-row["cents"], row["shop"]))[:3]
    ]
    balance, running = collections.Counter(), []
    for row in returned:
        balance[row["shop"]] += row["cents"]
        running.append({**row, "cents": balance[row["shop"]]})
    return {
        "best": best,
        "running": running,
        "both": best + returned,
        "refunds": refunds,
        "totals": windows(results(sums), 10 * MINUTE, "shop", peak=lambda rows: max(row["cents"] for row in rows), n=len),
        "net": windows(results(sums + returned), 5 * MINUTE, "shop", cents=cents),
        "counts": windows(timed, MINUTE, "cents", n=len),
        "large": [order for order in orders if order["id"] % 2 == 0 and order["cents"] == 4],
    }


def append(folder, orders, refunds, suffix=""):
    with (folder / f"orders{suffix}.jsonl").open("a") as file:
        file.writelines(json.dumps(order) + "\n" for order in orders)
    with (folder / f"refunds{suffix}.csv").open("a") as file:
        file.write("" if file.tell() else "second,shop,amount\n")
        file.writelines(f"{r['second']},{r['shop']},{r['amount']}\n" for r in refunds)


def written(folder, sink):
    return [json.loads(line) for part in (folder / "out" / sink).glob("part-*") for line in part.read_text().splitlines()]


def run(folder, *options, command="run"):
    return subprocess.run([harness.WEIR, command, "job.fl", *options], cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)


def differences(folder, orders, refunds):
    """Returns the first missing and unexpected records of each sink that has any."""
    found = {}
    for sink, rows in recomputed(orders, refunds).items():
        expected, actual = (collections.Counter(json.dumps(row, sort_keys=True) for row in side) for side in (rows, written(folder, sink)))
        if expected != actual:
            found[sink] = (list(expected - actual)[:2], list(actual - expected)[:2])
    return found


class DataflowStreams(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self._testMethodName
        self.folder.mkdir()
        self.orders, self.refunds = events(4_000)

    def program(self, text, follows=False):
        (self.folder / "job.fl").write_text(text.replace("FOLLOW", ":follow true" if follows else ""))

    def succeed(self, *options, command="run"):
        done = run(self.folder, *options, command=command)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def assert_complete(self):
        self.assertEqual(differences(self.folder, self.orders, self.refunds), {})

    def kill_after(self, refund_count, *options):
        """Kills a run once a checkpoint has committed the given number of refunds."""
        with subprocess.Popen([harness.WEIR, "run", "job.fl", "--quiet", *STATE, *options], cwd=self.folder) as process:
            try:
                serving.eventually(lambda: len(written(self.folder, "refunds")) >= refund_count, "refunds are committed")
            finally:
                process.kill()

    def test_every_sink_equals_the_recomputation(self):
        self.program(SHOP)
        for part in range(3):
            append(self.folder, self.orders[part::3], self.refunds[part::3], suffix=str(part))
        for options in [
            ["--parallelism", "1"],
            ["--parallelism", "3", "--table-memory", "64B"],
            ["--parallelism", "3", "--processes", "2"],
        ]:
            with self.subTest(options):
                self.succeed("--overwrite", *options)
                self.assert_complete()

    def test_files_out_of_order_lose_no_record(self):
        self.program(SHOP)
        append(self.folder, self.orders[::-1], self.refunds[::-1])
        self.succeed("--parallelism", "2")
        self.assert_complete()

    def test_a_killed_stream_resumes_with_branches_an_hour_apart(self):
        self.program(SHOP, follows=True)
        for step, options in enumerate([["--parallelism", "2"], ["--parallelism", "2"], ["--parallelism", "3", "--processes", "2"]]):
            append(self.folder, self.orders[step * 1000 :][:1000], self.refunds[step * 100 :][:100])
            self.kill_after(step * 100 + 100, *options)
        append(self.folder, self.orders[3000:], self.refunds[300:])
        self.succeed(*STATE, *TO_THE_END, "--parallelism", "1")
        self.assert_complete()

    def test_a_released_checkpoint_resumes(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        self.orders, self.refunds = events(200)
        append(self.folder, self.orders[100:], self.refunds[10:])
        self.succeed(*STATE, *TO_THE_END)
        self.assert_complete()

    def test_a_changed_window_is_refused_and_a_new_flow_is_accepted(self):
        self.program(SHOP, follows=True)
        append(self.folder, self.orders[:2000], self.refunds[:200])
        self.succeed(*STATE, "--until-idle", "200ms")
        manifest = max((self.folder / "state/shop").glob("checkpoint-*/manifest"), key=lambda path: path.stat().st_mtime).read_text()
        self.assertTrue(manifest.startswith("weir-checkpoint 3\n"))
        ports = {line.split()[1]: int(line.split()[2]) for line in manifest.splitlines() if line.startswith("stage ")}
        self.assertGreater(ports["net/window(shop)<sums/window(shop)"] - ports["net/window(shop)<returned/window(shop)"], 50 * MINUTE)
        self.program(SHOP.replace('"10 min"', '"20 min"'), follows=True)
        self.assertIn("in totals/window(shop)", run(self.folder, *STATE, *TO_THE_END).stderr)
        added = '(flow new orders (deduplicate :shop :within "1 h")) (sink new (out "new")) (flow sums'
        self.program(SHOP.replace("(flow sums", added), follows=True)
        append(self.folder, self.orders[2000:], self.refunds[200:])
        self.succeed(*STATE, *TO_THE_END)
        self.assert_complete()
        self.assertEqual(len(written(self.folder, "new")), 60)

    def test_a_diamond_with_full_channels_takes_checkpoints(self):
        self.program("""(define-dataflow diamond
          (source orders (distributed-files "orders.jsonl") :time :ts :watermark (bounded-out-of-orderness 0))
          (flow wide orders (map (lambda (o) (assoc o :text (join (map (fn (_) "0123456789abcdef") (range 256)) "")))))
          (flow fast wide (key-by :id))
          (flow slow wide (key-by :shop) (filter (lambda (_) (> (sum (map inc (range 300))) 0))) (key-by :id))
          (flow counts (union fast slow) (window (tumbling-window "1 min") (group-by :cents (aggregate :n (count)))))
          (sink counts (distributed-path "out/counts")))""")
        append(self.folder, self.orders, [])
        self.succeed("--parallelism", "2", "--state", "state", "--checkpoint-interval", "10ms", "--unaligned-after", "1ms")
        self.assertEqual(sum(row["n"] for row in written(self.folder, "counts")), 2 * len(self.orders))

    def test_a_late_record_does_not_change_a_ranking(self):
        self.program("""(define-dataflow late
          (source sales (distributed-files "orders.jsonl" :follow true) :time :ts :watermark (bounded-out-of-orderness 0))
          (flow best sales (window (tumbling-window "1 s") :late (distributed-path "out/late")
            (group-by :shop (aggregate :cents (sum :cents))))
            (top 2 :by [:cents (descending :shop)] :per :window-end))
          (sink best (distributed-path "out/best")))""")
        sales = [(0, "a", 5), (1, "b", 5), (2, "c", 5), (3, "d", 9), (5000, "e", 1)]
        append(self.folder, [{"ts": START + time, "shop": shop, "cents": cents} for time, shop, cents in sales], [])
        self.succeed(*STATE, "--until-idle", "300ms")
        append(self.folder, [{"ts": START + 4, "shop": "z", "cents": 0}], [])
        self.succeed(*STATE, *TO_THE_END)
        self.assertEqual(sorted(row["shop"] for row in written(self.folder, "best")), ["b", "c", "e"])
        self.assertEqual([row["key"] for row in written(self.folder, "late")], ["z"])

    def test_session_count_and_global_windows_feed_other_windows(self):
        append(self.folder, self.orders, [])
        for window, total in [
            ('(session-window "20 s")', 4000),
            ("(global-window)", 4000),
            ("(count-window 1)", 4000),
            ('(sliding-window "2 min" "1 min")', 8000),
        ]:
            self.program(f"""(define-dataflow kinds
              (source orders (distributed-files "orders.jsonl") :time :ts :watermark (bounded-out-of-orderness 0))
              (flow counts orders (window {window} (group-by :shop (aggregate :n (count))))
                (window (tumbling-window "1 s") (group-by :shop (aggregate :n (sum :n)))))
              (sink counts (distributed-path "out/counts")))""")
            self.succeed("--overwrite", "--parallelism", "2")
            self.assertEqual(sum(row["n"] for row in written(self.folder, "counts")), total, window)

    def test_explain_and_why_name_the_operators(self):
        self.program(SHOP)
        append(self.folder, self.orders[:100], self.refunds[:10])
        self.assertIn("  best/top(window-end)\n    from sums/window(shop) ", self.succeed(command="explain").stdout)
        self.succeed("--state", "state")
        why = subprocess.run([harness.WEIR, "why", "state", "--json"], cwd=self.folder, capture_output=True, text=True,
                             timeout=WAIT_SECONDS)
        self.assertIn("best/top(window-end)", why.stdout, why.stderr)


class OnACluster(harness.WithCluster):
    def test_a_submitted_dataflow_writes_every_sink(self):
        orders, refunds = events(1_000)
        append(self.directory, orders, refunds)
        job = self.submit("shop.fl", SHOP.replace("FOLLOW", ""), "--parallelism", "2")
        serving.eventually(lambda: self.job(job)["state"] in ("finished", "failed"), "the job ends")
        self.assertEqual(differences(self.directory, orders, refunds), {}, self.job(job))


def record(folder):
    (folder / "job.fl").write_text(SHOP.replace("FOLLOW", ":follow true"))
    orders, refunds = events(200)
    append(folder, orders[:100], refunds[:10])
    run(folder, *STATE, "--until-idle", "300ms", "--parallelism", "2").check_returncode()
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(pathlib.Path(scratch))
