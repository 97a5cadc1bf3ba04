/// What a checkpoint of a materialized view records about its input, as named numbers in its manifest.
package struct ViewInput: Hashable, Sendable {
    private static let prefix = "(view)"
    private static let startPrefix = "(view)start:"
    private static let doubtPrefix = "(view)doubt:"
    private static let doubtLengthLimit = 400
    private static let countPrefix = "(view)splits:"
    private static let forgottenPrefix = "(view)forgotten:"
    private static let unreadPrefix = "(view)unread:"

    /// The number of earlier split counts that are kept for each source.
    private static let historyLimit = 16

    /// The time in milliseconds since 1970 up to which all input is included, or nil until the job has caught up.
    package var coveredAt: Int64?

    /// The newest request to catch up that is satisfied, if the job is a stream.
    private var storedToken: Int64?

    /// The first change to the input that the job could not follow, and because of which its rows may be wrong.
    package private(set) var doubt: String?

    /// The version of the rows, or nil for a batch view and for a checkpoint of an earlier release.
    package var version: SourceVersion?

    /// The start positions and the split counts, and any entries of a later release.
    private var history: [String: Int64]

    package init(entries: [String: Int64]) {
        var history = entries.filter { $0.key.hasPrefix(Self.prefix) && !$0.key.hasPrefix(SourceVersion.prefix) }
        self.version = SourceVersion(entries: entries)
        self.coveredAt = history.removeValue(forKey: Self.prefix + "covered")
        self.storedToken = history.removeValue(forKey: Self.prefix + "token")
        if let name = history.keys.filter({ $0.hasPrefix(Self.doubtPrefix) }).min() {
            history[name] = nil
            self.doubt = String(name.dropFirst(Self.doubtPrefix.count))
        }
        self.history = history
    }

    /// The stored form.
    package var entries: [String: Int64] {
        var entries = self.history.merging(self.version?.entries ?? [:]) { $1 }
        entries[Self.prefix + "covered"] = self.coveredAt
        entries[Self.prefix + "token"] = self.storedToken
        if let doubt { entries[Self.doubtPrefix + doubt] = 1 }
        return entries
    }

    /// The newest request to catch up that is satisfied, or 0.
    package var token: Int64 {
        get { self.storedToken ?? 0 }
        set { self.storedToken = newValue }
    }

    /// The time in milliseconds since 1970 of the last checkpoint that had new input, if the job is a stream.
    package var changedAt: Int64? {
        get { self.history[Self.prefix + "changed"] }
        set { self.history[Self.prefix + "changed"] = newValue }
    }

    /// The numbers of a capture's tables whose rows are not those of the checkpoint's transaction.
    ///
    /// The value is the cause of the table's failure, or empty while its snapshot is being read.
    package var unreadTables: [Int: String] {
        get {
            var tables: [Int: String] = [:]
            for name in self.history.keys where name.hasPrefix(Self.unreadPrefix) {
                let text: Substring = name.dropFirst(Self.unreadPrefix.count)
                let digits: Substring = text.prefix { $0 != ":" }
                if let number = Int(digits) { tables[number] = String(text.dropFirst(digits.count + 1)) }
            }
            return tables
        }
        set {
            self.history = self.history.filter { !$0.key.hasPrefix(Self.unreadPrefix) }
            for (number, cause) in newValue {
                self.history["\(Self.unreadPrefix)\(number):\(cause.prefix(Self.doubtLengthLimit))"] = 1
            }
        }
    }

    /// Gives a new checkpoint its version.
    ///
    /// `inputs` is that of the views that it has read, or nil if it has read none since it was restored.
    package mutating func advanceVersion(to inputs: SourceVersion?, at wall: Int64, freshness: Int64) {
        let earliest: Int64 = (self.version?.time ?? 0) + 1
        var next: SourceVersion = inputs ?? self.version ?? SourceVersion(time: 0, until: 0)
        // Rows that change without their inputs, such as those of a topic, start a version of their own.
        if inputs == nil || self.version.map(next.hasSameInput) == true {
            (next.time, next.until) = (wall, wall + freshness)
        }
        next.time = max(next.time, earliest)
        self.version = next
    }

    package mutating func noteDoubt(_ change: String) {
        self.doubt = self.doubt ?? String(change.prefix(Self.doubtLengthLimit))
    }

    /// Records the position at which a new job starts to read a split, whose title starts with its source and a colon.
    package mutating func noteStart(of title: String, at position: Int64) {
        if position > 0 { self.history[Self.startPrefix + title] = position }
    }

    /// Records that later checkpoints omit some splits that have had records.
    package mutating func noteForgotten(_ count: Int, of source: String) {
        if count > 0 { self.history[Self.forgottenPrefix + source, default: 0] += Int64(count) }
    }

    /// Records how many of a checkpoint's splits of a source have had records by the given time.
    package mutating func noteSplitCount(_ listedCount: Int, of source: String, at time: Int64) {
        let count = listedCount + Int(self.history[Self.forgottenPrefix + source] ?? 0)
        let known = self.splitCounts.filter { $0.source == source }
        guard count > known.last?.count ?? -1 else { return }
        self.history["\(Self.countPrefix)\(count):\(source)"] = time
        for old in known.dropLast(Self.historyLimit) { self.history["\(Self.countPrefix)\(old.count):\(source)"] = nil }
    }

    private var splitCounts: [(source: String, count: Int, time: Int64)] {
        self.history.compactMap { name, time -> (source: String, count: Int, time: Int64)? in
            guard name.hasPrefix(Self.countPrefix) else { return nil }
            let parts = name.dropFirst(Self.countPrefix.count).split(separator: ":", maxSplits: 1)
            guard parts.count == 2, let count = Int(parts[0]) else { return nil }
            return (String(parts[1]), count, time)
        }
        .sorted { ($0.source, $0.count) < ($1.source, $1.count) }
    }

    /// Describes the input of an older generation that this generation could not read, if there is any.
    package func loss(since old: ViewInput) -> String? {
        let (own, earlier) = (self.splitCounts, old.splitCounts.filter { $0.count > 0 })
        for (name, start) in self.history.sorted(by: { $0.key < $1.key }) {
            let previous = old.history[name] ?? 0
            guard start > previous, earlier.contains(where: { name.hasPrefix("\(Self.startPrefix)\($0.source):") })
            else { continue }
            return
                "the view has read '\(name.dropFirst(Self.startPrefix.count))' from position \(previous), but it now starts at \(start)"
        }
        // Files are counted, because rotation changes their names.
        for (source, count, time) in earlier.reversed() where time <= self.coveredAt ?? .max {
            guard let found = own.last(where: { $0.source == source })?.count, found < count else { continue }
            return
                "only \(found) of the \(count) files or partitions that the view has read from '\(source)' still exist"
        }
        return nil
    }
}
