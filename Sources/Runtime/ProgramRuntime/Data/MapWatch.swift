internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution

/// A subscription created by `watch-map`: the program's callback function and its position in the map's change feed.
struct MapWatch {
    /// The index under which the virtual machine stores the function.
    let function: Int
    let range: SourceRange
    private let map: String
    private let writer: JournalWriter
    private let context: ProgramContext

    /// The key of the row in which a job saves its position in the change feed, so that its next run can resume from
    /// there.
    private var bookmark: DataKey?
    private(set) var seen: UInt64 = .max
    private let keys = WatchedKeys()

    /// Whether the watch resumes from a position saved by an earlier run and has not fetched any changes yet.
    private var isResuming = false

    /// The watched map and this node's position in its change feed, if the map is eventually consistent.
    private var eventual: (store: any EventualStore, collection: Int, position: UInt64)?

    /// Creates a watch that starts after the latest change, or at the position saved by the job's previous run.
    ///
    /// `number` is the index of the watch within the program.
    init(
        _ reference: DataReference,
        function: Int,
        number: Int,
        at range: SourceRange,
        in context: ProgramContext
    ) throws(EvaluationError.Code) {
        (self.map, self.function, self.range, self.context) = (reference.name, function, range, context)
        self.writer = try context.openData()
        if let declaration = reference.eventual {
            let store = try context.openEventual()
            let collection = try store.open(declaration)
            self.eventual = (store, collection, try store.changes(of: collection, after: nil).position)
            for row in try store.scan(collection, prefix: []) { DataKey(map: self.map, row.key).map(self.keys.insert) }
            return
        }
        if case .cluster(let cluster) = context.options.actors {
            self.bookmark = DataKey(ProgramJournal.space(of: cluster.job), "watch \(number)".utf8)
        }
        if let bookmark, let row = try self.calls.row(bookmark),
            let seen = UInt64(String(decoding: row.value, as: UTF8.self))
        {
            (self.seen, self.isResuming) = (seen, true)
        } else {
            _ = try self.next()
            try self.note(self.seen)
        }
        try self.loadKeys()
    }

    private var calls: DataCalls { self.context.calls(self.writer) }

    /// Loads the map's current keys.
    private func loadKeys() throws(EvaluationError.Code) {
        let space = DataKey.space(ofMap: self.map)
        var last: DataKey?
        while self.keys.isComplete {
            let page = try self.calls.read(.rows(space: space, prefix: [], after: last)) {
                try DataStore.rows(from: $0)
            }
            for (key, _) in page.elements { self.keys.insert(key) }
            last = page.elements.last?.key
            if page.isLast || last == nil { return }
        }
    }

    /// Returns the next batch of changes for the callback function.
    ///
    /// If the store has already discarded those changes, the batch instead contains a removal for each key that no
    /// longer exists, followed by the latest values.
    mutating func next() throws(EvaluationError.Code) -> [MapChanges.Change] {
        guard self.eventual == nil else { return try self.nextEventual() }
        let (space, seen) = (DataKey.space(ofMap: self.map), self.seen)
        let reply = try self.calls.read(.changes(space: space, after: seen)) { try MapChanges(from: $0) }
        self.seen = reply.through
        let isResuming = exchange(&self.isResuming, with: false)
        if let changes = reply.changes {
            self.keys.apply(changes)
            return changes
        }
        // The previous run may have seen keys that this run does not know about.
        if isResuming { self.keys.markIncomplete() }
        let rows = try self.calls.rows(in: space)
        // Tag the removals with the old version, so that the saved position does not advance until the values have been
        // delivered.
        return self.removals(leaving: rows.map(\.key), version: seen)
            + rows.filter { $0.row.version > seen && $0.row.version <= reply.through }
            .map { MapChanges.Change(key: $0.key, value: $0.row.value, version: $0.row.version) }
            .sorted { $0.version < $1.version }
    }

    private func removals(leaving present: [DataKey], version: UInt64) -> [MapChanges.Change] {
        let effect =
            self.keys.isComplete
            ? "it will receive nil for each removed key, followed by the latest values"
            : "it will receive the latest values, but may have missed removals"
        self.context.observer.log(.warning, "watch-map of \(self.map) fell behind: \(effect)")
        return self.keys.removals(leaving: present, version: version)
    }

    private mutating func nextEventual() throws(EvaluationError.Code) -> [MapChanges.Change] {
        guard let (store, collection, position) = self.eventual else { return [] }
        let page = try store.changes(of: collection, after: position)
        self.eventual?.position = page.position
        var rows = page.rows ?? []
        if page.rows == nil {
            rows = try store.scan(collection, prefix: []).sorted { $0.key.lexicographicallyPrecedes($1.key) }
        }
        let changes = rows.compactMap { row in
            DataKey(map: self.map, row.key).map { MapChanges.Change(key: $0, value: row.value?.encoded, version: 0) }
        }
        guard page.rows != nil else { return self.removals(leaving: changes.map(\.key), version: 0) + changes }
        self.keys.apply(changes)
        return changes
    }

    /// Records that the callback function has received all changes up to the given version.
    func note(_ version: UInt64) throws(EvaluationError.Code) {
        guard let bookmark else { return }
        try self.writer.post(
            [.set(bookmark, Array("\(version)".utf8), milliseconds: nil)],
            isUrgent: false,
            by: self.calls
        )
    }
}

extension DataBuiltins {
    private static var watchesLimit: Int { 100 }

    mutating func watch(
        _ map: DataReference,
        _ arguments: [Value],
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        let (context, number) = (self.context, self.watches.count)
        let watch = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            guard number < Self.watchesLimit else {
                throw .host(message: "a program can watch at most \(Self.watchesLimit) maps; watch each map only once")
            }
            return try MapWatch(map, function: Int(arguments[2].integer), number: number, at: range, in: context)
        }
        self.watches.append(watch)
        return .nil
    }
}
