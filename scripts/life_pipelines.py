"""The pipelines of scripts/chaos-life: how a seed chooses one, its programs, and its expected output."""
import collections
import dataclasses
import random
from typing import Any

from life_systems import System

Rows = collections.Counter[tuple[Any, ...]]
FIELDS = ["id", "shop", "tick", "ms"]
# This is the default delay of a FluentAI stream's watermark.
DELAY_MILLISECONDS = 2000
WORDS = "the weir holds the river and the river feeds the mill".split()
COLUMNS = {"filter": FIELDS, "distinct": FIELDS, "window": ["tick", "n"], "totals": ["shop", "n"]}
STEPS = {
    "filter": "(filter (lambda (event) (> (get event :shop) 0)))",
    "distinct": '(deduplicate :id :within "1 h")',
}
QUERIES = {
    "filter": "SELECT id, shop, tick, ms FROM {} WHERE shop > 0",
    "distinct": "SELECT DISTINCT id, shop, tick, ms FROM {}",
    "window": "SELECT tick, count(*) AS n FROM tumble({}, ts, INTERVAL '1 s') GROUP BY tick, window_start, window_end",
    "totals": "SELECT shop, count(*) AS n FROM {} GROUP BY shop",
}


def declaration(operator: str) -> str:
    return ", ".join(f"{name} BIGINT" for name in COLUMNS[operator]) + ", PRIMARY KEY (shop)" * (operator == "totals")


@dataclasses.dataclass(frozen=True)
class Pipeline:
    """One job, three layers of views, or a chain in which a second job counts the first one's output in windows."""

    shape: str
    language: str
    source: str
    operator: str
    sink: str

    @staticmethod
    def choose(chance: random.Random) -> "Pipeline":
        shape = chance.choice(["job", "job", "chain", "view"])
        language = "sql" if shape == "view" else chance.choice(["fl", "sql"])
        source = chance.choice(["kafka", "kafka", "files"] + ["postgres"] * (shape != "chain"))
        operator = chance.choice(["filter", "distinct"] + ["window"] * (shape != "chain"))
        sink = chance.choice(["kafka", "files", "postgres", "bucket"])
        if language == "sql" and shape != "chain" and (source == "postgres" or chance.random() < 0.25):
            operator, sink = "totals", "postgres"
        return Pipeline(shape, language, source, operator, "view" if shape == "view" else sink)

    @property
    def systems(self) -> list[str]:
        return sorted({self.source, self.sink, *["kafka"] * (self.shape == "chain")} - {"view"})

    @property
    def last_operator(self) -> str:
        return "window" if self.shape == "chain" else self.operator

    def programs(self, systems: dict[str, System]) -> dict[str, str]:
        """Returns the text of each program by its file name. The first job starts with a batch job."""
        if self.shape == "view":
            # The last view reads the first on two paths.
            views = {"bottom": QUERIES[self.operator].format("events"), "middle": "FROM bottom WHERE n % 2 = 0",
                     "results": "FROM middle UNION ALL FROM bottom WHERE n % 2 = 1"}
            column = "n" if "n" in COLUMNS[self.operator] else "id"
            return {"results": self.table(systems[self.source], "events") + "".join(
                f"CREATE OR REPLACE MATERIALIZED VIEW {name} AS {query.replace(' n % ', f' {column} % ')};"
                for name, query in views.items())}
        source, sink = systems[self.source], systems[self.sink]
        first = f"first.{self.language}"
        if self.shape == "job":
            return {first: self.batch(sink) + self.stream(source, "events", self.operator, sink, "results")}
        return {first: self.batch(sink) + self.stream(source, "events", self.operator, systems["kafka"], "middle"),
                f"second.{self.language}": self.stream(systems["kafka"], "middle", "window", sink, "results")}

    def table(self, source: System, name: str) -> str:
        columns = f"({declaration('filter')}, ts AS to_timestamp_ltz(ms, 3), WATERMARK FOR ts AS ts - INTERVAL '2 s')"
        return f"CREATE OR REPLACE TABLE {name} {columns * (self.source != 'postgres')} WITH ({source.options(name, False)});\n"

    def batch(self, sink: System) -> str:
        path = sink.directory / "words.txt"
        if self.language == "sql":
            return f"""CREATE TABLE words (word TEXT, n BIGINT) WITH ({sink.options('words', True)});
                COPY (SELECT word, count(*) FROM read_csv('{path}', header => false) AS lines (word) GROUP BY word) TO '{path}.parquet';
                INSERT INTO words FROM '{path}.parquet';\n"""
        return f"""(define-mapreduce words :input (distributed-files "{path}") :output {sink.call('words', True)}
              :map (lambda (word) (emit word 1))
              :reduce (lambda (word ones) (emit word {{:word word :n (sum ones)}})))
            (await (job:wait-completion (submit-job words)))\n"""

    def stream(self, source: System, origin: str, operator: str, sink: System, target: str) -> str:
        if self.language == "sql":
            return f"""{self.table(source, origin)}CREATE TABLE {target} ({declaration(operator)}) WITH ({sink.options(target, True)});
                INSERT INTO {target} {QUERIES[operator].format(origin)};\n"""
        row = "(get record :after)" if self.source == "postgres" else "record"
        time = f":time (lambda (record) (get {row} :ms))"
        if operator == "window":
            return f"""(define-streaming-job {target} :input {source.call(origin, False)} :output {sink.call(target, True)}
                  {time} :window (tumbling-window "1 s")
                  :map (lambda (record) (emit (get {row} :tick) 1))
                  :reduce (lambda (tick ones) (emit tick {{:tick tick :n (sum ones)}})))
                (submit-job {target})\n"""
        fields = " ".join(f":{name} (get {row} :{name})" for name in FIELDS)
        return f"""(define-stream-processor {target} :source {source.call(origin, False)} :sink {sink.call(target, True)}
              {time} (map (lambda (record) {{{fields}}})) {STEPS[operator]})
            (submit-job {target})\n"""

    def expected(self, records: list[dict[str, Any]], is_middle: bool = False) -> Rows:
        """Recomputes the output, or that of the first job of a chain."""
        rows = [tuple(record[name] for name in FIELDS) for record in records if self.operator != "filter" or record["shop"] > 0]
        if self.operator == "distinct":
            rows = sorted(set(rows))
        if self.operator == "totals":
            return Rows(collections.Counter(shop for _, shop, _, _ in rows).items())
        if is_middle or self.last_operator != "window":
            return Rows(rows)
        watermark = records[-1]["ms"] - DELAY_MILLISECONDS
        return Rows(collections.Counter(tick for _, _, tick, _ in rows if tick < watermark // 1000).items())
