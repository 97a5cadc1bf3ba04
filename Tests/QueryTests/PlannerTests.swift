import QueryPlan
import Testing

@Suite struct PlannerTests {
    private static let tables = """
        CREATE TABLE big (id INT, kind INT, amount INT, note TEXT); CREATE TABLE small (id INT, size INT);
        CREATE TABLE other (id INT, size INT);
        INSERT INTO big VALUES \((1...40).map { "(\($0), \($0 % 4), \($0 % 7), 'x')" }.joined(separator: ", "));
        INSERT INTO small VALUES (1, 1), (2, 2), (3, 3); INSERT INTO other VALUES (1, 1), (2, 2), (3, 3), (4, 4), (5, 5)
        """

    private static func graph(_ text: String, scale: Double = 1) throws -> QueryGraph {
        var options = PlannerOptions(parallelism: 2, memoryBytes: 1 << 30)
        options.estimateScale = scale
        return try RecordedQuery(text: text, catalog: RecordedQuery.catalog(self.tables), expected: []).graph(options)
    }

    /// Each case is a query and a part of one line of its plan.
    @Test(arguments: [
        ("SELECT amount FROM big", "scan big (amount)"),
        ("SELECT 1 FROM big b, small s WHERE b.kind = s.id AND s.id < 3", "scan big (kind) where kind < 3"),
        (
            "SELECT 1 FROM big b, small s WHERE (b.kind = s.id AND size = 1) OR (b.kind = s.id AND amount = 2)",
            "inner join on kind = id"
        ),
        ("SELECT 1 FROM big b LEFT JOIN small s ON b.kind = s.id WHERE size > 1", "inner join"),
        ("SELECT 1 FROM big WHERE kind IN (SELECT id FROM small)", "semi join on kind = id"),
        ("SELECT 1 FROM big b WHERE NOT EXISTS (SELECT 1 FROM small s WHERE s.id = b.kind)", "anti join on id = kind"),
        ("SELECT 1 FROM big WHERE kind NOT IN (SELECT id FROM small)", "mark join"),
        ("SELECT (SELECT max(size) FROM small s WHERE s.id = b.kind) FROM big b", "outer join on kind = id"),
        ("SELECT 1 FROM big b JOIN small s ON b.kind = s.id WHERE 10 / amount > 1", "filter"),
        ("SELECT note FROM big b JOIN small s ON b.kind = s.id WHERE size = 1", "kind among the keys of stage 1"),
        (
            "WITH v AS (SELECT kind, sum(amount) s FROM big GROUP BY 1) SELECT * FROM v WHERE s = (SELECT max(s) FROM v)",
            "read v"
        ),
        ("SELECT id FROM big ORDER BY amount LIMIT 3", "top 3 by amount"),
    ])
    func `a plan has the expected step`(query: String, step: String) throws {
        let text = try Self.graph(query).text()

        #expect(text.contains(step), "\(text)")
    }

    @Test func `a long union of literal rows has one stage`() throws {
        let graph = try Self.graph((0..<500).map { "SELECT \($0)" }.joined(separator: " UNION ALL "))

        #expect(graph.stages.count == 1)
    }

    @Test func `the plan of nested correlated subqueries does not double with each level`() throws {
        let query = (1...12).reversed().reduce("SELECT 1") { inner, level in
            "SELECT max(id) FROM small t\(level) WHERE t\(level).id <= t\(level - 1).id AND t\(level).size <= (\(inner))"
        }

        let graph = try Self.graph("SELECT (\(query)) FROM small t0")

        #expect(graph.stages.count < 300)
    }

    @Test func `tables that are listed without a condition between them are not joined first`() throws {
        let graph = try Self.graph("SELECT 1 FROM small s, other o, big b WHERE b.kind = s.id AND b.amount = o.id")

        let joins = graph.stages.flatMap(\.labels).filter { $0.hasPrefix("inner join") }
        #expect(joins.map { $0.hasPrefix("inner join on") } == [true, true])
    }

    @Test(arguments: [
        ("SELECT kind, sum(amount) FROM big GROUP BY 1 ORDER BY 2 LIMIT 1", true),
        ("SELECT b.id FROM big b JOIN (SELECT id FROM small LIMIT 1) s ON b.kind = s.id", false),
        ("SELECT id, count(*) FROM big WHERE random() < 0.5 GROUP BY 1", false),
    ])
    func `a graph is repeatable unless several subtasks read rows that may change`(
        query: String,
        isRepeatable: Bool
    ) throws {
        let graph = try Self.graph(query, scale: 1e4)

        #expect(graph.isRepeatable == isRepeatable)
    }
}
