internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution

/// What `watch-map` makes: a function of the program, and how far it has heard of the changes of a map.
struct MapWatch {
    /// The number under which the machine keeps it.
    let function: Int
    let range: SourceRange
    private let map: String
    private let writer: JournalWriter
    private let context: ProgramContext

    /// The row in which a job notes how far it is, for its next run.
    private var bookmark: DataKey?
    private(set) var seen: UInt64 = .max

    /// Begins behind the newest change, or where the last run of the job was; `number`: how many the program has begun before.
    init(
        _ map: String,
        function: Int,
        number: Int,
        at range: SourceRange,
        in context: ProgramContext
    ) throws(EvaluationError.Code) {
        (self.map, self.function, self.range, self.context) = (map, function, range, context)
        self.writer = try context.openData()
        if case .cluster(let cluster) = context.options.actors {
            self.bookmark = DataKey(ProgramJournal.space(of: cluster.job), "watch \(number)".utf8)
        }
        if let bookmark, let row = try self.calls.row(bookmark),
            let seen = UInt64(String(decoding: row.value, as: UTF8.self))
        {
            self.seen = seen
        } else {
            _ = try self.next()
            try self.note(self.seen)
        }
    }

    private var calls: DataCalls { self.context.calls(self.writer) }

    /// Some changes that the function hasn't heard of.
    mutating func next() throws(EvaluationError.Code) -> [MapChanges.Change] {
        let (space, seen) = (DataKey.space(ofMap: self.map), self.seen)
        let answer = try self.calls.read(.changes(space: space, after: seen)) { try MapChanges(from: $0) }
        self.seen = answer.through
        if let changes = answer.changes { return changes }
        self.context.observer.log(
            .warning,
            "watch-map of \(self.map) fell behind: it gets the newest values, and may have missed removals"
        )
        return try self.calls.rows(in: space)
            .filter { $0.row.version > seen && $0.row.version <= answer.through }
            .map { MapChanges.Change(key: $0.key, value: $0.row.value, version: $0.row.version) }
            .sorted { $0.version < $1.version }
    }

    /// The function has heard of all changes up to this version.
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
                throw .host(message: "a program may watch \(Self.watchesLimit) maps: watch each one once")
            }
            return try MapWatch(map.name, function: Int(arguments[2].integer), number: number, at: range, in: context)
        }
        self.watches.append(watch)
        return .nil
    }
}
