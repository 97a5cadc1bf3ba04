internal import Columns
internal import Expressions
internal import QueryEngine

/// A sum of doubles that supports retractions.
///
/// The running sum is exact, and only the result is rounded.
///
/// The stored columns are the counts of all values, of NaNs and of positive and negative infinities, the exact sum of
/// the finite values, and the result.
final class DoubleSumSlot: GroupSlot {
    private static var counterCount: Int { 4 }

    private let state: AggregateState
    private let column: Int
    private var counters: [SIMD4<Int64>] = []
    private var sums: [FixedPointSum] = []

    init(_ state: AggregateState, column: Int) {
        self.state = state
        self.column = column
    }

    var types: [SQLType] { [.bigint, .bigint, .bigint, .bigint, .bytea, .double] }
    var stateCount: Int { 1 }
    var byteCount: Int { (32 + MemoryLayout<FixedPointSum>.stride) * self.sums.count }

    func add(_ input: GroupInput) {
        let (column, weights, groups) = (input.states[self.column], input.weights?.int64s, input.groups.rows)
        let (values, nulls) = (column.doubles, column.nullFlags)
        self.counters.update(count: input.groupCount, filling: .zero) { counters in
            self.sums.update(count: input.groupCount, filling: FixedPointSum()) { sums in
                for row in 0..<input.count where nulls?[row] != 1 {
                    let (group, value, weight) = (Int(groups[row]), values[row], weights?[row] ?? 1)
                    counters[group][0] &+= weight
                    if value.isFinite {
                        sums[group].add(value, times: weight)
                    } else {
                        counters[group][value.isNaN ? 1 : value > 0 ? 2 : 3] &+= weight
                    }
                }
            }
        }
    }

    func apply(_ chunk: GroupChunk, to old: [Column]) throws(QueryError) -> [Column] {
        var columns = self.types.map { Column($0.storage, count: chunk.groups.count) }
        var arena = TextArena()
        let nulls = Buffer(byteCount: chunk.groups.count)
        for (index, group) in chunk.groups.enumerated() {
            var (counters, sum) = (self.counters[group], self.sums[group])
            for field in 0..<Self.counterCount { counters[field] = max(counters[field] &+ old[field].int64s[index], 0) }
            try sum.add(encoded: old[4].texts.bytes(at: index))
            if counters[0] == 0 { (counters, sum) = (.zero, FixedPointSum()) }
            for field in 0..<Self.counterCount { columns[field].int64s[index] = counters[field] }
            columns[4].texts[index] = sum.encoded(in: &arena)
            let special: Double =
                (counters[1] > 0 ? .nan : 0) + (counters[2] > 0 ? .infinity : 0) - (counters[3] > 0 ? .infinity : 0)
            let result = special == 0 ? sum.rounded : special
            guard result.isFinite || special != 0 else {
                throw .aggregateOverflow("sum", .double, self.state.arguments)
            }
            columns[5].doubles[index] = result
            nulls.cells(UInt8.self)[index] = counters[0] == 0 ? 1 : 0
        }
        columns[4].owners = arena.blocks
        columns[5].setNulls(nulls)
        return columns
    }

    func states(from stored: [Column]) -> [Column] { [stored[5].droppingUnusedNulls] }

    func reset() {
        self.counters.removeAll(keepingCapacity: true)
        self.sums.removeAll(keepingCapacity: true)
    }
}

/// An exact sum of finite doubles, stored as a two's complement fixed-point number in units of the smallest positive
/// double.
struct FixedPointSum {
    /// The number of words: 2,098 bits for the range of doubles, 63 for a weight, and more than 63 for carries from
    /// additions.
    private static var wordCount: Int { 35 }

    private var words = InlineArray<35, UInt64>(repeating: 0)

    private var isNegative: Bool { self.words[Self.wordCount - 1] >> 63 == 1 }

