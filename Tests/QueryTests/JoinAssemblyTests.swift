import Columns
import CoreTypes
import QueryPlan
import SQLBinder
import SeedKit
import Testing

/// A generator of queries that stack random operators on a cross product.
private struct ProductQueries {
    var random: SplitMix64

    mutating func pick(_ values: [String]) -> String { values[Int(self.random.next() % UInt64(values.count))] }

    mutating func tables() -> String {
        let values = ["NULL", "0", "1", "1", "2", "2"]
        return ["a", "b", "c"].map { name in
            let rows = (0..<3).map { _ in "(\(self.pick(values)), \(self.pick(values)))" }.joined(separator: ", ")
            return "CREATE TABLE \(name) (k INT, v INT); INSERT INTO \(name) VALUES (1, 1), \(rows)"
        }.joined(separator: "; ")
    }

    mutating func query() -> String {
        var text = "SELECT a.k AS x, b.k AS y, a.v AS z FROM a, b"
        for _ in 0...self.random.next() % 3 {
            let (column, table) = (self.pick(["x", "y", "z"]), self.pick(["a", "b", "c"]))
            let (from, matches) = ("FROM (\(text)) s", "FROM \(table) WHERE k = \(column)")
            text = self.pick([
                "SELECT x, y, v AS z \(from) \(self.pick(["LEFT", "LEFT", "FULL", ""])) JOIN \(table) ON k = \(column)",
                "SELECT x, y, v AS z \(from) LEFT JOIN \(table) ON k = x AND v \(self.pick(["=", "<"])) y",
                "SELECT x, y, v AS z \(from) \(self.pick(["LEFT", "FULL", ""])) JOIN \(table) ON k = z OR "
                    + self.pick(["k IS NULL AND z IS NULL", "k IS NULL", "z = k AND v = 1", "v = x", "y IN (k, v)"]),
                "SELECT * \(from) WHERE \(self.pick(["", "NOT", "x = 1 OR"])) EXISTS (SELECT v \(matches) OR v = z)",
                "SELECT x, y, (z IN (SELECT v FROM \(table) WHERE k = 2))::INT AS z \(from)",
                "SELECT 2 - x AS x, coalesce(y, 1) AS y, \(column) * z AS z \(from)",
                "SELECT x, y, 2 / z AS z \(from) WHERE z * y <> 0",
                "SELECT * \(from) WHERE coalesce(z * y, 0) <> 0 AND 2 / z > 0",
                "SELECT * \(from) WHERE \(self.pick(["EXISTS", "NOT EXISTS", "z NOT IN"])) (SELECT v \(matches))",
                "SELECT x, y, (SELECT \(self.pick(["max", "count"]))(v) \(matches)) AS z \(from)",
            ])
        }
        return "SELECT * FROM (\(text)) s JOIN c ON k = y AND v = \(self.pick(["x", "x", "z", "coalesce(z, 1)"]))"
    }
}

@Suite struct JoinAssemblyTests {
    @Test(arguments: Seeds.first(2))
    func `removing a cross product changes no result and causes no error`(seed: UInt64) throws {
        var generator = ProductQueries(random: SplitMix64(seed: seed))
        var changedCount = 0

        for _ in 0..<100 {
            let catalog = try RecordedQuery.catalog(generator.tables())
            let query = RecordedQuery(text: generator.query(), catalog: catalog, expected: [])
            let identifiers = PlanIdentifiers()
            let bound = try query.bound(identifiers).plan
            let rewritten = RewrittenStream([bound], identifiers: identifiers, generation: 6, splitting: [0]) { _ in
                true
            }
            let stream = try #require(rewritten)
            changedCount += stream.hasAvoidableProduct ? 1 : 0

            let results = [bound, stream.roots[0]].map { plan in
                try? ReferenceEvaluator().result(of: plan).reduce(into: [[Scalar]: Int]()) { $0[$1, default: 0] += 1 }
            }
            #expect(results[0] != nil && results[0] == results[1], "\(query.text)")
        }
        #expect(changedCount > 50)
    }
}
