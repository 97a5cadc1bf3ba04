internal import JobPlan
internal import WireFormat

/// Per-key windows: session windows, count windows and global windows.
///
/// A session contains records that are less than the gap apart, and ends one gap after its last record. Records that
/// are at least the gap apart belong to separate sessions.
struct KeyedWindows: ~Copyable {
    let kind: StreamWindows.Kind
    let allowedLateness: Int64
    private let trigger: TriggerSpecification
    var store: SegmentStore
    private var timers = TimerHeap()
    private var arena = Arena(limitBytes: 64 << 20)
    private(set) var watermark = WatermarkTracker.none
    /// See ``SlicedWindows/restoredExpiry``.
    var restoredExpiry: Int64 = WatermarkTracker.none

    init(_ windows: StreamWindows) {
        self.kind = windows.kind
        self.allowedLateness = min(windows.allowedLateness, SliceGrid.timeLimit)
        self.trigger = windows.trigger
        self.store = SegmentStore(windows.layout)
    }

    var bytes: Int { self.store.bytes + self.timers.capacity * MemoryLayout<TimerHeap.Timer>.stride }

    /// The projected peak memory use in bytes, including any reallocation that the next window would trigger.
    var bytesSoon: Int { self.bytes + self.store.growthBytes }
    var keyCount: Int { self.store.liveCount }

    /// The outcome of adding a record.
    enum Taken {
        /// The record was added to a window that is not due yet.
        case kept
        /// The window with the given index must fire now, and must then be removed if `forgets` is true.
        case fires(Int, forgets: Bool)
        /// The window with the given index must fire early.
        case firesEarly(Int)
        case late
    }

