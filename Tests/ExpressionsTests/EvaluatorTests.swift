import Columns
import CoreTypes
import Testing

@testable import Expressions

@Suite struct EvaluatorTests {
    private static let money = SQLType.decimal(precision: 15, scale: 2)

    private func batch(_ columns: [Int64?]...) -> ColumnBatch {
        ColumnBatch(columns.map { Column(.int64, $0.map { $0.map(Scalar.int64) ?? .null }) }, count: columns[0].count)
    }

    private func rows(_ selection: Selection) -> [Int] { (0..<selection.count).map { Int(selection.rows[$0]) } }

    @Test func `typing converts literals and leaves columns as they are stored`() throws {
        let types = [Self.money, .date, .integer, .text]
        let cases = [
            ("a < 24", "a < 24.00"),
            ("a >= 0.06 - 0.01", "a >= 0.05"),
            ("a < 0.055", "CAST(a AS DECIMAL(16,3)) < 0.055"),
            ("b <= DATE '1998-12-01' - INTERVAL '90' DAY", "b <= DATE '1998-09-02'"),
            ("b < TIMESTAMP '1998-12-01 10:00'", "CAST(b AS TIMESTAMP) < TIMESTAMP '1998-12-01 10:00:00'"),
            ("'1998-12-01' = b", "DATE '1998-12-01' = b"),
            ("c IN (1.0, '2', c + 1)", "c IN (1, 2) OR c = c + 1"),
            ("NOT (c < 1) AND true AND (d LIKE 'it''s' OR false)", "c >= 1 AND d LIKE 'it''s'"),
            (
                "CASE WHEN false THEN 1 WHEN c > 0 THEN 1 / 0 WHEN true THEN 2 END",
                "CASE WHEN c > 0 THEN 1 / 0 ELSE 2 END"
            ),
            ("coalesce(NULL, c, 1, c + 1)", "coalesce(c, 1)"),
            ("c + NULL", "NULL"),
            ("random() < 1 + 1", "random() < 2.0"),
        ]

        for (text, expected) in cases {
            let actual = try ExpressionCases.bind(text, types).folded().text { ["a", "b", "c", "d"][$0] }
            #expect(actual == expected)
        }
    }

    @Test func `only expressions that some row can break are marked as able to fail`() throws {
        let cases = [
            ("a * (1 - a)", false), ("b + 1", true), ("b / 2", false), ("b / -1", true), ("a / a", true),
            ("c LIKE 'x%'", false), ("c LIKE c", true), ("substring(c, 1, 2)", false), ("c::integer", true),
            ("TRY_CAST(c AS integer)", false), ("b::bigint", false), ("a::integer", true),
        ]

        for (text, expected) in cases {
            let canFail = try ExpressionCases.bind(text, [Self.money, .integer, .text]).folded().canFail
            #expect(canFail == expected, "\(text)")
        }
    }

    @Test func `an error inside a branch has the values, the range and the row of the batch`() throws {
        let text = "CASE WHEN a > 1 THEN CASE WHEN a > 2 THEN a / b END END"
        let evaluator = try Evaluator([ExpressionCases.bind(text, [.integer, .integer])])

        let error = #expect(throws: QueryError.self) {
            try evaluator.evaluate(self.batch([1, 2, 3, 4], [0, 0, 1, 0]))
        }

