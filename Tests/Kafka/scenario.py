"""The topics, clients and Weir processes of one scenario of scripts/test-kafka."""

import json
import os
import random
import shutil
import subprocess
import tempfile
import threading
import time
import uuid

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition, admin

DELIVERY_STEPS = ("records-written:2", "transaction-committed", "manifest-written", "transaction-begun", "marker-read")


def until(condition, seconds=90, pause=1):
    end = time.time() + seconds
    while not (result := condition()) and time.time() < end:
        time.sleep(pause)
    return result


def results(futures):
    return [f.result(90) for f in futures.values()]


def now():
    return int(time.time() * 1000)


class Scenario:
    """Every topic, group and transactional ID of a scenario contains its random ID, and it changes nothing else."""

    def __init__(self, name, options):
        self.name, self.options, self.id = name, options, f"weir-test-{uuid.uuid4().hex[:12]}"
        self.src, self.out = self.id + "-in", self.id + "-out"
        self.base = {**options.properties, "bootstrap.servers": options.brokers, "log_level": 0, "allow.auto.create.topics": False}
        self.admin = admin.AdminClient(self.base)
        self.producer = Producer({**self.base, "enable.idempotence": True})
        self.brokers = sorted(self.admin.list_topics(timeout=30).brokers)
        self.home = tempfile.mkdtemp(prefix=self.id + "-")
        self.runs, self.sent, self.ok, self.partitions, self.feeding = [], 0, True, {}, False

    def close(self):
        """Stops the scenario's processes and deletes what it created. The logs of a failed scenario are kept."""
        self.feeding = False
        for run in self.runs:
            self.kill(run)
        deletions = dict(self.admin.delete_consumer_groups([self.id, *self.marker_groups()]))
        if self.partitions:
            deletions |= self.admin.delete_topics(list(self.partitions))
        for name, deletion in deletions.items():
            try:
                deletion.result()
            except KafkaException as error:
                if error.args[0].code() != KafkaError.GROUP_ID_NOT_FOUND:
                    self.note(f"cannot delete {name}: {error}")
        if self.ok:
            shutil.rmtree(self.home)
        else:
            self.note(f"the logs are in {self.home}")

    def marker_groups(self):
        groups = [group.group_id for group in self.admin.list_consumer_groups().result(60).valid]
        return [group for group in groups if group.startswith(f"weir-{self.id}-")]

    def note(self, text):
        print(f"     {self.name}: {text}", flush=True)

    def check(self, ok, text):
        self.ok &= bool(ok)
        print(f"{'ok  ' if ok else 'FAIL'} {self.name}: {text}", flush=True)

    def create(self, topic, n=1, config=None):
        config = {"retention.ms": "-1", **(config or {})}
        results(self.admin.create_topics([admin.NewTopic(topic, n, min(3, len(self.brokers)), config=config)]))
        self.partitions[topic] = n
        until(lambda: len(self.admin.list_topics(topic, 30).topics[topic].partitions) == n, pause=0.2)

    def topics(self, n=1, src=None, out=None):
        self.create(self.src, n, src)
        self.create(self.out, n, out)

    def transactional(self):
        p = Producer({**self.base, "transactional.id": f"{self.id}-{uuid.uuid4().hex}", "transaction.timeout.ms": 300_000})
        p.init_transactions(90)
        return p

    def send(self, count, producer=None, pad=0, keys=1000, flush=True, **options):
        p = self.producer if producer is None else producer
        for i in range(self.sent, self.sent + count):
            p.produce(
                self.src,
                json.dumps({"id": i, "k": i % 50, "pad": "x" * pad}),
                f"k{i % keys}" if keys else None,
                **{"partition": i % self.partitions[self.src], **options},
            )
        self.sent += count
        if flush:
            assert p.flush(200) == 0
        else:
            p.poll(0)

    def commit(self, p, count, **options):
        p.begin_transaction()
        self.send(count, p, **options)
        p.commit_transaction(90)

    def feed(self, count=40):
        def loop():
            end = time.time() + 900
            while self.feeding and time.time() < end:
                self.send(count, flush=False)
                time.sleep(0.1)

        self.feeding, self.feeder = True, threading.Thread(target=loop, daemon=True)
        self.feeder.start()

    def stop_feeding(self):
        self.feeding = False
        self.feeder.join()
        self.send(0)

    def consumer(self, **more):
        return Consumer(
            {
                **self.base,
                "group.id": self.id,
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "fetch.wait.max.ms": 50,
                "isolation.level": "read_committed",
                "auto.offset.reset": "earliest",
                **more,
            }
        )

    def read(self, topic=None, isolation="read_committed"):
        topic, c, got, ended = topic or self.out, self.consumer(**{"isolation.level": isolation}), [], set()
        c.assign([TopicPartition(topic, p, -2) for p in range(self.partitions[topic])])
        end = time.time() + 180
        while len(ended) < self.partitions[topic]:
            assert time.time() < end, f"cannot read {topic} to its end"
            for m in c.consume(5000, 0.1):
                if not m.error():
                    got.append(m)
                elif m.error().code() == KafkaError._PARTITION_EOF:
                    ended.add(m.partition())
        c.close()
        return got

    def edges(self, topic, isolation="read_uncommitted"):
        c = self.consumer(**{"isolation.level": isolation})
        try:
            return c.get_watermark_offsets(TopicPartition(topic, 0), 30)
        finally:
            c.close()

    def ids(self, topic=None):
        return [json.loads(m.value())["id"] for m in self.read(topic)]

    def caught_up(self, run, count=None, seconds=90):
        return until(lambda: run.poll() is not None or len(set(self.ids())) >= (count or self.sent), seconds, 2)

    def exact(self, label, want=None, topic=None, duplicates=False):
        want, got = set(range(self.sent) if want is None else want), self.ids(topic)
        lost, duplicated, wrong = len(want - set(got)), len(got) - len(set(got)), len(set(got) - want)
        self.check(
            not lost and not wrong and (duplicates or not duplicated),
            f"{label}: {len(want)} records, {lost} lost, {duplicated} duplicated, {wrong} wrong",
        )

    def program(self, text, suffix="fl"):
        self.job = f"{self.home}/{self.id}.{suffix}"
        with open(self.job, "w") as f:
            f.write(text)

    def copy(self, source="", sink=":exactly-once true", body="(filter (lambda (r) true))", out=None):
        self.program(
            f'(define-stream-processor {self.id} :source (kafka-topic "{self.src}" {source})\n'
            f'  :sink (kafka-topic "{out or self.out}" {sink})\n  {body})\n'
        )

    def start(self, *more, state="state", failpoint=None, interval="500ms"):
        log = f"{self.home}/run-{len(self.runs)}.log"
        run = subprocess.Popen(
            [
                self.options.weir,
                "run",
                self.job,
                "-D",
                f"kafka.brokers={self.options.brokers}",
                *self.options.defaults,
                "--state",
                f"{self.home}/{state}",
                "--resume",
                "--checkpoint-interval",
                interval,
                *more,
            ],
            stdin=subprocess.DEVNULL,
            stdout=open(log, "w"),
            stderr=subprocess.STDOUT,
            env={**os.environ, **({"WEIR_FAILPOINT": failpoint} if failpoint else {})},
        )
        run.log, run.began = log, time.time()
        self.runs.append(run)
        return run

    def wait(self, run, seconds=120):
        until(lambda: run.poll() is not None, seconds, 0.1)
        return run

    def finish(self, *more, seconds=120, **options):
        return self.wait(self.start("--until-idle", "3s", *more, **options), seconds)

    def stop(self, run):
        run.terminate()
        return self.wait(run)

    def kill(self, run):
        run.kill()
        run.wait()

    def outcome(self, run):
        state = "still running" if run.poll() is None else f"exit {run.returncode}"
        tail = "" if run.returncode == 0 else ": " + " ".join(open(run.log).read().split())[-520:]
        return f"{state} after {time.time() - run.began:.0f} s{tail}"

    def succeeds(self, label, run):
        self.check(run.poll() == 0, f"{label}: {self.outcome(run)}")
        self.kill(run)

    def survives(self, label, run):
        self.check(run.poll() is None, label + ("" if run.poll() is None else ": " + self.outcome(run)))

    def refuses(self, label, run, words=""):
        self.check((run.poll() or 0) > 0 and words in " ".join(open(run.log).read().split()), f"{label}: {self.outcome(run)}")
        if run.poll() is None:
            self.note("weir why: " + self.why())
        self.kill(run)

    def why(self, state="state"):
        r = subprocess.run([self.options.weir, "why", f"{self.home}/{state}"], capture_output=True, text=True)
        return " ".join((r.stdout + r.stderr).split())[:700]

    def crashes(self, send, points=DELIVERY_STEPS, options=tuple):
        """Kills Weir at the given steps of a delivery, and as often at random moments; `options` returns those of each run."""
        for point in points:
            run = self.start(*options(), failpoint=point)
            for _ in range(40):
                send()
                if self.wait(run, 1).poll() is not None:
                    break
            if run.poll() != -9:
                self.check(False, f"{point} was not reached: {self.outcome(run)}")
            self.kill(run)
            run = self.start(*options())
            for _ in range(random.randrange(2, 7)):
                send()
                time.sleep(random.random())
            if run.poll() is not None:
                self.check(False, self.outcome(run))
            self.kill(run)