    mutating func take(
        _ record: TimedRow,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws(EngineError) -> Taken {
        switch self.kind {
        case .session(let gap): return try unsafe self.takeIntoSession(record, key, longKey, gap: gap)
        case .count(let count, let slide):
            return try unsafe self.takeIntoCount(record, key, longKey, count: count, slide: slide)
        case .global:
            let numbers = unsafe self.store.numbers(of: key, longKey: longKey)
            let number =
                unsafe numbers.first ?? self.store.add(key, longKey: longKey, start: record.time, end: record.time + 1)
            try self.add(record, to: number)
            self.store[number].start = min(self.store[number].start, record.time)
            self.store[number].end = max(self.store[number].end, record.time + 1)
            return self.keptOrEarly(number)
        case .sliced: preconditionFailure("sliced windows are not stored per key")
        }
    }

    /// Increments the window's count of records since its last firing, and checks whether the early trigger fires.
    private mutating func keptOrEarly(_ number: Int) -> Taken {
        self.store[number].freshCount += 1
        guard let limit = self.trigger.earlyCount, self.store[number].freshCount >= limit else { return .kept }
        return self.mayFireEarly(number) ? .firesEarly(number) : .kept
    }

    private mutating func add(_ record: TimedRow, to number: Int) throws(EngineError) {
        do {
            let states = unsafe self.store.states(of: number)
            try unsafe self.store.states.table.merge(record.states, into: states, arena: &self.arena)
        } catch {
            throw .corrupt("cannot decode the states of a window: \(error)")
        }
        self.store[number].count += 1
    }

    // MARK: Sessions

    private mutating func takeIntoSession(
        _ record: TimedRow,
        _ key: KeyWords,
        _ longKey: UnsafeRawPointer?,
        gap: Int64
    ) throws(EngineError) -> Taken {
        let end = record.time + gap
        let met = unsafe self.sessions(meeting: record.time..<end, of: key, longKey: longKey)
        if met.isEmpty, self.isPassed(end) { return .late }
        let number = unsafe met.first ?? self.store.add(key, longKey: longKey, start: record.time, end: end)
        for other in met.dropFirst() {
            self.store.merge(other, into: number)
            let merged = self.store[other]
            self.store[number].start = min(self.store[number].start, merged.start)
            self.store[number].end = max(self.store[number].end, merged.end)
            self.store[number].count += merged.count
            self.store[number].pane = max(self.store[number].pane, merged.pane)
            self.store[number].earlyCount = max(self.store[number].earlyCount, merged.earlyCount)
            self.store[number].freshCount += merged.freshCount
            self.store.remove(other)
        }
        try self.add(record, to: number)
        self.store[number].start = min(self.store[number].start, record.time)
        self.store[number].end = max(self.store[number].end, end)
        self.store[number].isFired = false
        // A session is due once the watermark has passed its end, even if part of it has already fired.
        if self.watermark != WatermarkTracker.none, self.store[number].end - 1 <= self.watermark {
            guard self.trigger.firesOnEachLateRecord else {
                self.timers.push(time: self.watermark + 1, number, self.store[number].serial)
                return .kept
            }
            self.timers.push(time: self.store[number].end - 1 + self.allowedLateness, number, self.store[number].serial)
            return .fires(number, forgets: self.allowedLateness == 0)
        }
        self.timers.push(time: self.store[number].end - 1, number, self.store[number].serial)
        return self.keptOrEarly(number)
    }

    private mutating func sessions(meeting span: Range<Int64>, of key: KeyWords, longKey: UnsafeRawPointer?) -> [Int] {
        unsafe self.store.numbers(of: key, longKey: longKey).filter { number in
            span.lowerBound < self.store[number].end && self.store[number].start < span.upperBound
        }
    }

    /// Returns whether a record would start a session that has already expired.
    mutating func isLate(_ time: Int64, gap: Int64, of key: KeyWords, longKey: UnsafeRawPointer?) -> Bool {
        unsafe self.isPassed(time + gap) && self.sessions(meeting: time..<time + gap, of: key, longKey: longKey).isEmpty
    }

    /// Returns whether the allowed lateness has expired for a window with the given end.
    private func isPassed(_ end: Int64) -> Bool {
        guard self.watermark != WatermarkTracker.none else { return false }
        if self.watermark == WatermarkTracker.end { return true }
        return end - 1 + self.allowedLateness <= self.watermark || end - 1 <= self.restoredExpiry
    }

    var expiry: Int64 {
        let hasTime: Bool = self.watermark != WatermarkTracker.none && self.watermark != WatermarkTracker.end
        return max(self.restoredExpiry, hasTime ? self.watermark - self.allowedLateness : WatermarkTracker.none)
    }

    // MARK: Counts

    /// Adds a record to a count window.
    ///
    /// Records are grouped into slices whose length divides both the count and the slide. A key's window consists of
    /// its newest slices.
    private mutating func takeIntoCount(
        _ record: TimedRow,
        _ key: KeyWords,
        _ longKey: UnsafeRawPointer?,
        count: Int64,
        slide: Int64
    ) throws(EngineError) -> Taken {
        let slice = Self.greatestCommonDivisor(count, slide)
        var numbers = unsafe self.newestFirst(self.store.numbers(of: key, longKey: longKey))
        if numbers.first.map({ self.store[$0].count == slice }) ?? true {
            let position = numbers.first.map { self.store[$0].pane + 1 } ?? 0
            let new = unsafe self.store.add(key, longKey: longKey, start: record.time, end: record.time + 1)
            // For count windows, `pane` holds the slice's position, which is the number of earlier slices for this key.
            self.store[new].pane = position
            if let former = numbers.first { self.passEarly(from: former, to: new) }
            numbers.insert(new, at: 0)
        }
        let newest = numbers[0]
        try self.add(record, to: newest)
        self.store[newest].start = min(self.store[newest].start, record.time)
        self.store[newest].end = max(self.store[newest].end, record.time + 1)
        let isInNext = self.store[newest].pane >= Self.firstSlice(ofWindowWith: self.store[newest].pane, count, slide)
        guard self.store[newest].count == slice else { return isInNext ? self.keptOrEarly(newest) : .kept }
        let held = Int(count / slice)
        for number in numbers.dropFirst(held) { self.store.remove(number) }
        guard (self.store[newest].pane + 1) % (slide / slice) == 0 else {
            return isInNext ? self.keptOrEarly(newest) : .kept
        }
        return .fires(newest, forgets: false)
    }

    /// Moves an incomplete window's early-firing counters to its newest slice.
    private mutating func passEarly(from former: Int, to new: Int) {
        self.store[new].earlyCount = self.store[former].earlyCount
        self.store[new].freshCount = self.store[former].freshCount
        self.resetEarly(former)
    }

    /// Resets the early firing counters after a count window has fired.
    mutating func resetEarly(_ number: Int) {
        self.store[number].earlyCount = 0
        self.store[number].freshCount = 0
    }

    /// Returns the position of the first slice in the next window to fire, given the newest slice's position.
    private static func firstSlice(ofWindowWith position: Int64, _ count: Int64, _ slide: Int64) -> Int64 {
        let slice = Self.greatestCommonDivisor(count, slide)
        let end = (position / (slide / slice) + 1) * (slide / slice)
        return end - count / slice
    }

    /// Merges the slices of the possibly incomplete count window that ends with the given slice.
    mutating func window(endingIn newest: Int, count: Int64, slide: Int64) -> (box: SliceBox, span: FiredWindow) {
        let segment = self.store[newest]
        let first = Self.firstSlice(ofWindowWith: segment.pane, count, slide)
        let longKey = unsafe UnsafeRawPointer(bitPattern: segment.longKey)
        let numbers = unsafe self.newestFirst(self.store.numbers(of: segment.key, longKey: longKey))
            .filter { self.store[$0].pane >= first }
        let merged = SliceBox(self.store.layout)
        let target = unsafe merged.table.states(of: segment.key, longKey: longKey)
        var span = FiredWindow(start: segment.start, end: segment.end, pane: 0)
        for number in numbers.reversed() {
            let states = unsafe self.store.states(of: number)
            unsafe merged.table.merge(states, of: self.store.states.table, into: target)
            span.start = min(span.start, self.store[number].start)
            span.end = max(span.end, self.store[number].end)
        }
        return (merged, span)
    }

    private func newestFirst(_ numbers: [Int]) -> [Int] {
        numbers.sorted { self.store[$0].pane > self.store[$1].pane }
    }

    private static func greatestCommonDivisor(_ left: Int64, _ right: Int64) -> Int64 {
        var (larger, smaller) = (left, right)
        while smaller != 0 { (larger, smaller) = (smaller, larger % smaller) }
        return larger
    }

    // MARK: Time

    mutating func advance(to watermark: Int64) { self.watermark = max(self.watermark, watermark) }

    /// Returns the index of the next window that is due, or nil if there is none.
    mutating func nextDue() -> Int? {
        if self.watermark == WatermarkTracker.end { return self.nextAtEnd() }
        while let timer = self.timers.first, timer.time <= self.watermark {
            self.timers.removeFirst()
            guard self.isCurrent(timer) else { continue }
            let segment = self.store[timer.number]
            if !segment.isFired, segment.end - 1 <= self.watermark {
                self.timers.push(time: segment.end - 1 + self.allowedLateness, timer.number, segment.serial)
                return timer.number
            }
            if segment.isFired, self.isPassed(segment.end) { self.store.remove(timer.number) }
        }
        return nil
    }

    /// The end of the earliest open window, or nil if it is unknown or the windows are not time-based.
    var nextOpenEnd: Int64? {
        guard let timer = self.timers.first, self.isCurrent(timer) else { return nil }
        let segment = self.store[timer.number]
        return segment.isFired ? nil : segment.end
    }

    private func isCurrent(_ timer: TimerHeap.Timer) -> Bool {
        guard timer.number < self.store.segments.count else { return false }
        let segment = self.store[timer.number]
        return segment.isLive && segment.serial == timer.serial
    }

    /// Returns the next window to fire at the end of the input.
    ///
    /// Incomplete count windows do not fire.
    private mutating func nextAtEnd() -> Int? {
        if case .count = self.kind { return nil }
        while self.endCursor < self.store.segments.count {
            let number = self.endCursor
            self.endCursor += 1
            if self.store[number].isLive, !self.store[number].isFired { return number }
        }
        return nil
    }

    private var endCursor = 0

    // MARK: Early firings

    /// Returns whether a window can fire early, which requires that it has not fired and is not yet due.
    private func mayFireEarly(_ number: Int) -> Bool {
        let segment = self.store[number]
        switch self.kind {
        case .session: return segment.pane == 0 && !segment.isFired && segment.end - 1 > self.watermark
        case .count: return true
        case .global: return !segment.isFired
        case .sliced: return false
        }
    }

    /// Returns the next window that has received data since its last early firing, scanning at most `limit` windows
    /// from `cursor`.
    func nextEarly(_ cursor: inout Int, limit: Int) -> Int? {
        let end = cursor + min(limit, self.store.segments.count - cursor)
        while cursor < end {
            let number = min(self.store.firstFresh(from: cursor), end - 1)
            cursor = number + 1
            let segment = self.store[number]
            if segment.isLive, segment.freshCount > 0, self.mayFireEarly(number) { return number }
        }
        return nil
    }

    /// Records that a window has fired early.
    mutating func noteFiredEarly(_ number: Int) {
        self.store[number].earlyCount += 1
        self.store[number].freshCount = 0
    }

    /// Records that a window has fired.
    ///
    /// If `forgets` is true, the window is removed and must not be accessed again.
    mutating func noteFired(_ number: Int, forgets: Bool) {
        if forgets {
            self.store.remove(number)
        } else {
            self.store[number].pane += 1
            self.store[number].isFired = true
        }
    }

    /// Returns the key and states of a window.
    mutating func rowOfWindow(_ number: Int) -> KeyedRow { self.store.row(number) }

    /// Whether a window can be removed immediately after it fires on time.
    var discardsImmediately: Bool { self.allowedLateness == 0 }

    /// Compacts the store if most of it is garbage, or a fifth of it if memory is scarce.
    mutating func tidy(isMemoryScarce: Bool = false) {
        let isDue = isMemoryScarce && 4 * self.store.removedBytes > self.store.encodedBytes
        guard isDue || self.store.isMostlyGarbage, self.watermark != WatermarkTracker.end else { return }
        self.store.compact { _, _ in }
        self.timers = TimerHeap()
        for number in self.store.segments.indices { self.setTimer(number) }
    }

    /// Frees the memory of removed windows if enough has accumulated.
    ///
    /// Call this only after all windows have been removed.
    mutating func noteEmpty() {
        self.endCursor = 0
        if self.store.states.table.keyCount > Self.emptyGarbageAllowed { self.forgetAll() }
    }

    private static let emptyGarbageAllowed = 128

    /// Discards everything except the watermark.
    mutating func forgetAll() {
        self.endCursor = 0
        self.store = SegmentStore(self.store.layout)
        self.timers = TimerHeap()
    }

    private mutating func setTimer(_ number: Int) {
        guard case .session = self.kind else { return }
        let segment = self.store[number]
        let time = segment.isFired ? segment.end - 1 + self.allowedLateness : segment.end - 1
        self.timers.push(time: time, number, segment.serial)
    }

    // MARK: Snapshots

    mutating func restore(watermark: Int64) {
        self.watermark = self.watermark == WatermarkTracker.none ? watermark : min(self.watermark, watermark)
    }

    /// Restores a window from its stored form.
    mutating func restore(
        _ metadata: WindowMetadata,
        _ states: Bytes,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws(ValueDecodingError) {
        let number = unsafe self.store.add(key, longKey: longKey, start: metadata.start, end: metadata.end)
        self.store[number].count = metadata.records
        self.store[number].pane = metadata.pane
        self.store[number].earlyCount = metadata.early
        self.store[number].freshCount = metadata.fresh
        self.store[number].isFired = metadata.isFired
        let target = unsafe self.store.states(of: number)
        try unsafe self.store.states.table.merge(states, into: target, arena: &self.arena)
        self.store.setStoredBytes(WindowMetadata.byteCount + states.count + ProcessSnapshot.recordBytes, of: number)
        self.setTimer(number)
    }
}

/// The metadata of a per-key window, without its aggregate states.
///
/// | bytes | field, little-endian                                                 |
/// | ----: | -------------------------------------------------------------------- |
/// |    48 | i64 start, end, records, pane, early firings, records since then     |
/// |     1 | 1 if the window has fired with its current contents                  |
struct WindowMetadata {
    let start: Int64
    let end: Int64
    let records: Int64
    let pane: Int64
    let early: Int64
    let fresh: Int64
    let isFired: Bool

    static let byteCount = 49

    /// Creates the metadata of a window that has not fired.
    init(start: Int64, end: Int64) {
        self.start = start
        self.end = end
        (self.records, self.pane, self.early, self.fresh) = (0, 0, 0, 0)
        self.isFired = false
    }

    init(_ segment: SegmentStore.Segment) {
        self.start = segment.start
        self.end = segment.end
        self.records = segment.count
        self.pane = segment.pane
        self.early = segment.earlyCount
        self.fresh = segment.freshCount
        self.isFired = segment.isFired
    }

    init(_ reader: inout StateReader) throws(ValueDecodingError) {
        self.start = try reader.number(Int64.self)
        self.end = try reader.number(Int64.self)
        self.records = try reader.number(Int64.self)
        self.pane = try reader.number(Int64.self)
        self.early = try reader.number(Int64.self)
        self.fresh = try reader.number(Int64.self)
        self.isFired = try reader.flag()
        guard SlicedWindows.arePossible(watermark: self.start, firedEnd: self.end), self.end > self.start,
            self.records >= 0, self.pane >= 0, self.early >= 0, self.fresh >= 0
        else {
            throw .impossible(offset: reader.offset)
        }
    }

    func append(to buffer: inout ByteBuffer) {
        for field in [self.start, self.end, self.records, self.pane, self.early, self.fresh] {
            buffer.append(littleEndian: field)
        }
        buffer.append(self.isFired ? 1 : 0)
    }
}

/// A min-heap of timers, ordered by due time.
struct TimerHeap {
    struct Timer {
        let time: Int64
        let number: Int
        let serial: Int64
    }

    private var timers: [Timer] = []

    var first: Timer? { self.timers.first }

    var count: Int { self.timers.count }
    var capacity: Int { self.timers.capacity }

    mutating func push(time: Int64, _ number: Int, _ serial: Int64) {
        self.timers.append(Timer(time: time, number: number, serial: serial))
        var child = self.timers.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard self.isBefore(child, parent) else { return }
            self.timers.swapAt(child, parent)
            child = parent
        }
    }

    mutating func removeFirst() {
        guard let last = self.timers.popLast(), !self.timers.isEmpty else { return }
        self.timers[0] = last
        var parent = 0
        while true {
            var least = parent
            for child in [2 * parent + 1, 2 * parent + 2] where child < self.timers.count && self.isBefore(child, least)
            {
                least = child
            }
            guard least != parent else { return }
            self.timers.swapAt(parent, least)
            parent = least
        }
    }

    /// Compares two timers, breaking ties by serial number.
    private func isBefore(_ left: Int, _ right: Int) -> Bool {
        let (a, b) = (self.timers[left], self.timers[right])
        return a.time == b.time ? a.serial < b.serial : a.time < b.time
    }
}
