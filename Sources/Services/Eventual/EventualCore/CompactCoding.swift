package import Engine

/// An error that indicates that bytes cannot be decoded as a message or record by this version of Weir.
package struct UnreadableBytes: Error, Hashable {
    package init() {}
}

/// An encoder that writes integers as varints (seven bits per byte), because most of them are small.
package struct CompactWriter {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package mutating func write(_ number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            self.bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.bytes.append(UInt8(truncatingIfNeeded: rest))
    }

    package mutating func write(count: Int) { self.write(UInt64(count)) }

    package mutating func write(flag: Bool) { self.bytes.append(flag ? 1 : 0) }

    package mutating func write(signed number: Int128) {
        let zigzag = UInt128(truncatingIfNeeded: number << 1 ^ number >> 127)
        self.write(UInt64(truncatingIfNeeded: zigzag))
        self.write(UInt64(truncatingIfNeeded: zigzag >> 64))
    }

    package mutating func write(bytes: [UInt8]) {
        self.write(count: bytes.count)
        self.bytes += bytes
    }

    package mutating func write(_ collection: EventualCollection) {
        self.write(UInt64(collection.kind.rawValue))
        self.write(bytes: Array(collection.name.utf8))
        self.write(count: collection.replication)
    }

    mutating func write(_ dot: Dot) {
        self.write(dot.writer)
        self.write(dot.sequence)
    }

    /// Writes a set of write IDs.
    ///
    /// Each run is delta-encoded against the previous one, so it usually takes two bytes.
    mutating func write(_ set: DotSet) {
        self.write(count: set.runs.count)
        var previous: DotSet.Run?
        for run in set.runs {
            if let previous, previous.writer == run.writer {
                self.write(run.first - previous.last)
            } else {
                self.write(0)
                self.write(run.start)
            }
            self.write(run.last - run.first)
            previous = run
        }
    }

    /// Writes a replication delta.
    ///
    /// Expiry times are relative to `now`, so that the clocks of two nodes need not agree.
    mutating func write(_ delta: ShardDelta, now: Int64) {
        self.write(count: delta.bucket)
        self.write(flag: delta.coversAllKeys)
        self.write(delta.removed)
        self.write(count: delta.entries.count)
        for entry in delta.entries {
            self.write(bytes: entry.key.bytes)
            self.write(count: entry.cells.count)
            for cell in entry.cells { self.write(cell, now: now) }
        }
    }

    private mutating func write(_ cell: Cell, now: Int64) {
        self.write(cell.dot)
        switch cell.content {
        case .value(let bytes, let stamp, let expiry):
            self.write(expiry == Cell.never ? 0 : 1)
            self.write(bytes: bytes)
            self.write(stamp)
            if expiry != Cell.never { self.write(min(UInt64(max(expiry - now, 0)), CompactReader.numberLimit)) }
        case .count(let total, let since):
            self.write(2)
            self.write(signed: total)
            self.write(since)
        case .reset(let target, let total):
            self.write(3)
            self.write(signed: total)
            self.write(target)
        }
    }
}

