internal import Columns

/// The HyperLogLog sketches of `approx_count_distinct`.
///
/// A sketch is a binary value. For up to ``hashLimit`` distinct values, it is a sorted list of their 64-bit hashes.
/// Above that, it consists of ``registerCount`` one-byte registers, which give a standard error of 1.6%.
final class SketchAccumulator: Accumulator {
    private static let indexBits = 12
    private static let registerCount = 1 << indexBits
    private static let hashLimit = 256
    private static let seed: UInt64 = 0x2545_F491_4F6C_DD1D

    /// The sketch for each group.
    ///
    /// A hash list has a power-of-two capacity and is reallocated when it is full.
    private var sketches = GrowingCells<TextView>()
    private var arena = TextArena()

    var byteCount: Int { self.sketches.buffer.byteCount + self.arena.byteCount }

    /// Returns a single-value sketch for each value.
    static func sketches(of values: Column) -> Column {
        let hashes = RowHashes(of: [values], count: values.count, seed: self.seed)
        defer { extendLifetime(hashes) }
        let words = hashes.values
        return .computed(.bytes, count: values.count, nulls: values.nulls) {
            let hash = RowHashes.mix(self.seed, words[$0])
            return TextView(head: 8 | hash << 32, tail: hash >> 32)
        }
    }

    func merge(_ states: [Column], into groups: Selection?, groupCount: Int) {
        self.sketches.resize(groupCount)
        let (sketches, inputs, numbers) = (self.sketches.cells, states[0].texts, groups?.rows)
        var arena = self.arena
        for row in 0..<states[0].count {
            let (group, input) = (Int(numbers?[row] ?? 0), inputs.bytes(at: row))
            if input.count == Self.registerCount {
                let registers = Self.registers(of: group, sketches, &arena)
                for index in 0..<input.count { registers[index] = max(registers[index], input[index]) }
            } else {
                for index in 0..<input.count / 8 { Self.add(input.word(at: 8 &* index), to: group, sketches, &arena) }
            }
        }
        self.arena = arena
    }

    func states(of groups: Range<Int>) -> [Column] {
        [Column(.bytes, count: self.sketches.count, values: self.sketches.buffer, owners: self.arena.blocks)[groups]]
    }

    private static func add(_ hash: UInt64, to group: Int, _ sketches: Cells<TextView>, _ arena: inout TextArena) {
        let (list, count) = (sketches.bytes(at: group), sketches[group].count / 8)
        guard count > 0 else {
            sketches[group] = TextView(head: 8 | hash << 32, tail: hash >> 32)
            return
        }
        guard count < self.hashLimit else {
            if count == self.hashLimit, self.search(hash, in: list).isPresent { return }
            return self.record(hash, in: self.registers(of: group, sketches, &arena))
        }
        let (position, isPresent) = self.search(hash, in: list)
        guard !isPresent else { return }
        var space = unsafe UnsafeMutableRawPointer(mutating: list.base)
        if count.nonzeroBitCount == 1 {
            unsafe space = unsafe UnsafeMutableRawPointer(arena.reserve(2 * list.count).base)
            unsafe space.copyMemory(from: list.base, byteCount: list.count)
            _ = arena.commit(2 * list.count)
        }
        unsafe (space + 8 * position + 8).copyMemory(from: space + 8 * position, byteCount: 8 * (count - position))
        unsafe space.storeBytes(of: hash, toByteOffset: 8 * position, as: UInt64.self)
        sketches[group] = unsafe TextView(padded: Bytes(space, count: list.count + 8))
    }

    private static func search(_ hash: UInt64, in list: Bytes) -> (position: Int, isPresent: Bool) {
        var (lower, upper) = (0, list.count / 8)
        while lower < upper {
            let middle = (lower &+ upper) / 2
            if list.word(at: 8 &* middle) < hash { lower = middle &+ 1 } else { upper = middle }
        }
        return (lower, 8 * lower < list.count && list.word(at: 8 * lower) == hash)
    }

