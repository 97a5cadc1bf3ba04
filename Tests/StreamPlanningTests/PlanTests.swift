import Columns
import Foundation
import QueryPlan
import SQLBinder
import StreamPlanning
import StreamQuery
import Testing

struct PlanTests {
    private static let tumble = "tumble(a, ts, INTERVAL '10 s')"
    private static let counts =
        "(SELECT k, window_start, window_end, window_time, count(*) AS n FROM \(tumble) GROUP BY ALL)"
    private static let within = "b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' MINUTE"

    private static let plans: [(String, String)] = [
        ("SELECT k, v + 1 FROM a WHERE v > 0 AND ts < now()", "append"),
        ("SELECT k, window_start FROM hop(a, ts, '3 s', '10 s')", "append"),
        ("FROM \(counts)", "tumble append"),
        (
            "SELECT window_end, sum(v) FROM tumble(b, ts, '1 s', '-200 ms') WHERE window_start > '2020-01-01' GROUP BY 1",
            "tumble append"
        ),
        (
            "SELECT count(*) FROM TABLE(HOP(DATA => TABLE a, TIMECOL => DESCRIPTOR(ts), SIZE => '4 s', SLIDE => '2 s')) GROUP BY window_start",
            "hop append"
        ),
        (
            "SELECT k, TUMBLE_END(ts, INTERVAL '1' HOUR), max(v) FROM a GROUP BY k, TUMBLE(ts, INTERVAL '1' HOUR)",
            "tumble append"
        ),
        (
            "SELECT k, count(*) FROM session(a PARTITION BY k, ts, '5 s') GROUP BY k, window_start, window_end",
            "session window append"
        ),
        (
            "SELECT k FROM TABLE(SESSION(TABLE a PARTITION BY k, v, DESCRIPTOR(ts), INTERVAL '5' SECOND))",
            "session append"
        ),
        ("SELECT k FROM session(a, ts, '5 s' PARTITION BY k, v)", "session append"),
        ("SELECT window_end, count(DISTINCT v) FROM \(tumble) GROUP BY 1", "tumble window append"),
        ("SELECT window_end, count(DISTINCT v), sum(v) FROM \(tumble) GROUP BY 1", "window window append"),
        ("SELECT k, count(*) FROM \(tumble) GROUP BY window_end, ROLLUP (k)", "window append"),
        ("SELECT window_end, max(n) FROM tumble(\(counts), window_time, '1 min') GROUP BY 1", "tumble tumble append"),
        ("SELECT window_end, max(n) FROM \(counts) GROUP BY 1", "tumble window append"),
        ("SELECT k, sum(n) FROM \(counts) GROUP BY k", "tumble aggregate changes[0]"),
        ("SELECT k, count(*) FROM \(tumble) GROUP BY k", "aggregate changes[0]"),
        (
            "FROM \(counts) QUALIFY row_number() OVER (PARTITION BY window_end ORDER BY n DESC) <= 3",
            "tumble window-rank append"
        ),
        ("FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts) = 1", "first append"),
        ("SELECT k, v FROM b QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts DESC) = 1", "rank changes[0]"),
        ("SELECT k, v FROM a QUALIFY rank() OVER (PARTITION BY k ORDER BY v) BETWEEN 2 AND 3", "rank changes"),
        ("SELECT k, sum(v) FROM a GROUP BY k ORDER BY 2 DESC LIMIT 3", "aggregate rank changes[0]"),
        (
            "SELECT sum(v) OVER (PARTITION BY k ORDER BY ts RANGE INTERVAL '1' MINUTE PRECEDING), lag(v) OVER (PARTITION BY k ORDER BY ts) FROM b",
            "over append"
        ),
        ("SELECT DISTINCT k FROM a", "distinct append"),
        ("SELECT k FROM a UNION SELECT k FROM b", "distinct append"),
        ("SELECT k FROM a INTERSECT SELECT k FROM b", "join distinct append"),
        ("SELECT k FROM a EXCEPT SELECT k FROM b", "join aggregate changes[0]"),
        ("SELECT k, count(*) FROM a GROUP BY ROLLUP (k)", "aggregate constant lookup join changes"),
        ("SELECT a.v FROM a FULL JOIN b ON a.k = b.k AND \(within)", "interval-join append"),
        (
            "SELECT a.v FROM a, b WHERE a.ts < b.ts AND a.k = b.k AND b.ts - a.ts <= INTERVAL '5 s'",
            "interval-join append"
        ),
        ("SELECT a.v FROM a JOIN b ON a.k = b.k AND b.ts > a.ts", "join append"),
        ("SELECT a.v FROM a LEFT JOIN b USING (k)", "join changes"),
        ("SELECT v FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE a.k = b.k AND \(within))", "interval-join append"),
        ("SELECT v FROM a WHERE k IN (SELECT k FROM b)", "join append"),
        ("SELECT v FROM a WHERE k NOT IN (SELECT k FROM b)", "join aggregate join changes"),
        ("SELECT v, (SELECT count(*) FROM b WHERE b.k = a.k) FROM a", "aggregate join changes"),
        ("SELECT a.v, dim.v FROM dim JOIN a USING (k)", "lookup append"),
        ("SELECT (SELECT v FROM dim WHERE dim.k = a.k) FROM a", "lookup append"),
        ("SELECT name FROM a LEFT JOIN (VALUES (1, 'x')) AS t (k, name) USING (k)", "lookup append"),
        ("SELECT cdc.k, dim.v FROM cdc JOIN dim USING (k)", "normalise join changes"),
        ("SELECT k FROM a UNION ALL VALUES (1)", "constant lookup append"),
        ("SELECT x FROM a, unnest(json_array(k, v)) AS t (x)", "append"),
        ("INSERT INTO keyed SELECT k, max(v) FROM a GROUP BY k", "aggregate upsert[0]"),
        ("INSERT INTO keyed SELECT k, v FROM a", "append"),
        ("INSERT INTO keyed SELECT y.k, x.v FROM cdc AS x JOIN cdc AS y ON x.k = y.k", "normalise join upsert[0]"),
        (
            "INSERT INTO keyed SELECT k::INT, v FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY v) = 1",
            "rank upsert[0]"
        ),
        (
            "CREATE VIEW s AS SELECT k, sum(v) AS v FROM a GROUP BY k; EXECUTE STATEMENT SET BEGIN "
                + "INSERT INTO keyed FROM s WHERE v > 1; INSERT INTO keyed FROM s WHERE v < 0; END",
            "aggregate upsert[0] upsert[0]"
        ),
        (
            "CREATE VIEW s AS SELECT k, sum(v) FROM a GROUP BY k; INSERT INTO keyed FROM s; DROP VIEW s; "
                + "CREATE VIEW s AS SELECT k, max(v) FROM a GROUP BY k; INSERT INTO keyed FROM s",
            "aggregate upsert[0] aggregate upsert[0]"
        ),
    ]