/// A decoder for the output of ``CompactWriter``, which checks every length and range.
package struct CompactReader {
    /// The upper bound for sequence numbers, timestamps and times, chosen so that adding a few of them cannot overflow.
    package static let numberLimit: UInt64 = 1 << 61

    private let bytes: [UInt8]
    private var offset = 0

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package var isAtEnd: Bool { self.offset == self.bytes.count }

    package mutating func read(limit: UInt64 = .max) throws(UnreadableBytes) -> UInt64 {
        var (number, shift): (UInt64, UInt64) = (0, 0)
        while self.offset < self.bytes.count, shift < 64 {
            let byte = self.bytes[self.offset]
            self.offset += 1
            number |= UInt64(byte & 0x7F) << shift
            shift += 7
            guard byte < 0x80 else { continue }
            guard number <= limit else { break }
            return number
        }
        throw UnreadableBytes()
    }

    /// Reads the number of elements that follow.
    ///
    /// Each element must occupy at least one byte.
    package mutating func readCount() throws(UnreadableBytes) -> Int {
        let count = try self.read()
        guard count <= UInt64(self.bytes.count - self.offset) else { throw UnreadableBytes() }
        return Int(count)
    }

    package mutating func readFlag() throws(UnreadableBytes) -> Bool { try self.read(limit: 1) == 1 }

    package mutating func readSigned() throws(UnreadableBytes) -> Int128 {
        let (low, high) = (try self.read(), try self.read())
        let zigzag = UInt128(high) << 64 | UInt128(low)
        return Int128(truncatingIfNeeded: zigzag >> 1) ^ -Int128(zigzag & 1)
    }

    package mutating func readBytes(limit: Int) throws(UnreadableBytes) -> [UInt8] {
        let count = try self.readCount()
        guard count <= limit else { throw UnreadableBytes() }
        defer { self.offset += count }
        return Array(self.bytes[self.offset..<(self.offset + count)])
    }

    package mutating func readArray<Element>(
        _ read: (inout CompactReader) throws(UnreadableBytes) -> Element
    ) throws(UnreadableBytes) -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try self.readCount()) { elements.append(try read(&self)) }
        return elements
    }

    package mutating func readCollection() throws(UnreadableBytes) -> EventualCollection {
        guard let kind = EventualCollection.Kind(rawValue: UInt8(try self.read(limit: 255))),
            let name = String(validating: try self.readBytes(limit: EventualCollection.nameBytesLimit), as: UTF8.self)
        else { throw UnreadableBytes() }
        let replication = try self.read(limit: UInt64(EventualCollection.replicationLimit))
        return EventualCollection(kind, name, replication: Int(replication))
    }

    mutating func readNumber() throws(UnreadableBytes) -> UInt64 { try self.read(limit: Self.numberLimit) }

    mutating func readBucket() throws(UnreadableBytes) -> Int {
        Int(try self.read(limit: UInt64(HashedKey.bucketCount - 1)))
    }

    mutating func readKey() throws(UnreadableBytes) -> HashedKey {
        HashedKey(try self.readBytes(limit: DataLimits.keyBytes))
    }

    mutating func readDot() throws(UnreadableBytes) -> Dot {
        let dot = Dot(writer: try self.read(), sequence: try self.readNumber())
        guard dot.sequence > 0 else { throw UnreadableBytes() }
        return dot
    }

    mutating func readDots() throws(UnreadableBytes) -> DotSet {
        var set = DotSet()
        for _ in 0..<(try self.readCount()) {
            let (gap, previous) = (try self.readNumber(), set.runs.last)
            let start: Dot
            if gap == 0 {
                start = try self.readDot()
                if let previous, start.writer <= previous.writer { throw UnreadableBytes() }
            } else {
                guard let previous else { throw UnreadableBytes() }
                start = Dot(writer: previous.writer, sequence: previous.last + gap)
            }
            let last = start.sequence + (try self.readNumber())
            guard last <= Self.numberLimit else { throw UnreadableBytes() }
            set.append(DotSet.Run(writer: start.writer, first: start.sequence, last: last))
        }
        return set
    }

    mutating func readDelta(now: Int64) throws(UnreadableBytes) -> ShardDelta {
        var delta = ShardDelta(bucket: try self.readBucket())
        delta.coversAllKeys = try self.readFlag()
        delta.removed = try self.readDots()
        for _ in 0..<(try self.readCount()) {
            let key = try self.readKey()
            let cells = try self.readArray { reader throws(UnreadableBytes) in try reader.readCell(now: now) }
            guard key.bucket == delta.bucket, zip(cells, cells.dropFirst()).allSatisfy({ $0.dot < $1.dot }) else {
                throw UnreadableBytes()
            }
            delta.entries.append(ShardDelta.Entry(key: key, cells: cells))
        }
        return delta
    }

    private mutating func readCell(now: Int64) throws(UnreadableBytes) -> Cell {
        let (dot, kind) = (try self.readDot(), try self.read(limit: 3))
        guard kind >= 2 else {
            let (bytes, stamp) = (try self.readBytes(limit: DataLimits.valueBytes), try self.readNumber())
            let expiry = kind == 0 ? Cell.never : now + Int64(try self.readNumber())
            return Cell(dot: dot, content: .value(bytes, stamp: stamp, expiry: expiry))
        }
        let total = try self.readSigned()
        guard kind == 2 else { return Cell(dot: dot, content: .reset(try self.readDot(), total: total)) }
        return Cell(dot: dot, content: .count(total: total, since: try self.readNumber()))
    }
}
