import CoreTypes
import EngineTestKit
import FluentSyntax
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Tests reducing a key with so many values that derived lists exceed the memory limit of a record.
@Suite struct LongListTests {
    private static let count = 60_000
    private static let map = #"(lambda (line) (emit "all" (parse-int line)))"#

    /// Limits under which the values take twice the allowed memory, at 16 bytes of text plus 16 bytes for each value.
    private static let limits = MachineLimits(memoryBytes: 1 << 20)

    private static func written(_ reduction: String, limits: MachineLimits = Self.limits) throws -> [String] {
        let program = try JobProgram.make(map: Self.map, reduce: "(lambda (key values) (emit key \(reduction)))")
        let run = StageRun(try CompiledJob(program.graph(), limits: limits))
        _ = try run.run(over: InMemorySource([(0..<Self.count).map { "\($0 * 7_919 % Self.count)\n" }.joined()]))
        return run.sink.lines
    }

    @Test(arguments: [
        (#"(count-distinct (map (fn (v) (str "page " (quot v 2))) values))"#, "30000"),
        ("(quantile 0.99 (map (fn (v) (* 2 v)) values))", "118798"),
        ("(median (filter (fn (v) (< v 50000)) values))", "24999"),
        (
            "(let ((halves (map (fn (v) (/ v 2)) values))) [(min halves) (median halves) (max halves)])",
            "[0,14999.5,29999.5]"
        ),
        (
            "(let ((a (map inc values)) (b (map dec values))) [(sum a) (sum b) (first a) (count (take 3 b))])",
            "[1800030000,1799910000,1,3]"
        ),
        ("(median values)", "29999"),
    ])
    func `lists that do not fit in memory are still aggregated`(_ row: (String, String)) throws {
        #expect(try Self.written(row.0) == ["all\t\(row.1)"])
    }

    @Test func `a list that must be materialised fails at the memory limit`() throws {
        let error = #expect(throws: EngineError.self) {
            try Self.written("(last (sort (map (fn (v) (str \"page \" v)) values)))")
        }

        guard case .evaluation(let found, _) = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        #expect(found.code == .memoryLimit(bytes: 1 << 20))
    }

    // MARK: Ranks

    @Test(arguments: Seeds.first(30))
    func `the number found for a rank matches a stable sort`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let range = [3, 1_000, 1 << 40][random.next(in: 0..<3)]
        let special = [
            Value(0.0), Value(-0.0), Value(Int64.max), Value(Int64.min), Value(0x1p63), Value(-Double.infinity),
            Value(Double.nan),
        ]
        let numbers = (0..<random.next(in: 0..<400)).map { _ -> Value in
            let integer = Int64(random.next(in: 0..<range)) - Int64(range / 2)
            switch random.next(in: 0..<8) {
            case 0: return special[random.next(in: 0..<special.count)]
            case 1: return Value(Int64.max - abs(integer))
            case 2, 3: return Value(Double(integer) / 4)
            default: return Value(integer)
            }
        }
        let share = Double(random.next(in: 0..<101)) / 100
        var search = RankSearch(keptLimit: random.next(in: 1..<500))

        while !search.isDone {
            for number in numbers { search.add(number) }
            search.endPass(share: share)
        }

        let sorted = numbers.enumerated().sorted { left, right in
            let order = Value.compareNumbers(left.element, right.element)
            return order == 0 ? left.offset < right.offset : order < 0
        }
        let rank = max(1, Int((share * Double(numbers.count)).rounded(.up)))
        let expected = sorted.isEmpty ? Value.nil : sorted[rank - 1].element
        let reply = search.result
        #expect(reply.bits == expected.bits && reply.meta == expected.meta, "replay with seed \(seed)")
    }
}