    /// Queries that other systems have planned wrongly or refused.
    private static let reported: [(String, String)] = [
        (
            "WITH t AS (FROM a WHERE v > 1) SELECT count(*) FROM tumble(t, ts, '1 s') GROUP BY window_end",
            "tumble append"
        ),
        (
            "CREATE VIEW w AS SELECT ts AS t, k FROM b; SELECT count(*) FROM tumble(w, t, '1 s') GROUP BY window_end",
            "tumble append"
        ),
        (
            "CREATE VIEW u AS SELECT k, ts FROM a UNION ALL SELECT k, ts FROM b; SELECT l.window_end, count(*) FROM "
                + "tumble(u, ts, '1 s') l JOIN tumble(u, ts, '1 s') r USING (k, window_start, window_end) GROUP BY 1",
            "interval-join window append"
        ),
        (
            "SELECT window_start, dim.v, count(*) FROM \(tumble) LEFT JOIN dim USING (k) GROUP BY 1, 2",
            "lookup window append"
        ),
        (
            "SELECT TUMBLE_END(ts, '1 s'), sum(dim.v) FROM a JOIN dim USING (k) GROUP BY TUMBLE(ts, '1 s'), k",
            "lookup tumble append"
        ),
        (
            "SELECT count(*) FROM tumble((SELECT ts + INTERVAL '8' HOUR AS t FROM a), t, '1 day') GROUP BY window_end",
            "tumble append"
        ),
        (
            "SELECT count(*) FROM a JOIN b ON \(within) WHERE a.ts > '2020-01-01' GROUP BY TUMBLE(b.ts, '1 s')",
            "interval-join tumble append"
        ),
        (
            "SELECT k, window_start FROM hop((FROM a QUALIFY row_number() OVER (PARTITION BY k ORDER BY ts) = 1), ts, '1 s', '2 s') LIMIT 9",
            "first rank changes[0, 1]"
        ),
        ("SELECT k, v FROM cdc QUALIFY rank() OVER (PARTITION BY v ORDER BY ts) < 10", "normalise rank changes[0]"),
        (
            "SELECT k, n FROM (SELECT k, row_number() OVER (PARTITION BY k ORDER BY v) AS n FROM a) WHERE n <= 10",
            "rank changes[0, 1]"
        ),
    ]

