import Columns
import CoreTypes
import StreamPlanning
import StreamQuery
import Testing

struct ShapeTests {
    private static let sums = "SELECT k, sum(v * 2), count(*) FROM a WHERE v > 1 GROUP BY k"
    private static let windows = "SELECT k, max(v) FROM tumble(a, ts, '1 s') GROUP BY k, window_end"
    private static let join = "SELECT a.v, b.v FROM a JOIN b ON a.k = b.k"
    private static let view = "CREATE VIEW s AS SELECT k, sum(v) AS v FROM a GROUP BY k; INSERT INTO keyed FROM s;"
    private static let nested = "SELECT count(*) FROM (SELECT k, sum(v) AS s FROM a GROUP BY k) WHERE s > 1"

    private static let compatible: [(String, String)] = [
        (
            sums,
            "SELECT count(*) AS n, k AS id, sum(v * 3) + 1, k + 1 FROM a AS t WHERE ts IS NOT NULL GROUP BY k HAVING n > 2"
        ),
        (sums, "INSERT INTO keyed SELECT k, max(ms) FROM b GROUP BY k; \(sums)"),
        (
            windows,
            "SELECT window_start, max(v), k FROM tumble(a, ts, '1000 ms') WHERE v > 0 GROUP BY window_end, k, window_start"
        ),
        (windows, "SELECT k, max(v) FROM a GROUP BY TUMBLE(ts, INTERVAL '1' SECOND), k"),
        (join, "SELECT b.v, a.v + b.v FROM a JOIN b ON b.k = a.k WHERE a.v > b.v AND b.ms > 0"),
        (view, view + "SELECT v FROM s WHERE k > 1"),
        ("\(sums); SELECT k, max(v) FROM b GROUP BY k", "SELECT k, max(v) FROM b GROUP BY k; \(sums)"),
    ]

    private static let incompatible: [(String, String, String)] = [
        (sums, "v * 2", "k * 2"), (sums, "sum(", "avg("), (sums, "count(*)", "count(DISTINCT v)"),
        (sums, "FROM a", "FROM plain"), (sums, "sum(v * 2)", "sum(v * 2.5)"), (windows, "1 s", "2 s"),
        (windows, "'1 s'", "'1 s', '1 ms'"), ("SELECT count(*) FROM a GROUP BY k % 2", "% 2", "% 3"),
        (join, "JOIN", "LEFT JOIN"), (join, "b.v FROM", "b.ms FROM"), (join, "= b.k", "= b.v"),
        (join + " AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1 s'", "1 s", "2 s"),
        ("SELECT a.v FROM a LEFT JOIN b ON a.k = b.k AND a.v > b.v + 1", "+ 1", "+ 2"),
        ("SELECT k FROM a ORDER BY v LIMIT 3", "3", "4"), ("SELECT k FROM a ORDER BY v LIMIT 3", "v L", "v DESC L"),
        (nested, "> 1", "> 2"), ("SELECT count(*) FROM a GROUP BY ROLLUP (k, v)", "k, v", "v, k"),
    ]

    private static func keepsState(_ old: String, _ new: String) throws -> Bool {
        let (before, after) = (try StreamScript.plan(old).shapes, try StreamScript.plan(new).shapes)
        return !before.isEmpty && before.allSatisfy { after[$0.key] == $0.value }
    }

    @Test func `a compatible change keeps all names and shapes`() throws {
        for (old, new) in Self.compatible where !(try Self.keepsState(old, new)) {
            Issue.record("\(try StreamScript.plan(old).shapes)\n\(try StreamScript.plan(new).shapes)")
        }
    }

    @Test func `a change of the meaning of state changes a name or a shape`() throws {
        for (old, part, replacement) in Self.incompatible
        where try Self.keepsState(old, old.replacing(part, with: replacement)) {
            Issue.record("\(old) with \(replacement)")
        }
    }

    @Test func `names and shapes are stable`() throws {
        let expected = [
            "out/join(a.k)": "generation 1; inner join; keys [1 = 1]; left [a.k BIGINT, a.v BIGINT]; "
                + "right [b.k BIGINT, b.v BIGINT]; from a, b",
            "s/aggregate(a.k)": "generation 1; keys [a.k BIGINT]; calls [sum(a.v) of BIGINT]; from a",
            "out/tumble(a.k)":
                "generation 1; tumble 1 s of a.ts; keys [a.k BIGINT]; calls [max(a.v) of BIGINT]; from a",
        ]
        #expect(try StreamScript.plan("\(Self.windows); \(Self.join); \(Self.view)").shapes == expected)
    }

