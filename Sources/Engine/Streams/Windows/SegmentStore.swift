/// The storage for per-key windows and their aggregate states.
///
/// Each window, or slice of a count window, is stored as a segment. A key can have any number of segments, each with
/// its own time range.
///
/// Segments never move and are removed individually. Their memory is reclaimed by compaction once most of the store is
/// garbage.
@safe
struct SegmentStore: ~Copyable {
    struct Segment {
        let key: KeyWords
        /// The address of the key's bytes, or 0 if the key is stored inline.
        var longKey: UInt
        /// The start in milliseconds since 1970.
        ///
        /// The end is exclusive.
        var start: Int64
        var end: Int64
        /// The number of records in the segment.
        var count: Int64 = 0
        /// The number of times the segment has fired, which is the pane index of its next firing.
        var pane: Int64 = 0
        /// The number of early firings.
        ///
        /// `freshCount` is the number of records received since the last early firing.
        var earlyCount: Int64 = 0
        var freshCount: Int64 = 0
        /// Whether the segment has fired with its current contents, so that a timer must not fire it again.
        var isFired = false
        /// A serial number that distinguishes segments that reuse the same index.
        let serial: Int64
        /// The one-based index of the key's next segment, or 0 if there is none.
        fileprivate(set) var next: Int
        fileprivate(set) var isLive = true
        /// Whether the segment is the first of its key.
        fileprivate(set) var isFirst = true
        /// Whether the segment is listed in the ``TrackedChanges``.
        var isNoted = false
        /// The size of the segment in a checkpoint, or 0 if no checkpoint contains it.
        var storedBytes: Int32 = 0
    }

    let layout: WindowLayout
    var segments: [Segment] = []
    private var free: [Int] = []
    /// One bit for each segment with a positive `freshCount`, so that an early firing skips the others.
    private var freshBits: [UInt64] = []
    private(set) var liveCount = 0
    private var nextSerial: Int64 = 1

    /// The one-based index of each key's first segment.
    private var short = KeyTable(payloadWordCount: 1, hasAddress: false, slotCount: Self.slotCountInitial)
    private var long = KeyTable(payloadWordCount: 1, hasAddress: true, slotCount: Self.slotCountInitial)
    private var keys = ByteStore(firstChunkBytes: 4 << 10)

    /// The aggregate states, keyed by serial number.
    private(set) var states: SliceBox
    /// The changes since the last snapshot, or nil if changes are not being tracked.
    var changes: TrackedChanges?
    /// The sum of the segments' stored sizes.
    var encodedBytes = 0
    /// The sum of the stored sizes of the segments that were removed since the last compaction.
    var removedBytes = 0
    /// The number of compactions, each of which renumbers the segments.
    private(set) var generation = 0

    private static let slotCountInitial = 64

    init(_ layout: WindowLayout) {
        self.layout = layout
        self.states = SliceBox(layout)
    }

    var bytes: Int {
        self.segments.capacity * MemoryLayout<Segment>.stride + self.free.capacity * MemoryLayout<Int>.stride
            + self.short.bytes + self.long.bytes + self.keys.usedBytes + self.states.table.bytes
            + (self.changes?.bytes ?? 0) + self.freshBytes
    }

    private var freshBytes: Int { self.freshBits.capacity * MemoryLayout<UInt64>.stride }

    /// The additional memory, in bytes, that the store will need for its next resize.
    var growthBytes: Int {
        var growing = max(self.states.table.growthBytes, self.short.growthBytes, self.long.growthBytes)
        if self.free.isEmpty, self.segments.count == self.segments.capacity {
            growing = max(growing, 2 * self.segments.capacity * MemoryLayout<Segment>.stride)
        }
        return growing
    }

    subscript(number: Int) -> Segment {
        get { self.segments[number] }
        set {
            let isFresh = newValue.freshCount > 0
            if isFresh != (self.segments[number].freshCount > 0) { self.setFresh(number, isFresh) }
            self.segments[number] = newValue
            self.note(number)
        }
    }

    private mutating func setFresh(_ number: Int, _ isFresh: Bool) {
        while self.freshBits.count <= number / 64 { self.freshBits.append(0) }
        let bit: UInt64 = 1 << UInt64(number % 64)
        if isFresh { self.freshBits[number / 64] |= bit } else { self.freshBits[number / 64] &= ~bit }
    }

    /// Returns the first segment at or after `start` that has new records, or the number of segments if there is none.
    func firstFresh(from start: Int) -> Int {
        var number = start
        while number / 64 < self.freshBits.count {
            let bits: UInt64 = self.freshBits[number / 64] >> UInt64(number % 64)
            if bits != 0 { return number + bits.trailingZeroBitCount }
            number += 64 - number % 64
        }
        return self.segments.count
    }

    private mutating func head(of key: KeyWords, longKey: UnsafeRawPointer?) -> UnsafeMutablePointer<UInt64> {
        guard let longKey = unsafe longKey else { return unsafe self.short.payload(of: key) }
        let words = unsafe self.long.longSlot(of: key, bytes: longKey)
        if unsafe words[2] == 0 {
            unsafe words[2] = UInt64(UInt(bitPattern: self.keys.store(longKey, count: key.count)))
        }
        return unsafe words + 3
    }

