import Columns
import CoreTypes
import Testing

@testable import Expressions

/// Applies every operation to the extreme values of its types, which must never trap.
@Suite struct ExtremeValueTests {
    private static let types: [SQLType] = [
        .null, .boolean, .integer, .bigint, .double, .decimal(precision: 3, scale: 3),
        .decimal(precision: 18, scale: 2),
        .decimal(precision: 38, scale: 0), .decimal(precision: 38, scale: 37), .text, .bytea, .json, .date, .time,
        .timestamp, .timestamptz, .interval,
    ]

    private static let texts = [
        "", " ", "a", "é日😀 and more than 12 bytes", "%", "\\", "year", "week", "us", "hex", "base64", "g", "$[-1].a",
        "1e40",
        "%Y%j%B%a%I%f%y", "YYYY Month IW CC", "2020-01-01", "(a|)*", "1 day",
    ]

    private static func values(_ type: SQLType) -> [Scalar] {
        switch type {
        case .null: return [.null]
        case .boolean: return [.boolean(false), .boolean(true)]
        case .double:
            let values: [Double] = [0, -1, 0.5, .leastNonzeroMagnitude, 1e18, 1.7e308, -1.7e308, .infinity, .nan]
            return values.map(Scalar.double)
        case .text, .bytea: return self.texts.map(Scalar.text) + [.bytes([0x80, 0xFF, 0xE2])]
        case .json: return ["null", "[]", "[1,{\"a\":2}]", "{\"a\":\"\\ud800\"}", "1e999", "\"\""].map(Scalar.text)
        case .time: return [.int64(0), .int64(Interval.dayMicroseconds)]
        case .interval:
            let parts: [(Int64, Int64, Int64)] = [
                (0, 0, 0), (1, 0, 0), (0, 0, 1), (0, 0, .max), (0, 0, .min), (3_000_000, 0, 0),
                (-70_000_000, 2_100_000_000, 0), (0, -106_000_000, .max),
            ]
            return parts.compactMap { Interval(months: $0, days: $1, microseconds: $2) }.map { .int128($0.packed) }
        default:
            let values = [0, 1, -1, 5, type.storedRange.lowerBound, type.storedRange.upperBound]
            return values.map { type.storage == .int64 ? .int64(Int64($0)) : .int128($0) }
        }
    }

    /// Evaluates an expression on single rows, and checks its result against its type and its properties.
    private func check(_ expression: Expression, _ types: [SQLType], rowLimit: Int = 80) throws {
        let evaluator = try Evaluator([expression])
        let choices = types.map { Self.values($0) + [.null] }
        let combinations = choices.reduce(1) { $0 * $1.count }
        var random = SplitMix64(seed: 4)
        for attempt in 0..<min(combinations, rowLimit) {
            var rest = combinations <= rowLimit ? attempt : Int(random.next() % UInt64(combinations))
            let row = choices.map { values in
                defer { rest /= values.count }
                return values[rest % values.count]
            }
            let batch = ColumnBatch(zip(types, row).map { Column($0.storage, [$1]) }, count: 1)
            let result = try? evaluator.evaluate(batch)[0]
            guard let problem = self.problem(result, expression, hasNull: row.contains(.null)) else { continue }
            Issue.record("\(expression.text { "\(types[$0]) \(row[$0])" }) \(problem)")
            return
        }
    }

    private func problem(_ result: Column?, _ expression: Expression, hasNull: Bool) -> String? {
        guard let result else { return expression.canFail ? nil : "failed although it cannot" }
        guard result.storage == expression.type.storage else { return "has the wrong storage" }
        guard !result.isNull(0) else {
            return result.values.bytes[0..<result.storage.width].array.contains { $0 != 0 }
                ? "is a NULL with a value" : nil
        }
        guard !hasNull || !expression.isStrict else { return "is not NULL" }
        guard expression.type.isExactNumber else { return nil }
        guard case .int128(let value) = result.widened[0] else { return "is not a number" }
        return expression.type.storedRange.contains(value) ? nil : "is out of range"
    }

    @Test func `every function accepts extreme values`() throws {
        for function in ScalarFunctions.functions.values.joined() {
            let isGeneral = function.parameters.contains(.decimal) || function.parameters.contains(.any)
            for general in Self.types.filter({ isGeneral ? $0.isDecimal : $0 == .text }) {
                let types = function.parameters.map { parameter -> SQLType in
                    if case .type(let type) = parameter { type } else { parameter == .timestamp ? .timestamp : general }
                }
                let columns = types.enumerated().map { Expression.column($0, $1) }
                try self.check(try ScalarFunctions.resolve(function.name, columns, at: nil), types, rowLimit: 150)
            }
        }
    }

    @Test func `every cast and operator accepts extreme values`() throws {
        for left in Self.types {
            for right in Self.types {
                let (first, second) = (Expression.column(0, left), Expression.column(1, right))
                for isLenient in [false, true] {
                    if let cast = try? Expression.makeCast(first, to: right, isLenient: isLenient) {
                        try self.check(cast, [left])
                    }
                }
                let operations: [Expression.Arithmetic] = [.add, .subtract, .multiply, .divide, .remainder]
                var expressions = operations.map { try? Expression.makeArithmetic($0, first, second) }
                expressions.append(try? Expression.makeComparison(.less, first, second))
                for case let expression? in expressions { try self.check(expression, [left, right]) }
            }
        }
    }
}
