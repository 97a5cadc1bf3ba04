/// The firing counters of each key in each window, indexed by window end.
struct PaneTable {
    private static let layout = WindowLayout([.records, .records])

    private(set) var windows: [Int64: PaneCounts] = [:]

    /// The end times of the windows that may have new data for some key.
    private var changedEnds: Set<Int64> = []

    var isEmpty: Bool { self.windows.isEmpty }

    var bytes: Int { self.windows.values.reduce(0) { $0 + $1.bytes } }

    /// Increments a key's update count, and returns the number of updates since its window last fired.
    mutating func note(_ key: KeyWords, longKey: UnsafeRawPointer?, end: Int64) -> Int64 {
        self.changedEnds.insert(end)
        return unsafe self.counts(end).note(key, longKey: longKey)
    }

    /// Records that a key's window has fired and returns its total number of firings.
    func noteFired(_ key: KeyWords, longKey: UnsafeRawPointer?, end: Int64) -> Int64 {
        unsafe self.windows[end]?.noteFired(key, longKey: longKey) ?? 0
    }

    /// Returns the end times of the windows that may have changed since the last call, latest first.
    mutating func takeChangedEnds() -> [Int64] {
        defer { self.changedEnds = [] }
        return self.changedEnds.sorted(by: >)
    }

    mutating func remove(_ end: Int64) { self.windows[end] = nil }

    /// Removes the windows that end at or before the given time.
    mutating func removeAll(through time: Int64) {
        guard self.windows.keys.contains(where: { $0 <= time }) else { return }
        self.windows = self.windows.filter { $0.key > time }
    }

    /// Returns the table into which a window's counters are restored from a checkpoint.
    mutating func restore(_ end: Int64) -> PaneCounts {
        self.changedEnds.insert(end)
        return self.counts(end)
    }

    private mutating func counts(_ end: Int64) -> PaneCounts {
        if let known = self.windows[end] { return known }
        let counts = PaneCounts(Self.layout)
        self.windows[end] = counts
        return counts
    }
}

/// The progress of an incremental scan over windows that performs early or late firings.
struct PaneWalk {
    enum Target {
        /// Early firings of windows that have not ended yet.
        case early
        /// Late firings of windows that late records have changed.
        case late
        /// Early firings of per-key windows that have not ended yet.
        case keyed
        /// Firings of the per-key windows of the given keys, used if those windows do not fit in memory.
        case stored(StoredWindows, SliceBox)
    }

    let target: Target

    /// The end times of the remaining windows.
    ///
    /// The last element is processed next.
    var ends: [Int64] = []
    var cursor = TableCursor()
    var segmentCursor = 0
}