        #expect(error?.message == "division by zero in 4 / 0")
        #expect(error?.row == 3)
        #expect(error?.range == 50..<55)
    }

    @Test func `a subexpression that two branches share is evaluated only on the rows of each`() throws {
        let texts = ["CASE WHEN b > 0 THEN a / b ELSE 0 END", "CASE WHEN b < 0 THEN a / b END", "b = 0 OR a / b > 0"]
        let evaluator = try Evaluator(texts.map { try ExpressionCases.bind($0, [.integer, .integer]) })

        let results = try evaluator.evaluate(self.batch([6, 6, 6], [2, 0, -3])).map(\.scalars)

        let expected: [[Scalar]] = [
            [.int64(3), .int64(0), .int64(0)], [.null, .null, .int64(-2)],
            [.boolean(true), .boolean(true), .boolean(false)],
        ]
        #expect(results == expected)
    }

    @Test func `a wide decimal stays in 64 bits until a batch overflows`() throws {
        let evaluator = try Evaluator([ExpressionCases.bind("a * a", [Self.money])])

        let small = try evaluator.evaluateNarrow(self.batch([300]))[0]
        let large = try evaluator.evaluateNarrow(self.batch([300, 1 << 40]))[0]

        let expected: [Scalar] = [.int64(90_000), .int128(90_000), .int128(1 << 80)]
        #expect(small.scalars + large.scalars == expected)
    }

    @Test func `lists of 100,000 items work`() throws {
        let column = Expression.column(0, .integer)
        let items = (0..<100_000).map { Expression.literal(.int64(Int64($0) * 2), .integer) }
        let tests = items.map { Expression(.compare(.equal), [column, $0], type: .boolean) }
        let lists = [try Expression.makeInList(column, items), .any(tests), .all(tests.suffix(10_000).map(\.negated))]

        let results = try lists.map { self.rows(try RowFilter([$0]).select(self.batch([1, 199_998, nil]))) }

        #expect(results == [[1], [1], [0]])
    }

    @Test func `messages name the nearest function and the accepted signatures`() {
        let unknown = #expect(throws: QueryError.self) { try ExpressionCases.bind("lenght('a')") }
        let wrong = #expect(throws: QueryError.self) { try ExpressionCases.bind("left(1, 2)") }

        #expect(unknown?.help == "did you mean length?")
        #expect(wrong?.help == "the accepted form is left(TEXT, BIGINT)")
    }

    /// Returns a random condition on the columns `a` and `b`, which divides only where that is safe.
    private func condition(depth: Int, _ random: inout SplitMix64) -> String {
        let number = Int(random.next() % 7) - 3
        guard depth > 0 else {
            let tests = [
                "a < \(number)", "a >= b", "b IN (\(number), 1, NULL)", "a IS NULL", "(b <> 0 AND a / b = \(number))",
                "(a = 0 OR b % a = 0)", "abs(a) = \(number)", "a::text LIKE '-%'", "coalesce(a, b, 2) > \(number)",
            ]
            return tests[Int(random.next() % UInt64(tests.count))]
        }
        let parts = (0..<3).map { _ in self.condition(depth: depth - 1, &random) }
        return switch random.next() % 4 {
        case 0: "(\(parts.joined(separator: " AND ")))"
        case 1: "(\(parts.joined(separator: " OR ")))"
        case 2: "(NOT \(parts[0]))"
        default: "CASE WHEN \(parts[0]) THEN \(parts[1]) ELSE \(parts[2]) END"
        }
    }

    @Test func `batches, filters and folding agree on random conditions`() throws {
        let values: [Int64?] = [nil, -2, 0, 1, 2, 3]
        let batch = self.batch(values.flatMap { value in values.map { _ in value } }, values.flatMap { _ in values })
        for seed in UInt64(0)..<60 {
            var random = SplitMix64(seed: seed)
            let text = self.condition(depth: 2, &random) + " AND " + self.condition(depth: 1, &random)
            let condition = try ExpressionCases.bind(text, [.integer, .integer])

            let results = try Evaluator([condition]).evaluate(batch)[0].scalars
            let selected = self.rows(try RowFilter([condition]).select(batch))

            let expected = (0..<batch.count).map { row in
                condition.replacingColumns { .literal(batch.columns[$0][row], $1) }.folded().literalValue ?? .int64(0)
            }
            let expectedRows = expected.indices.filter { expected[$0] == .boolean(true) }
            #expect(results == expected, "seed \(seed): \(text)")
            #expect(selected == expectedRows, "seed \(seed): \(text)")
        }
    }

    private func isLike(_ text: ArraySlice<Character>, _ pattern: ArraySlice<Character>) -> Bool {
        guard let first = pattern.first else { return text.isEmpty }
        guard first != "%" else {
            return (0...text.count).contains { self.isLike(text.dropFirst($0), pattern.dropFirst()) }
        }
        return !text.isEmpty && (first == "_" || first == text.first)
            && self.isLike(text.dropFirst(), pattern.dropFirst())
    }

    @Test func `LIKE agrees with its definition on random patterns`() throws {
        var random = SplitMix64(seed: 3)
        func word(_ letters: [Character], limit: UInt64) -> [Character] {
            (0..<random.next() % limit).map { _ in letters[Int(random.next() % UInt64(letters.count))] }
        }
        let texts = (0..<40).map { word(["a", "a", "b", "é"], limit: $0 < 30 ? 6 : 24) }
        let batch = ColumnBatch([Column(.bytes, texts.map { .text(String($0)) })], count: texts.count)
        for _ in 0..<300 {
            let pattern = word(["a", "a", "b", "é", "%", "%", "_"], limit: 7)
            let like = try Expression.makeCall("like", [.column(0, .text), .literal(.text(String(pattern)), .text)])

            let selected = self.rows(try RowFilter([like]).select(batch))

            let expected = texts.indices.filter { self.isLike(texts[$0][...], pattern[...]) }
            #expect(selected == expected, "seed 3: \(String(pattern))")
        }
    }

    @Test func `patterns that invite backtracking finish`() {
        ExpressionCases.check(
            """
            repeat('a', 20000) LIKE repeat('%a', 200) || '%b%' => false
            repeat('a', 20000) LIKE repeat('%_a', 200) || '%b' => false
            repeat('a', 20000) LIKE '%' || repeat('a', 5000) || 'ba%' => false
            (repeat('a', 60) || '!') ~ '^(a+)+$' => !invalid-value
            """
        )
    }
}
