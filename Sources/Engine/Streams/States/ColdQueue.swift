/// An on-disk priority queue of keys, ordered by due time.
///
/// An entry's table key is the queue's prefix byte followed by the big-endian time and serial number, so that the
/// earliest entry sorts first. Its value is the ``ColdKey`` encoding of the key. Some entries are read ahead. Scans
/// resume after the last removed entry, so that they do not have to skip over deleted entries.
struct ColdQueue: ~Copyable {
    /// The sort key of an entry: its time, with ties broken by the key's serial number, so that older keys come first.
    struct Place: Comparable {
        let time: Int64
        let serial: Int64

        static func < (left: Place, right: Place) -> Bool { (left.time, left.serial) < (right.time, right.serial) }
    }

    private struct Item {
        let place: Place
        /// The offset of the entry's key in ``keys``.
        let start: Int
        let end: Int
    }

    private let mark: UInt8

    /// A lower bound on the sort keys of all entries.
    private var start = Place(time: .min, serial: 0)

    /// A lower bound on the time of all entries.
    private var earliest = Int64.max

    /// The read-ahead buffer.
    ///
    /// Its first `doneCount` entries have already been removed from the queue.
    private var ahead: [Item] = []
    private var doneCount = 0
    private var keys = ByteBuffer()
    private var buffer = ByteBuffer()

    /// The number of entries that are read ahead at a time.
    private static let aheadCount = 256

    init(mark: UInt8) {
        self.mark = mark
    }

    /// Returns true if no entry can be due by the given time.
    ///
    /// A false result does not guarantee that an entry is due.
    func isEmpty(upTo time: Int64) -> Bool { self.earliest > time }

    private func bytes(of place: Place) -> [UInt8] {
        var bytes = [self.mark]
        // Flipping the sign bit makes signed numbers sort correctly as bytes.
        for number in [UInt64(bitPattern: place.time) ^ 1 << 63, UInt64(bitPattern: place.serial)] {
            for shift in stride(from: UInt64(56), through: 0, by: -8) {
                bytes.append(UInt8(truncatingIfNeeded: number >> shift))
            }
        }
        return bytes
    }

    private mutating func withKey(of place: Place, _ body: (Bytes) -> Void) {
        self.buffer.removeAll()
        self.buffer.append(self.mark)
        self.buffer.append(littleEndian: (UInt64(bitPattern: place.time) ^ 1 << 63).byteSwapped)
        self.buffer.append(littleEndian: UInt64(bitPattern: place.serial).byteSwapped)
        body(self.buffer.bytes)
    }

    /// Adds an entry, which takes effect at the table's next commit.
    ///
    /// Adding an existing entry has no effect.
    mutating func add(_ place: Place, of key: Bytes, to table: any ColdTable) {
        self.withKey(of: place) { table.put($0, key) }
        if place < self.start { self.start = place }
        self.earliest = min(self.earliest, place.time)
        // The new entry falls within the read-ahead range, which is therefore stale.
        if let last = self.ahead.last, place <= last.place { self.forgetAhead() }
    }

    private mutating func forgetAhead() {
        self.ahead.removeAll(keepingCapacity: true)
        self.doneCount = 0
    }

    /// Returns the earliest entry that is due by the given time.
    ///
    /// If this requires reading from the table, pending writes are committed first.
    mutating func first(upTo time: Int64, of table: any ColdTable) throws(SpillError) -> Place? {
        if self.doneCount == self.ahead.count, self.earliest <= time { try self.readAhead(of: table) }
        guard self.doneCount < self.ahead.count else { return nil }
        let place = self.ahead[self.doneCount].place
        return place.time <= time ? place : nil
    }

    private mutating func readAhead(of table: any ColdTable) throws(SpillError) {
        try table.commit()
        self.forgetAhead()
        self.keys.removeAll(capacityLimit: 1 << 20)
        let cursor = try table.makeCursor(ColdRange(first: self.bytes(of: self.start), end: [self.mark + 1]))
        while !cursor.isAtEnd, self.ahead.count < Self.aheadCount {
            let start = self.keys.count
            self.keys.append(cursor.value)
            let place = try Self.place(cursor.key)
            self.ahead.append(Item(place: place, start: start, end: self.keys.count))
            try cursor.advance()
        }
        self.earliest = self.ahead.first?.place.time ?? .max
    }

    private static func place(_ key: Bytes) throws(SpillError) -> Place {
        guard key.count == 17 else {
            throw .unreadableState("an entry has an invalid key length of \(key.count) bytes")
        }
        let time = key.littleEndian(UInt64.self, at: 1).byteSwapped ^ 1 << 63
        let serial = key.littleEndian(UInt64.self, at: 9).byteSwapped
        return Place(time: Int64(bitPattern: time), serial: Int64(bitPattern: serial))
    }

    /// The key of the entry that ``first(upTo:of:)`` returned, which is valid until that method is called again.
    var firstKey: Bytes { self.keys.slice(self.ahead[self.doneCount].start, self.ahead[self.doneCount].end) }

    /// Removes the entry that ``first(upTo:of:)`` returned.
    mutating func removeFirst(from table: any ColdTable) {
        let place = self.ahead[self.doneCount].place
        self.withKey(of: place) { table.remove($0) }
        self.doneCount += 1
        self.start = Place(time: place.time, serial: place.serial &+ 1)
        self.earliest = self.doneCount < self.ahead.count ? self.ahead[self.doneCount].place.time : place.time
    }
}