    private static let nexmark: [Int: String] = [
        0: "append", 1: "append", 2: "append", 3: "join append", 4: "join aggregate aggregate changes[0]",
        5: "hop window interval-join append", 7: "tumble interval-join append", 8: "tumble tumble interval-join append",
        9: "join rank changes[0]", 10: "append", 11: "session window append", 13: "lookup append", 14: "append",
        15: "aggregate changes[0]", 16: "aggregate changes[0, 1]", 17: "aggregate changes[0, 1]",
        18: "rank changes[0, 1]", 19: "rank changes[0, 7]", 20: "join append", 21: "append", 22: "append",
    ]

    /// Queries with the expected range between guillemets, and a part of the message.
    private static let refusals: [(String, String)] = [
        ("INSERT INTO log SELECT k, «max(v)» FROM a GROUP BY k", "updates because of GROUP BY k"),
        ("INSERT INTO log SELECT a.k, b.v FROM a LEFT JOIN «b» ON a.k = b.k", "a left join without a time bound"),
        ("INSERT INTO log SELECT k, v FROM a ORDER BY v LIMIT «3»", "because of LIMIT"),
        ("INSERT INTO keyed SELECT k, «max(v)» FROM a GROUP BY k, ts", "not known to be unique"),
        ("INSERT INTO keyed SELECT k % 2, «max(v)» FROM a GROUP BY k", "not known to be unique"),
        ("FROM «session»(plain, ts, '1 s')", "'ts' has no watermark"),
        ("FROM «session»((SELECT a.ts FROM a JOIN b USING (k)), ts, '1 s')", "after a join without a time bound"),
        ("FROM «session»((SELECT ts FROM a UNION ALL SELECT ts FROM plain), ts, '1 s')", "after a union"),
        ("FROM «session»((SELECT k, max(ts) AS t FROM a GROUP BY k), t, '1 s')", "after GROUP BY k"),
        ("FROM «session»((SELECT ts FROM session(a, ts, '1 s')), ts, '1 s')", "after a session window"),
        ("INSERT INTO log SELECT k, max(v) FROM «tumble»(plain, ts, '1 s') GROUP BY k, window_end", "has no watermark"),
        ("FROM tumble(a, «v», '1 s')", "must be a TIMESTAMP"),
        ("FROM tumble(a, ts, «INTERVAL '1' MONTH»)", "whole number of milliseconds"),
        ("FROM tumble(a, ts, «'0 s'»)", "must be positive"),
        ("FROM hop(a, ts, «'10 s'», '2 s')", "times its slide"),
        ("FROM «hop»(a, ts, '1 s', '1 h')", "copy each row"),
        ("FROM «hop»(a, ts, '10 s')", "are not valid"),
        ("FROM «cumulate»(a, ts, '1 s', '1 h')", "copy each row"),
        ("FROM a «MATCH_RECOGNIZE» (PATTERN (x))", "MATCH_RECOGNIZE"),
        ("SELECT «TUMBLE_END(ts, '2 s')» FROM a GROUP BY TUMBLE(ts, '1 s')", "does not match"),
        ("FROM a JOIN «cdc» FOR SYSTEM_TIME AS OF a.ts ON a.k = cdc.k", "temporal join"),
        ("FROM a ORDER BY «v»", "cannot be sorted"),
        ("SELECT «row_number() OVER (ORDER BY v)» FROM a", "without a limit"),
        ("SELECT «lead(v) OVER (ORDER BY ts)» FROM a", "rows that follow"),
        ("SELECT «sum(v) OVER (PARTITION BY k)» FROM a", "ordered only by event time"),
        ("SELECT k, max(v), «now()» FROM a GROUP BY k", "now() cannot follow GROUP BY k"),
        ("FROM cdc WHERE «random()» < 0.5", "random() cannot follow"),
        ("«SELECT (SELECT v FROM b) FROM a»", "at most one row"),
        (
            "CREATE TABLE t (ts TIMESTAMP, WATERMARK FOR ts AS «ts + INTERVAL '1 s'») WITH (path = 'x')",
            "this watermark"
        ),
        ("CREATE TABLE t (k INT, p AS to_timestamp(0), WATERMARK FOR «p» AS p) WITH (path = 'x')", "a constant"),
        ("CREATE TABLE t (k INT, «j» AS k + 1)", "in-memory"),
    ]

