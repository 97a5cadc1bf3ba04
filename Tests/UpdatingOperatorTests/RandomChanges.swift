import Columns
import CoreTypes
import Counters
import StreamOperators
import StreamQuery

extension SQLType {
    static let wide = SQLType.decimal(precision: 38, scale: 2)

    static let samples: [SQLType] = [
        .boolean, .integer, .bigint, .double, .decimal(precision: 9, scale: 2), .wide, .text, .bytea, .date, .timestamp,
        .interval, .null,
    ]

    /// Values that are hard to encode or to compare, whose sums are exact and in range.
    var samples: [Scalar] {
        func interval(_ months: Int64, _ days: Int64, _ rest: Int64) -> Scalar {
            .int128(Interval(months: months, days: days, microseconds: rest)?.packed ?? 0)
        }
        switch self.storage {
        case .byte: return self == .null ? [.null] : [.boolean(true), .null, .boolean(false)]
        case .int64:
            let large: [Int64] = self == .bigint ? [.max, .min, 1 << 56] : [65_536]
            return [.int64(1), .null] + ([0, -1, 255, 256, -256, -257] + large).map { .int64($0) }
        case .double:
            let numbers: [Double] = [0, -0.0, 1.5, -2.25, 1_024, 7, 0.125, .infinity, -.infinity, .nan]
            return numbers.map { .double($0) } + [.null]
        case .int128 where self == .interval:
            return [
                interval(1, 0, 0), interval(0, 30, 0), .null, interval(0, 0, 0), interval(-1, 2, 5), interval(0, 0, 7),
            ]
        case .int128:
            let numbers: [Int128] = [0, -1, 1 << 64, -(1 << 64), 1 << 63, 1 << 100, -(1 << 101)]
            return [.null] + numbers.map { .int128($0) }
        case .bytes:
            let texts = [
                "a", "", "a\0", "a\u{1}b", "ab", "twelve bytes", "more than twelve bytes", "more than twelve\0é",
            ]
            return texts.map(Scalar.text) + [.null] + (self == .bytea ? [.bytes([255, 254, 0, 2])] : [])
        }
    }

    /// Returns a negative number, zero or a positive number as SQL orders two values, with NULL last.
    func compare(_ left: Scalar, _ right: Scalar) -> Int {
        func order<Value: Comparable>(_ left: Value, _ right: Value) -> Int { left < right ? -1 : left > right ? 1 : 0 }
        switch (left, right) {
        case (.boolean(let left), .boolean(let right)): return order(left ? 1 : 0, right ? 1 : 0)
        case (.int64(let left), .int64(let right)): return order(left, right)
        case (.int128(let left), .int128(let right)):
            return self == .interval ? order(left >> 64, right >> 64) : order(left, right)
        case (.double(let left), .double(let right)):
            return left.isNaN || right.isNaN ? order(left.isNaN ? 1 : 0, right.isNaN ? 1 : 0) : order(left, right)
        case (.bytes(let left), .bytes(let right)):
            return left == right ? 0 : left.lexicographicallyPrecedes(right) ? -1 : 1
        default: return order(left == .null ? 1 : 0, right == .null ? 1 : 0)
        }
    }

    /// Returns the same value for all values that SQL regards as equal.
    func canonical(_ value: Scalar) -> Scalar {
        switch value {
        case .double(let number): .text(number.isNaN ? "nan" : "\(number + 0)")
        case .int128(let packed) where self == .interval: .int128(packed >> 64)
        default: value
        }
    }
}

extension [SQLType] {
    func canonical(_ row: Row) -> Row { zip(self, row).map { $0.canonical($1) } }
}

/// A seeded run of a stage, whose summed output is compared with a model after each flush.
struct RandomChanges {
    var random: SplitMix64
    let seed: UInt64

    init(seed: UInt64) {
        self.random = SplitMix64(seed: seed)
        self.seed = seed
    }

    mutating func number(_ count: Int) -> Int { Int(self.random.next() % UInt64(count)) }
    mutating func pick<Element>(_ elements: [Element]) -> Element { elements[self.number(elements.count)] }
    mutating func types(_ count: Int) -> [SQLType] { (0..<count).map { _ in self.pick(SQLType.samples) } }

    /// Returns a row in which the first samples of each type are the most frequent.
    mutating func row(_ types: [SQLType]) -> Row {
        types.map(\.samples).map { $0[self.number(1 + self.number($0.count))] }
    }

    mutating func harness(_ stage: StreamQuery.Stage) throws -> Harness {
        try Harness(stage, parallelism: 1 + self.number(3), memoryBytes: self.pick([64, 16 << 10, 1 << 24]))
    }

    /// Returns valid changes of a table, and applies them to it.
    mutating func changes(_ count: Int, of live: inout [Row], _ types: [SQLType], retractionPercent: Int) -> [Change] {
        (0..<count).map { _ in
            if !live.isEmpty, self.number(100) < retractionPercent {
                return (live.remove(at: self.number(live.count)), -1)
            }
            let row = !live.isEmpty && self.number(5) == 0 ? self.pick(live) : self.row(types)
            let weight = retractionPercent > 0 && self.number(6) == 0 ? 3 : 1
            live += repeatElement(row, count: weight)
            return (row, Int64(weight))
        }
    }

    /// Runs a stage, and compares rows in the form that `comparable` gives them.
    mutating func run(
        _ stage: StreamQuery.Stage,
        batchLimit: Int = 25,
        isSelfJoin: Bool = false,
        comparable: (Row) -> Row = { $0 },
        model: ([[Row]]) throws -> [Row]
    ) throws {
        let harness = try self.harness(stage)
        var (live, actual) = (stage.inputTypes.map { _ in [Row]() }, Bag())
        for epoch in 0..<6 {
            let percent = self.pick([15, 40, 85])
            for _ in 0..<self.number(5) {
                let input = isSelfJoin ? 0 : self.number(live.count)
                let (count, retractions) = (self.pick([1, 3, batchLimit]), stage.edges[input].updates ? percent : 0)
                let changes = self.changes(
                    count,
                    of: &live[input],
                    stage.inputTypes[input],
                    retractionPercent: retractions
                )
                for input in isSelfJoin ? self.pick([[0, 1], [1, 0]]) : [input] {
                    try harness.send(changes, input: input)
                }
                if isSelfJoin { live[1] = live[0] }
            }
            for (row, weight) in try harness.flush() { actual.add(comparable(row), weight) }
            var difference = actual
            for row in try model(live) { difference.add(comparable(row), -1) }
            guard difference == Bag(), harness.sum(\.counts[.unknownRetractions]) == 0 else {
                throw Failure("seed \(self.seed), epoch \(epoch), \(stage.inputTypes): the surplus is\n\(difference)")
            }
            try harness.checkpoint(restoringAt: self.pick([nil, nil, 1, 2, 3]))
        }
        guard stage.edges.allSatisfy(\.updates) else { return }
        for input in live.indices { try harness.send(live[input].map { ($0, -1) }, input: input) }
        try harness.flush()
        guard try harness.sum(\.keyCount) == model(live.map { _ in [] }).count else {
            throw Failure("seed \(self.seed): state remains after all rows were retracted")
        }
    }
}
