package import Columns
package import Expressions

/// The evaluator of sort keys in the form of ``KeyEncoding``.
struct EncodedKeys {
    private let keys: [SortKey]
    private let evaluator: Evaluator

    init(_ keys: [SortKey]) throws(QueryError) {
        (self.keys, self.evaluator) = (keys, try Evaluator(keys.map(\.expression)))
    }

    func encode(_ batch: ColumnBatch) throws(QueryError) -> Column {
        let columns = zip(try self.evaluator.evaluate(batch), self.keys).map { $0.asKey(of: $1.expression.type) }
        return KeyEncoding.encode(columns, self.keys.map(\.keyOrder), count: batch.count)
    }
}

/// A sample of encoded keys, each of which stands for the same number of rows.
package struct KeySample: Hashable, Sendable {
    package var keys: [[UInt8]] = []
    package var weight = 1

    package init() {}

    /// Returns the first key of each range after the first, such that the ranges have similar numbers of rows.
    package static func boundaries(of samples: [KeySample], rangeCount: Int) -> [[UInt8]] {
        let all = samples.flatMap { sample in sample.keys.map { (key: $0, weight: sample.weight) } }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        var (left, filled, boundaries) = (all.reduce(0) { $0 + $1.weight }, 0, [[UInt8]]())
        // Each range takes its share of what the earlier ones have left, because a frequent key cannot be divided.
        for (index, entry) in all.enumerated() {
            if filled > 0, filled * (rangeCount - boundaries.count) >= left, entry.key != all[index - 1].key {
                guard boundaries.count + 1 < rangeCount else { break }
                boundaries.append(entry.key)
                (left, filled) = (left - filled, 0)
            }
            filled += entry.weight
        }
        return boundaries
    }
}

/// A consumer that keeps every n-th key, and doubles n whenever its sample is full.
package final class KeySampler {
    private static let keyLimit = 1_024

    /// The length to which keys are cut, which leaves them valid as boundaries.
    private static let keyBytesLimit = 256

    private let keys: EncodedKeys
    private var sample = KeySample()
    private var skipCount = 0

    package init(_ keys: [SortKey]) throws(QueryError) { self.keys = try EncodedKeys(keys) }

    package func add(_ batch: ColumnBatch) throws(QueryError) {
        let rows = Array(stride(from: self.skipCount, to: batch.count, by: self.sample.weight))
        self.skipCount += rows.count * self.sample.weight - batch.count
        guard !rows.isEmpty else { return }
        let encoded = try self.keys.encode(batch.gathered(Selection(rows)))
        defer { extendLifetime(encoded) }
        for row in rows.indices {
            let bytes = encoded.texts.bytes(at: row)
            self.sample.keys.append((0..<min(bytes.count, Self.keyBytesLimit)).map { bytes[$0] })
        }
        while self.sample.keys.count > Self.keyLimit {
            self.sample.keys = stride(from: 0, to: self.sample.keys.count, by: 2).map { self.sample.keys[$0] }
            self.sample.weight *= 2
        }
    }

    /// Returns the sample, and starts a new one.
    package func take() -> KeySample {
        self.skipCount = 0
        return exchange(&self.sample, with: KeySample())
    }
}

/// The division of rows into consecutive ranges of their keys.
package struct KeyRanges {
    private let keys: EncodedKeys
    private let boundaries: Column

    /// The first bytes of each boundary, padded to a power of two with values that follow all keys.
    private let prefixes: Buffer

    @inline(__always) private static func prefix(_ keys: Cells<TextView>, _ row: Int) -> UInt128 {
        let bytes = keys.bytes(at: row)
        return UInt128(bytes.word(at: 0).byteSwapped) &<< 32 | UInt128(bytes.word(at: 4).byteSwapped & 0xFFFF_FFFF)
    }

    package init(_ keys: [SortKey], boundaries: [[UInt8]]) throws(QueryError) {
        self.keys = try EncodedKeys(keys)
        let heap = Buffer(byteCount: boundaries.reduce(0) { $0 + $1.count })
        var (column, end) = (Column(.bytes, count: boundaries.count), 0)
        let (cells, views) = (heap.cells(UInt8.self), column.texts)
        for (index, key) in boundaries.enumerated() {
            for (offset, byte) in key.enumerated() { cells[end + offset] = byte }
            views[index] = TextView(padded: heap.bytes[end..<end + key.count])
            end += key.count
        }
        column.owners = [heap]
        self.boundaries = column
        self.prefixes = Buffer(byteCount: 16 << (Int.bitWidth - boundaries.count.leadingZeroBitCount))
        let prefixes = self.prefixes.cells(UInt128.self)
        for index in 0..<prefixes.count {
            prefixes[index] = index < boundaries.count ? Self.prefix(views, index) : 1 << 96
        }
    }

    /// Returns the range of each row.
    package func ranges(of batch: ColumnBatch) throws(QueryError) -> Column {
        let encoded = try self.keys.encode(batch)
        defer { extendLifetime((encoded, self.boundaries)) }
        let (keys, boundaries, count) = (encoded.texts, self.boundaries.texts, self.boundaries.count)
        let prefixes = self.prefixes.cells(UInt128.self)
        return .computed(.int64, count: batch.count) { row -> Int in
            // The search of the prefixes has no unpredictable branch, and whole keys are compared only after a tie.
            let (key, prefix) = (keys[row], Self.prefix(keys, row))
            var (low, high, step) = (0, count, prefixes.count &>> 1)
            while step > 0 {
                let isBefore = Int(truncatingIfNeeded: (prefixes[low &+ step &- 1] &- prefix) &>> 64) &>> 63
                (low, step) = (low &+ step & isBefore, step &>> 1)
            }
            guard prefixes[low] == prefix else { return low }
            while low < high {
                let middle = (low &+ high) &>> 1
                if key.sortsBefore(boundaries[middle]) { high = middle } else { low = middle &+ 1 }
            }
            return low
        }
    }
}
