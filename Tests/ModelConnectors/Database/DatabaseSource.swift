import Columns
import ConnectorKit
import Locks
import Platform

/// The origin of a table's changes, which checkpoints store as the name of its split.
struct DatabaseBookmark: Sendable {
    static let temporaryPrefix = "weir_temporary_"

    let table: String
    let slot: String
    let rewriteCount: Int

    /// The names of the table's columns when the job started.
    let columns: [String]

    var name: String { ([self.table, self.slot, "\(self.rewriteCount)"] + self.columns).joined(separator: "@") }
}

extension DatabaseBookmark {
    init?(_ name: String) {
        let parts = name.split(separator: "@").map { String($0) }
        guard parts.count > 2, let count = Int(parts[2]) else { return nil }
        self.init(table: parts[0], slot: parts[1], rewriteCount: count, columns: Array(parts[3...]))
    }
}

/// The snapshot and the later changes of one table.
final class DatabaseSource: TransactionalSource, CapableSource {
    let client: DatabaseClient
    let table: String

    /// The signal that makes the receiver read the end of the log.
    let probe = Mutex<Wakeup?>(nil)
    private let fields: [Field]?
    private let separation = Mutex<(any SeparateTable)?>(nil)

    init(_ client: DatabaseClient, table: String, fields: [Field]?) {
        self.client = client
        self.table = table
        self.fields = fields
    }

    var summary: String { "the changes of \(self.table) in the model database" }
    var group: String { "model-database" }
    var retainedBytes: Int64? { nil }

    var sourceCapabilities: SourceCapabilities {
        SourceCapabilities { ($0.transactions, $0.pace, $0.release) = (self, self.pace, self.release) }
    }

    /// No entries, because the model logs every change of a row.
    var fingerprint: [String: UInt64] { [:] }

    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void) {}
    var separateTable: (any SeparateTable)? { self.separation.withLock { $0 } }
    func separate(as table: any SeparateTable) { self.separation.withLock { $0 = table } }
    func title(ofSplit name: String) -> String { DatabaseBookmark(name)?.table ?? name }
    func discoverLaterSplits() -> [StreamSplit] { [] }

    func pace(freshnessMilliseconds: Int64, isResting: Bool) {
        if !isResting { self.probe.withLock { $0 }?.signal() }
    }

    func release(owner: String) throws(ConnectorError) {
        try self.client.withUnusedSlots(
            where: { $0.hasSuffix(owner) },
            { database in database.slots = database.slots.filter { !$0.key.hasSuffix(owner) } }
        )
    }

    func discoverSplits(
        of members: [any TransactionalSource],
        known: [[StreamSplit]],
        owner: String?
    ) throws(ConnectorError) -> [StreamSplit] {
        let sources = members.compactMap { $0 as? DatabaseSource }
        let restored: [StreamSplit?] = zip(sources, known).map { source, restored in
            restored.first { DatabaseBookmark($0.name)?.table == source.table }
        }
        let splits: [StreamSplit] = restored.compactMap(\.self)
        if self.separateTable != nil, let read = splits.first(where: { $0.position > 0 }),
            let slot = DatabaseBookmark(read.name)?.slot
        {
            return try zip(sources, restored).map { source, split throws(ConnectorError) in
                if let split, split.position > 0 { split } else { try source.newSplit(in: slot, mayFail: true) }
            }
        }
        // A job that resumes needs no connection here, so that it waits for an unavailable server like a running one.
        if splits.count == sources.count { return splits }
        guard self.separateTable != nil || !known.joined().contains(where: { DatabaseBookmark($0.name) != nil }) else {
            throw Database.snapshotFailure("a table was not part of the job's snapshot")
        }
        let slot = owner.map(Self.slotName) ?? "\(DatabaseBookmark.temporaryPrefix)\(SystemEntropy().next())"
        return try sources.map { source throws(ConnectorError) in try source.newSplit(in: slot, mayFail: false) }
    }

    private func newSplit(in slot: String, mayFail: Bool) throws(ConnectorError) -> StreamSplit {
        let database = try self.client.read()
        let (columns, count) = (
            database.tables[self.table]?.names ?? [], database.tables[self.table]?.rewriteCount ?? 0
        )
        let bookmark = DatabaseBookmark(table: self.table, slot: slot, rewriteCount: count, columns: columns)
        do { _ = try self.positions(in: database, since: bookmark) } catch {
            guard mayFail else { throw error }
            self.separateTable?.fail(because: error.message)
        }
        return StreamSplit(name: bookmark.name, position: 0)
    }

    private static func slotName(of owner: String) -> String {
        let valid: [Character] = owner.lowercased().suffix(48).map { $0.isLetter || $0.isNumber ? $0 : "_" }
        return "weir_job_\(String(valid))"
    }

    /// Returns the positions of the query's columns, or throws if they are not those of the snapshot.
    func positions(in database: Database, since bookmark: DatabaseBookmark) throws(ConnectorError) -> [Int] {
        guard let fields = self.fields else { throw self.onlyForStreams }
        let positions = try database.positions(of: fields, in: self.table)
        guard database.tables[self.table]?.rewriteCount == bookmark.rewriteCount else {
            throw Database.snapshotFailure("\(self.table) has been rewritten")
        }
        for (field, position) in zip(fields, positions) where bookmark.columns.firstIndex(of: field.name) != position {
            let problem =
                position < bookmark.columns.count
                ? "has been replaced by another column" : "was added after the snapshot"
            throw Database.snapshotFailure("the column \"\(field.name)\" of \(self.table) \(problem)")
        }
        return positions
    }

    func makeReaders(
        of members: [any TransactionalSource],
        scratchDirectory: String?,
        wake: @escaping @Sendable () -> Void
    ) -> [any TransactionalReader] {
        let group = DatabaseReader.Group(members.compactMap { $0 as? DatabaseSource }, wake: wake)
        return members.indices.map { DatabaseReader($0, of: group) }
    }

    private var onlyForStreams: ConnectorError { Database.failure("only a SQL stream can read its changes") }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] { throw self.onlyForStreams }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        throw self.onlyForStreams
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw self.onlyForStreams
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.onlyForStreams
    }
}