    /// Returns a random query with the columns `k`, `v` and `ts`.
    private static func query(depth: Int, _ random: inout SplitMix64) -> String {
        func pick(_ choices: String...) -> String { choices[Int(random.next() % UInt64(choices.count))] }
        guard depth > 0 else {
            let table = pick(
                "a",
                "a",
                "a",
                "b",
                "b",
                "plain",
                "cdc",
                "w",
                "w",
                "(SELECT *, TIMESTAMPTZ '2020-01-01' AS ts FROM dim)"
            )
            return "SELECT k, v, ts FROM \(table)"
        }
        let (first, second) = (
            Self.query(depth: depth - 1, &random), Self.query(depth: Int(random.next() % UInt64(depth)), &random)
        )
        let window = pick(
            "tumble((\(first)), ts, '2 s')",
            "hop((\(first)), ts, '2 s', '5 s')",
            "session((\(first)) PARTITION BY k, ts, '1 s')"
        )
        let time = pick("window_time", "window_end", "window_start")
        let call = pick(
            "sum(v)",
            "count(*)",
            "count(DISTINCT v)",
            "max(v) + count(DISTINCT k)",
            "min(v) FILTER (WHERE k > 1)",
            "1"
        )
        let bound = pick("", " AND x.ts = y.ts", " AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1 s'", " AND x.v < y.v")
        let order = pick("ts", "ts DESC", "v + 1", "v, k")
        return pick(
            "SELECT k % 3 AS k, v, ts + INTERVAL '1 s' AS ts FROM (\(first)) WHERE \(pick("v > 1", "k = 2", "false", "10 / v > 1"))",
            "SELECT k, \(call) AS v, \(time) AS ts FROM \(window) GROUP BY \(pick("k", "ROLLUP (k)")), \(time)",
            "SELECT k, v, \(pick("ts", time)) AS ts FROM \(window)",
            "SELECT k, \(call) AS v, \(pick("ts", "max(ts)")) AS ts FROM (\(first)) GROUP BY \(pick("k, ts", "CUBE (k, ts)"))",
            "SELECT x.k, y.v, \(pick("x", "y")).ts FROM (\(first)) x \(pick("", "LEFT", "RIGHT", "FULL")) JOIN (\(second)) y ON x.k = y.k\(bound)",
            "FROM (\(first)) x WHERE \(pick("", "NOT", "v = 1 OR")) \(pick("EXISTS", "v IN")) (SELECT v FROM (\(second)) y WHERE x.k = y.k\(bound))",
            "SELECT k, (SELECT max(v) FROM (\(second)) y WHERE x.k = y.k\(bound)) AS v, ts FROM (\(first)) x",
            "FROM (\(first)) QUALIFY \(pick("row_number", "rank"))() OVER (PARTITION BY \(pick("k", "ts", "k + 1, ts")) ORDER BY \(order)) <= \(pick("0", "1", "3"))",
            "SELECT k, \(pick("sum(v)", "lag(v)", "row_number()")) OVER (PARTITION BY k ORDER BY ts) AS v, ts FROM (\(first))",
            "FROM (\(first)) \(pick("", "ORDER BY \(order)")) LIMIT \(pick("0", "1", "5 OFFSET 2"))",
            "(\(first)) \(pick("UNION ALL", "UNION", "EXCEPT", "INTERSECT")) (\(second))",
            "WITH c AS (\(first)) SELECT x.k, y.v, x.ts FROM c x JOIN c y ON x.k = y.k\(bound)"
        )
    }

    @Test func `a random query gets a valid plan or a located refusal, and always the same`() {
        var (random, planned) = (SplitMix64(seed: 39), 0)
        for round in 0..<250 {
            let text =
                "CREATE VIEW w AS SELECT k, count(*) AS v, window_time AS ts FROM tumble(a, ts, '1 s') GROUP BY ALL; "
                + "SELECT \(["*", "k", "1", "ts, v"][round % 4]) FROM (\(Self.query(depth: 1 + round % 3, &random)))"
            do {
                let query = try StreamScript.plan(text)
                planned += 1
                guard round % 5 == 0, case let again = try StreamScript.plan(text) else { continue }
                if again.text != query.text || again.shapes != query.shapes { Issue.record("\(text) has two plans") }
            } catch {
                let isLocated = error.range != nil || error.message.hasPrefix("a streaming query must read")
                if !["missing-watermark", "unsupported"].contains(error.code) || !isLocated {
                    Issue.record("\(text): \(error)")
                }
            }
        }
        #expect(planned > 125)
    }
}
