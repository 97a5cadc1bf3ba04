internal import HeapModule

/// When rows, items and sessions are due, in milliseconds of the time of the ``DataStore``.
///
/// A deadline starts at the first tick whose leader knew of it, so it is never early. If the leader was lost before that tick, it
/// starts at the time of its proposal.
struct Timetable: Sendable {
    enum Place: Hashable, Sendable {
        case row(DataKey)
        case item(DataKey, UInt64)
        case session(SessionID)
    }

    struct Deadline: Hashable, Comparable, Sendable {
        /// The length of the wait before it runs, then the time at which it is over.
        var milliseconds: Int64

        /// Tells deadlines of a place apart, and orders those of a moment: grows with the log.
        var stamp: Stamp
        var isRunning = false

        static func < (left: Deadline, right: Deadline) -> Bool {
            (left.milliseconds, left.stamp) < (right.milliseconds, right.stamp)
        }
    }

    private struct Entry: Comparable, Sendable {
        let deadline: Deadline
        let place: Place

        static func < (left: Entry, right: Entry) -> Bool { left.deadline < right.deadline }
        static func == (left: Entry, right: Entry) -> Bool { left.deadline == right.deadline }
    }

    private var deadlines: [Place: Deadline] = [:]

    /// In the order of their stamps; those that were replaced are passed over.
    private var waiting: [Entry] = []
    private var running = Heap<Entry>()

    /// More entries without a meaning than this are cleared away when they are as many as the others.
    private static let surplusLimit = 64

    /// The longest wait: a century.
    static let longest: Int64 = 100 * 366 * 86_400_000

    /// No time of a store is later: whatever waits from then on can still be added to it.
    static let end = Int64.max / 4

    var isEmpty: Bool { self.deadlines.isEmpty }
    var hasWaiting: Bool { !self.waiting.isEmpty }

    /// The time at which something may be due; nil where nothing runs.
    var next: Int64? { self.running.min?.deadline.milliseconds }

    subscript(place: Place) -> Deadline? { self.deadlines[place] }

    /// Something is due so much later; what was said of it before doesn't count any more.
    mutating func set(_ place: Place, after milliseconds: Int64, stamp: Stamp) {
        self.insert(Deadline(milliseconds: min(max(milliseconds, 0), Self.longest), stamp: stamp), at: place)
    }

    mutating func insert(_ deadline: Deadline, at place: Place) {
        self.deadlines[place] = deadline
        let entry = Entry(deadline: deadline, place: place)
        if deadline.isRunning { self.running.insert(entry) } else { self.waiting.append(entry) }
        self.clear()
    }

    mutating func remove(_ place: Place) { self.deadlines[place] = nil }

    /// Starts the deadlines that were set up to this index: now, unless `earlier` has their start.
    mutating func start(through index: UInt64, now: Int64, earlier: [StoreClock.Start] = []) {
        let count = self.waiting.firstIndex { $0.deadline.stamp.index > index } ?? self.waiting.count
        for entry in self.waiting[..<count] where self.deadlines[entry.place] == entry.deadline {
            let start = earlier.first { $0.versions.contains(entry.deadline.stamp.index) }?.time ?? now
            let deadline = Deadline(
                milliseconds: start + entry.deadline.milliseconds,
                stamp: entry.deadline.stamp,
                isRunning: true
            )
            self.deadlines[entry.place] = deadline
            self.running.insert(Entry(deadline: deadline, place: entry.place))
        }
        self.waiting.removeFirst(count)
    }

    /// Takes the next that is due out; nil where none is.
    mutating func takeDue(now: Int64) -> Place? {
        while let entry = self.running.min, entry.deadline.milliseconds <= now {
            self.running.removeMin()
            guard self.deadlines[entry.place] == entry.deadline else { continue }
            self.deadlines[entry.place] = nil
            return entry.place
        }
        return nil
    }

    private mutating func clear() {
        guard self.running.count + self.waiting.count > 2 * self.deadlines.count + Self.surplusLimit else { return }
        self.waiting.removeAll { self.deadlines[$0.place] != $0.deadline }
        self.running = Heap(self.running.unordered.filter { self.deadlines[$0.place] == $0.deadline })
    }
}

/// A place in the log, and among the changes of one entry: no two changes have the same.
struct Stamp: RawRepresentable, Hashable, Comparable, Sendable {
    let rawValue: UInt64

    /// Changes of one entry: those of a transaction, and what a tick makes due.
    static let changesLimit = 1 << 16

    /// Half of what the remaining bits hold.
    static let indexLimit = 1 << 47

    init(rawValue: UInt64) { self.rawValue = rawValue }

    init(index: UInt64, change: Int) {
        precondition(change < Self.changesLimit, "an entry changes less")
        self.rawValue = index << 16 | UInt64(change)
    }

    var index: UInt64 { self.rawValue >> 16 }

    static func < (left: Stamp, right: Stamp) -> Bool { left.rawValue < right.rawValue }
}