    private static func outline(_ text: String) -> String {
        do { return try StreamScript.plan(text).outline } catch { return error.description }
    }

    @Test func `queries get the expected operators`() {
        for (text, expected) in Self.plans + Self.reported where Self.outline(text) != expected {
            Issue.record("\(text)\n  gives \(Self.outline(text))")
        }
    }

    @Test func `the Nexmark queries get the expected operators`() throws {
        let folder = URL(fileURLWithPath: #filePath).appendingPathComponent("../../../Benchmarks/nexmark").standardized
        for (number, expected) in Self.nexmark {
            let file = folder.appendingPathComponent("q\(number < 10 ? "0" : "")\(number).sql")
            let outline = Self.outline(try String(contentsOf: file, encoding: .utf8))
            if outline != expected { Issue.record("query \(number) gives \(outline)") }
        }
    }

    @Test func `several statements that write one key are named as the cause`() {
        let insertion = "INSERT INTO keyed SELECT k, v FROM cdc WHERE v > 1 UNION ALL SELECT k, v FROM cdc WHERE v < 0"
        let error = #expect(throws: QueryError.self) { try StreamScript.plan(insertion) }
        #expect(error?.message.contains("several statements") == true)
    }

    @Test func `a refusal points at its cause`() {
        for (marked, part) in Self.refusals {
            let pieces = marked.split(omittingEmptySubsequences: false) { $0 == "«" || $0 == "»" }
            do {
                Issue.record("\(marked) gives \(try StreamScript.plan(pieces.joined()).outline)")
            } catch {
                let range = pieces[0].utf8.count..<pieces[0].utf8.count + pieces[1].utf8.count
                if error.range != range || !error.message.contains(part) {
                    Issue.record("\(marked): \(error) at \(error.range ?? 0..<0)")
                }
            }
        }
    }

    @Test func `a plan shows its steps, and reads only the needed fields of each table once`() throws {
        let query = try StreamScript.plan(
            "INSERT INTO keyed SELECT auction, max(price) FROM bid WHERE price > 5 GROUP BY auction; "
                + "INSERT INTO log SELECT bidder, count(*) FROM hop(bid, dateTime, '2 s', '10 s') GROUP BY bidder, window_end"
        )
        let expected = """
            source bid: auction, bidder, price, dateTime; watermark dateTime - 4 s
            stage 1 keyed/aggregate(bid.auction): aggregate max(price) by auction
              from bid (appends, by key)
                select auction, price
                filter price > 5
              unbounded state: it keeps a result for every value of auction
            stage 2 keyed/sink: upsert by auction
              from stage 1 (updates, by key)
            stage 3 log/hop(bid.bidder): aggregate count(*) by bidder in hop 10 s every 2 s
              from bid (appends, by key)
                select bidder, dateTime
            stage 4 log/sink: append
              from stage 3 (appends)
                select bidder, count(*)

            """
        #expect(query.text == expected)
        #expect(query.warnings.map(\.code) == ["unbounded-state"])
    }

    @Test func `the bounds of an interval join are exact, and windows follow a shifted time`() throws {
        let join = try StreamScript.plan(
            "FROM a JOIN b ON a.ts - INTERVAL '2 s' < b.ts AND a.ts >= b.ts - INTERVAL '3 s'"
        )
        guard case .intervalJoin(let step, let left, let right, let difference) = join.stages[0].operation else {
            throw QueryError("test", join.text)
        }
        #expect(difference == -1_999_999...3_000_000 && left.shift == 0 && right.shift == 0 && step.residual == nil)
        let window = try StreamScript.plan(Self.reported[5].0)
        guard case .windowAggregate(_, _, let shifted, _) = window.stages[0].operation else {
            throw QueryError("test", window.text)
        }
        #expect(shifted.offset == 16 * 3_600_000_000)
    }

    @Test func `only state that can grow gets a time to live`() throws {
        let query = try StreamScript.plan("SELECT k, sum(n) FROM \(Self.counts) GROUP BY k", timeToLive: 5)
        #expect(query.stages.map(\.timeToLive) == [nil, 5, nil] && query.warnings.isEmpty)
    }

    @Test func `a table declares nested types, metadata and settings in the spelling of Flink`() throws {
        let script = try StreamScript(
            """
            SET 'table.exec.state.ttl' = '1 h'; SET state_ttl = '2 h';
            CREATE TABLE t (r ROW<x INT, y ARRAY<MAP<STRING, BYTES>>> COMMENT 'c', `at` TIMESTAMP_LTZ(3) METADATA
              FROM 'timestamp', z TIMESTAMP(3) WITH LOCAL TIME ZONE, n AS r.x + 1) WITH ('connector' = 'kafka');
            SELECT n, r.x FROM t
            """
        )
        guard case .table(let table, _) = script.catalog["t"] else { throw QueryError("test", "the table is missing") }
        #expect(
            table.fields.map(\.typeDescription) == [
                "STRUCT(x INTEGER, y MAP(TEXT, BYTEA)[])", "TIMESTAMPTZ", "TIMESTAMPTZ",
            ]
        )
        #expect(
            table.external?.metadata == [1: "timestamp"]
                && script.roots[0].plan.columns.map(\.type) == [.integer, .integer]
        )
        #expect(script.settings == ["table.exec.state.ttl": "1 h", "state_ttl": "2 h"])
    }

    @Test(arguments: [
        "SELECT a.v FROM a, plain p, log WHERE a.k = log.k AND p.k = log.v",
        "SELECT a.v FROM a CROSS JOIN cdc JOIN log ON a.k = log.k AND cdc.k = log.v",
        "SELECT a.v FROM a, plain p, cdc, log WHERE a.k = log.k AND p.k = cdc.v AND cdc.k = log.v AND p.v > a.v",
        "SELECT a.v FROM a, a later, log WHERE a.k = log.k AND later.k = log.v AND a.ts <= later.ts",
    ])
    func `generations from 4 on reorder joins to avoid a cross product`(text: String) throws {
        let written = try StreamScript.plan(text, generation: 3)
        let connected = try [4, 5].map { try StreamScript.plan(text, generation: $0) }

        #expect(written.hasAvoidableProduct && written.warnings.contains { $0.code == "growing-cost" })
        #expect(connected.flatMap(\.stages).allSatisfy { $0.historyCost == nil })
    }

    @Test(arguments: ["10 / p.k AS j FROM a, plain p", "p.k + 1 AS j FROM a, plain p WHERE p.k < a.v"])
    func `a key is not computed for rows that its product would have removed`(rest: String) throws {
        let query = try StreamScript.plan("SELECT * FROM (SELECT a.k, \(rest)) a \(Self.link) j", generation: 5)

        #expect(!query.hasAvoidableProduct)
    }

    @Test(arguments: [
        "JOIN log ON a.k = log.k OR (a.k IS NULL AND log.k IS NULL)",
        "FULL JOIN log ON (a.k IS NULL AND log.k IS NULL) OR a.k::DOUBLE = log.k",
        "WHERE NOT EXISTS (FROM log WHERE a.k = log.k OR (a.k IS NULL AND log.k IS NULL))",
        "LEFT JOIN log ON (a.k = log.k AND a.v = 1) OR (log.k = a.k AND log.v = 2)",
        "JOIN log ON a.k = log.k OR a.v = log.v", "FULL JOIN log ON a.k IN (log.k, log.v)",
        "WHERE NOT EXISTS (FROM log WHERE a.k = log.k OR a.v = log.v)",
    ])
    func `only generation 6 joins on the keys in the branches of an OR`(rest: String) throws {
        let stored = try StreamScript.plan("SELECT a.v FROM a " + rest, generation: 5)
        let keyed = try StreamScript.plan("SELECT a.v FROM a " + rest, generation: 6)

        #expect(stored.hasAvoidableProduct && stored.stages.contains { $0.historyCost != nil })
        #expect(keyed.stages.allSatisfy { $0.historyCost == nil })
    }

    @Test(arguments: [
        "a.k = log.k OR a.k IS NULL", "a.k = log.k OR a.v < log.v",
        "coalesce(a.k, 0) = log.k OR (a.k IS NULL AND log.k IS NULL)",
        "(a.k < 9 AND a.k + 1 = log.k) OR (a.k IS NULL AND log.k IS NULL)",
    ])
    func `an OR gives no key that a branch lacks or that can fail`(condition: String) throws {
        let query = try StreamScript.plan("SELECT a.v FROM a JOIN log ON " + condition, generation: 6)

        #expect(!query.hasAvoidableProduct)
    }

    @Test(arguments: [
        "dim o ON a.k = o.k OR a.v = o.v", "b o ON a.k = o.k OR a.ts = o.ts",
        "b o ON a.ts = o.ts AND a.v = 1 OR o.ts = a.ts AND o.v = 2",
    ])
    func `a lookup or a comparison of times is not split into branches`(join: String) throws {
        #expect(try !StreamScript.plan("SELECT a.v FROM a JOIN " + join, generation: 6).hasAvoidableProduct)
    }

    @Test(arguments: [
        ("SELECT a.v FROM a JOIN log ON a.k IN (log.k, log.v)", true),
        ("SELECT x.k, y.k AS other FROM cdc x JOIN cdc y ON x.k = y.v OR x.v = y.k", false),
    ])
    func `a split join is not used if the output would lose its key`(text: String, isKept: Bool) throws {
        let query = try StreamScript.plan(text, generation: 6)

        #expect(query.stages.allSatisfy { $0.historyCost == nil } == isKept)
    }

    @Test(arguments: [(2, Int64?(1_000)), (22, nil)])
    func `a split join is not used if its state expires or it needs many stages`(count: Int, timeToLive: Int64?) throws
    {
        let joins = (0..<count).map { "SELECT a.v FROM a FULL JOIN log ON a.k IN (log.k, log.v) AND a.v > \($0)" }
        let plans = try [5, 6].map {
            try StreamScript.plan(joins.joined(separator: " UNION ALL "), timeToLive: timeToLive, generation: $0)
        }

        #expect(plans[1].outline == plans[0].outline)
    }

    @Test(arguments: [(5, SQLType.bigint), (6, .boolean)])
    func `NOT IN joins booleans instead of counts from generation 6 on`(generation: Int, type: SQLType) throws {
        let query = try StreamScript.plan("SELECT v FROM a WHERE k NOT IN (SELECT v FROM log)", generation: generation)

        let product = try #require(query.stages.first { $0.inputTypes.last == [type, type] })
        #expect(query.hasAvoidableProduct && (product.historyCost == nil) == (type == .boolean))
    }

    @Test(arguments: ["b.k = log.k OR b.v = log.v", "b.k = log.k OR (b.k IS NULL AND log.k IS NULL)"])
    func `a table waits until an OR connects it`(condition: String) throws {
        let query = try StreamScript.plan(
            "SELECT a.v FROM a, b, log WHERE a.k = log.k AND (\(condition))",
            generation: 6
        )

        #expect(query.stages.allSatisfy { $0.historyCost == nil })
    }

    private static let link = "JOIN log ON log.k = a.k AND log.v ="

    @Test(arguments: [
        "a CROSS JOIN plain p LEFT JOIN cdc ON cdc.k = a.k \(link) p.k",
        "a CROSS JOIN plain p LEFT JOIN cdc ON cdc.k = a.k AND cdc.v = p.v \(link) p.k",
        "a CROSS JOIN plain p LEFT JOIN dim ON dim.k = p.k \(link) coalesce(dim.v, 0)",
        "a CROSS JOIN plain p LEFT JOIN cdc ON cdc.k = a.k WHERE coalesce(cdc.v, 0) = p.k",
        "a CROSS JOIN plain p LEFT JOIN cdc ON cdc.k = a.k AND cdc.v = p.k JOIN log ON log.k = cdc.k",
        "(SELECT a.k, p.k AS j, a.v + p.v AS v FROM a, plain p) a \(link) j",
        "(SELECT a.k + 1 AS k, 10 * p.k AS j, a.v / p.v AS v FROM a, plain p) a \(link) j",
        "(SELECT a.k, p.k AS j FROM a, plain p WHERE a.v / p.v > 1) a \(link) j",
        "(SELECT a.k, p.k AS j FROM a, plain p WHERE EXISTS (FROM cdc WHERE cdc.k = a.k)) a \(link) j",
        "(SELECT a.k, p.k AS j, (SELECT max(v) FROM cdc WHERE cdc.k = a.k) FROM a, plain p) a \(link) j",
        "(SELECT a.k, b.k AS j, a.v + b.v FROM a, b) a \(link) j",
    ])
    func `generation 5 removes a cross product below another operator, and generation 4 keeps it`(from: String) throws {
        let stored = try StreamScript.plan("SELECT * FROM " + from, generation: 4)
        let connected = try StreamScript.plan("SELECT * FROM " + from, generation: 5)

        #expect(stored.hasAvoidableProduct && stored.stages.contains { $0.historyCost != nil })
        #expect(connected.stages.allSatisfy { $0.historyCost == nil })
    }

    @Test(arguments: [
        ("SELECT a.v FROM a, log", "it has no equality"),
        ("SELECT v FROM log WHERE v > (SELECT avg(v) FROM log)", "it has no equality"),
        ("SELECT k, percentile_cont(0.9) WITHIN GROUP (ORDER BY v) FROM a GROUP BY k", "it reads all values"),
        ("SELECT median(v) OVER (ORDER BY ts) FROM a", "it reads all values"),
    ])
    func `a plan shows a cost that grows with its history`(text: String, reason: String) throws {
        let query = try StreamScript.plan(text)

        #expect(query.text.contains("cost grows with the state: " + reason))
        #expect(query.warnings.count { $0.code == "growing-cost" } == 1)
    }
}