    /// Returns the indices of a key's segments.
    mutating func numbers(of key: KeyWords, longKey: UnsafeRawPointer?) -> [Int] {
        var numbers: [Int] = []
        var next = unsafe Int(self.head(of: key, longKey: longKey)[0])
        while next > 0 {
            numbers.append(next - 1)
            next = self.segments[next - 1].next
        }
        return numbers
    }

    /// Adds a segment without states and returns its index.
    mutating func add(_ key: KeyWords, longKey: UnsafeRawPointer?, start: Int64, end: Int64) -> Int {
        let head = unsafe self.head(of: key, longKey: longKey)
        // The slot of a long key holds the address of its bytes.
        let address = unsafe longKey == nil ? 0 : UInt((head - 1)[0])
        var segment = unsafe Segment(
            key: key,
            longKey: address,
            start: start,
            end: end,
            serial: self.nextSerial,
            next: Int(head[0])
        )
        self.nextSerial += 1
        self.liveCount += 1
        let number: Int
        if let reused = self.free.popLast() {
            number = reused
            segment.isNoted = self.segments[number].isNoted
            self.segments[number] = segment
        } else {
            number = self.segments.count
            self.segments.append(segment)
        }
        unsafe head[0] = UInt64(number + 1)
        if segment.next > 0 { self.segments[segment.next - 1].isFirst = false }
        self.note(number)
        return number
    }

    /// Removes a segment.
    ///
    /// Its states are freed by the next compaction.
    mutating func remove(_ number: Int) {
        let segment = self.segments[number]
        let head = unsafe self.head(of: segment.key, longKey: UnsafeRawPointer(bitPattern: segment.longKey))
        if unsafe Int(head[0]) == number + 1 {
            unsafe head[0] = UInt64(segment.next)
            if segment.next > 0 { self.segments[segment.next - 1].isFirst = true }
        } else {
            var position = unsafe Int(head[0]) - 1
            while self.segments[position].next != number + 1 { position = self.segments[position].next - 1 }
            self.segments[position].next = segment.next
        }
        self.segments[number].isLive = false
        self.setFresh(number, false)
        self.free.append(number)
        self.liveCount -= 1
        self.noteRemoved(segment)
    }

    /// Returns the states of a segment.
    ///
    /// The pointer is valid until states are created for another segment.
    mutating func states(of number: Int) -> UnsafeMutablePointer<UInt64> {
        unsafe self.states.table.states(of: KeyWords(integer: self.segments[number].serial), longKey: nil)
    }

    /// Merges the states of segment `other` into segment `number`.
    mutating func merge(_ other: Int, into number: Int) {
        // Create both states before taking pointers, because creating one may move the other.
        _ = unsafe self.states(of: other)
        let target = unsafe self.states(of: number)
        let source = unsafe self.states(of: other)
        let box = self.states
        unsafe box.mergeWithin(source, into: target)
    }

    /// Returns a row with the key and states of a segment.
    mutating func row(_ number: Int) -> KeyedRow {
        let segment = self.segments[number]
        let states = unsafe self.states(of: number)
        return unsafe KeyedRow(
            key: segment.key,
            longKey: UnsafeRawPointer(bitPattern: segment.longKey),
            payload: UnsafeRawPointer(states)
        )
    }

    /// Whether most of the stored data belongs to removed segments.
    var isMostlyGarbage: Bool {
        self.states.table.keyCount > 2 * self.liveCount + Self.garbageAllowed
            || self.short.count + self.long.count > 2 * self.liveCount + Self.garbageAllowed
    }

    private static let garbageAllowed = 1_024

    /// Compacts the live segments and calls `body` with the old and new index of each.
    mutating func compact(_ body: (Int, Int) -> Void) {
        var fresh = SegmentStore(self.layout)
        var noted: [Int] = []
        for number in self.segments.indices where self.segments[number].isLive {
            let segment = self.segments[number]
            let longKey = unsafe UnsafeRawPointer(bitPattern: segment.longKey)
            let new = unsafe fresh.add(segment.key, longKey: longKey, start: segment.start, end: segment.end)
            fresh.segments[new].count = segment.count
            fresh.segments[new].pane = segment.pane
            fresh.segments[new].earlyCount = segment.earlyCount
            fresh[new].freshCount = segment.freshCount
            fresh.segments[new].isFired = segment.isFired
            fresh.segments[new].isNoted = segment.isNoted
            fresh.segments[new].storedBytes = segment.storedBytes
            let target = unsafe fresh.states(of: new)
            let source = unsafe self.states(of: number)
            unsafe fresh.states.table.merge(source, of: self.states.table, into: target)
            if segment.isNoted { noted.append(new) }
            body(number, new)
        }
        self.changes?.numbers = noted
        (fresh.changes, fresh.encodedBytes, fresh.generation) = (self.changes, self.encodedBytes, self.generation &+ 1)
        self = fresh
    }
}

extension SliceBox {
    /// Merges one set of states in this table into another.
    func mergeWithin(_ source: UnsafePointer<UInt64>, into target: UnsafeMutablePointer<UInt64>) {
        let copy = SliceBox(self.table.layout)
        // Merge through a temporary table, because writing to a table can move the values being read from it.
        let middle = unsafe copy.table.states(of: KeyWords(integer: 0), longKey: nil)
        unsafe copy.table.merge(source, of: self.table, into: middle)
        unsafe self.table.merge(middle, of: copy.table, into: target)
    }
}