    /// Returns the registers of a group, after converting its list of hashes to registers if necessary.
    private static func registers(of group: Int, _ sketches: Cells<TextView>, _ arena: inout TextArena) -> Cells<UInt8>
    {
        let sketch = sketches.bytes(at: group)
        guard sketch.count != self.registerCount else {
            return unsafe Cells(UnsafeMutableRawPointer(mutating: sketch.base), count: sketch.count)
        }
        let registers = arena.reserve(self.registerCount)
        for index in 0..<registers.count { registers[index] = 0 }
        for index in 0..<sketch.count / 8 { self.record(sketch.word(at: 8 * index), in: registers) }
        sketches[group] = arena.commit(self.registerCount)
        return registers
    }

    private static func record(_ hash: UInt64, in registers: Cells<UInt8>) {
        let (index, rank) = self.place(of: hash)
        registers[index] = max(registers[index], UInt8(rank))
    }

    @inline(__always) private static func place(of hash: UInt64) -> (register: Int, rank: Int) {
        (Int(hash >> (64 - self.indexBits)), min((hash << self.indexBits).leadingZeroBitCount, 64 - self.indexBits) + 1)
    }

    /// Estimates the number of distinct values with Ertl's estimator, which needs no bias correction table.
    static func estimate(_ sketch: Bytes) -> Int64 {
        guard sketch.count == self.registerCount else { return Int64(sketch.count / 8) }
        let size = Double(self.registerCount)
        var (harmonicSum, emptyShare) = (0.0, 0.0)
        for index in 0..<sketch.count {
            if sketch[index] == 0 {
                emptyShare += 1 / size
            } else {
                harmonicSum += 1 / Double(UInt64(1) &<< sketch[index])
            }
        }
        return self.estimate(harmonicSum: harmonicSum, emptyShare: emptyShare)
    }

    private static func estimate(harmonicSum: Double, emptyShare: Double) -> Int64 {
        let size = Double(self.registerCount)
        guard emptyShare < 1 else { return 0 }
        var (correction, power, weight) = (emptyShare, emptyShare * emptyShare, 1.0)
        while power > 0 {
            correction += power * weight
            (power, weight) = (power * power, 2 * weight)
        }
        let twiceLogarithmOfTwo = 1.386_294_361_119_890_6
        return Int64(exactly: (size * size / twiceLogarithmOfTwo / (harmonicSum + size * correction)).rounded()) ?? .max
    }
}

extension SketchAccumulator {
    /// A sketch from which hashes can also be removed, and which gives the same estimates.
    struct Removable {
        /// The number of hashes for each register and rank, and a bit for each rank that occurs in a register.
        private var counts: [Int: Int] = [:]
        private var ranks = [UInt64](repeating: 0, count: SketchAccumulator.registerCount)
        private var hashCount = 0
        private var usedCount = 0

        /// The harmonic sum in units of 2⁻⁵³, so that removals leave no rounding errors.
        private var sum: UInt128 = 0

        /// Adds a hash that is absent if `amount` is 1, and removes one that is present if it is -1.
        mutating func add(_ amount: Int, of hash: UInt64) {
            let (register, rank) = SketchAccumulator.place(of: hash)
            let (count, old, bit) = (
                self.counts[register << 6 | rank, default: 0] + amount, self.ranks[register], UInt64(1) << (53 - rank)
            )
            let new = count == 0 ? old & ~bit : old | bit
            (self.counts[register << 6 | rank], self.ranks[register]) = (count, new)
            self.hashCount += amount
            if old == 0 || new == 0 { self.usedCount += amount }
            // The lowest bit belongs to the highest rank, and is that register's term of the sum.
            self.sum += UInt128(new & (0 &- new))
            self.sum -= UInt128(old & (0 &- old))
        }

        var estimate: Int64 {
            guard self.hashCount > SketchAccumulator.hashLimit else { return Int64(self.hashCount) }
            let emptyShare = 1 - Double(self.usedCount) / Double(SketchAccumulator.registerCount)
            return SketchAccumulator.estimate(harmonicSum: Double(self.sum) * 0x1p-53, emptyShare: emptyShare)
        }
    }
}