    mutating func add(_ value: Double, times weight: Int64) {
        let exponent = Int(value.exponentBitPattern)
        let significand = value.significandBitPattern | (exponent == 0 ? 0 : 1 << 52)
        let position = max(exponent &- 1, 0)
        let (product, shift) = (significand.multipliedFullWidth(by: weight.magnitude), UInt64(position & 63))
        let (low, high) = (product.low, product.high)
        let parts: InlineArray<3, UInt64> = [low << shift, high << shift | low >> (64 - shift), high >> (64 - shift)]
        let subtracts = (value < 0) != (weight < 0)
        var (index, carry) = (position >> 6, false)
        for part in 0..<3 {
            carry = self.combine(parts[part], carry, at: index, subtracts: subtracts)
            index &+= 1
        }
        while carry, index < Self.wordCount {
            carry = self.combine(0, true, at: index, subtracts: subtracts)
            index &+= 1
        }
    }

    /// Adds or subtracts a word and a carry, and returns the next carry.
    @inline(__always) private mutating func combine(
        _ word: UInt64,
        _ carry: Bool,
        at index: Int,
        subtracts: Bool
    ) -> Bool {
        let (own, operand) = (UInt128(self.words[index]), UInt128(word) &+ (carry ? 1 : 0))
        let result = subtracts ? own &- operand : own &+ operand
        self.words[index] = UInt64(truncatingIfNeeded: result)
        return result >> 64 != 0
    }

    /// Adds a sum that was encoded by ``encoded(in:)``.
    mutating func add(encoded bytes: Bytes) throws(QueryError) {
        guard bytes.count > 0 else { return }
        let (first, count) = (Int(bytes[0] & 0x7F), bytes.count / 8)
        guard bytes.count % 8 == 1, first + count <= Self.wordCount else { throw .damagedState }
        var carry = false
        for index in first..<Self.wordCount {
            let word = index < first + count ? bytes.word(at: 1 + 8 * (index - first)) : bytes[0] < 0x80 ? 0 : .max
            carry = self.combine(word, carry, at: index, subtracts: false)
        }
    }

    /// Encodes the sum as its sign, the index of its lowest non-zero word, and its significant words.
    func encoded(in arena: inout TextArena) -> TextView {
        guard let first = (0..<Self.wordCount).first(where: { self.words[$0] != 0 }) else { return TextView() }
        var end = Self.wordCount
        while end > first, self.words[end - 1] == (self.isNegative ? .max : 0) { end -= 1 }
        let count = 1 + 8 * (end - first)
        let bytes = arena.reserve(count)
        bytes[0] = UInt8(first) | (self.isNegative ? 0x80 : 0)
        for index in 0..<count - 1 {
            bytes[index + 1] = UInt8(truncatingIfNeeded: self.words[first + index / 8] >> (8 * (index % 8)))
        }
        return arena.commit(count)
    }

    /// The sum rounded to the nearest double, or infinity if it is out of range.
    var rounded: Double {
        var magnitude = self
        if self.isNegative {
            magnitude = FixedPointSum()
            var carry = false
            for index in 0..<Self.wordCount {
                carry = magnitude.combine(self.words[index], carry, at: index, subtracts: true)
            }
        }
        guard let top = (0..<Self.wordCount).last(where: { magnitude.words[$0] != 0 }) else { return 0 }
        let shift = top == 0 ? 0 : magnitude.words[top].leadingZeroBitCount
        var leading = magnitude.words[top] << shift
        if top > 0 {
            leading |= magnitude.words[top - 1] >> (64 - shift)
            // The lowest bit is a sticky bit for all discarded bits, so that the conversion does not mistake the sum
            // for a tie.
            let hasRest = magnitude.words[top - 1] << shift != 0 || (0..<top - 1).contains { magnitude.words[$0] != 0 }
            leading |= hasRest ? 1 : 0
        }
        let sign: FloatingPointSign = self.isNegative ? .minus : .plus
        return Double(sign: sign, exponent: 64 * top - shift - 1_074, significand: Double(leading))
    }
}
