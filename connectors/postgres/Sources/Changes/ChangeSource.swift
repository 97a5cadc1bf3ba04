internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Platform
internal import Synchronization
internal import TableKit

/// The snapshot and the later changes of one table.
struct ChangeSource: TransactionalSource, CapableSource {
    let server: PostgresServer
    let table: String
    let slot: String?
    let publication: String?

    /// The fields that a query reads, or nil for FluentAI records.
    let schema: RowSchema?
    private let monitor = SlotMonitor()
    let probe = ProbeRequest()

    /// A request to read the end of the log before the next regular probe.
    final class ProbeRequest: Sendable {
        let isPending = Atomic(false)
    }

    init(_ call: ConnectorSettings, server: PostgresServer, schema: RowSchema?) {
        self.server = server
        self.table = call.texts.first ?? ""
        self.slot = call.text("slot")
        self.publication = call.text("publication")
        self.schema = schema
    }

    var summary: String { "the changes of \(self.table) in the PostgreSQL database \(self.server)" }

    var sourceCapabilities: SourceCapabilities {
        SourceCapabilities {
            ($0.transactions, $0.logWarnings, $0.pace, $0.release) = (self, self.logWarnings, self.pace, self.release)
        }
    }

    /// All tables form one group, because only the servers know whether two URLs refer to the same database.
    var group: String { "postgres" }
    var retainedBytes: Int64? { self.monitor.retainedBytes }
    var discoveryMilliseconds: Int64 { 2_000 }

    func pace(freshnessMilliseconds: Int64, isResting: Bool) {
        self.probe.isPending.store(!isResting, ordering: .relaxed)
    }

    func title(ofSplit name: String) -> String { TableBookmark(name)?.table ?? name }

    func logWarnings(to log: @escaping @Sendable (String) -> Void) {
        self.monitor.logWarnings(to: ConnectorCaller.current?.warn ?? log)
    }

    var fingerprint: [String: UInt64] { self.monitor.fingerprint }

    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void) {
        self.monitor.compare(with: fingerprint, reporting: report)
    }

    func discoverLaterSplits() -> [StreamSplit] {
        self.monitor.refresh()
        return []
    }

    func discoverSplits(
        of members: [any TransactionalSource],
        known: [[StreamSplit]],
        owner: String?
    ) throws(ConnectorError) -> [StreamSplit] {
        let sources = members.compactMap { $0 as? ChangeSource }
        var restored: [StreamSplit?] = []
        for (source, splits) in zip(sources, known) {
            // The unnamed members of a union all receive the same splits.
            let own = splits.filter { TableBookmark($0.name)?.table == source.table }.sorted {
                (TableBookmark($0.name)?.slot.number ?? 0) < (TableBookmark($1.name)?.slot.number ?? 0)
            }
            restored.append(own.first { !restored.contains($0) } ?? own.first)
        }
        // A job that resumes needs no connection here, so that it waits for an unavailable server like a running one.
        var splits = restored.compactMap(\.self)
        if let added = restored.firstIndex(of: nil) {
            guard splits.isEmpty, !known.joined().contains(where: { TableBookmark($0.name) != nil }) else {
                throw PostgresError(needingSnapshot: "the table was not part of the job's snapshot")
                    .connectorError("read \(sources[added].summary)")
            }
            splits = try Self.bookmarks(of: sources, owner: owner).map {
                StreamSplit(name: $0.name, position: LogPosition.beforeSnapshot)
            }
        }
        let tables = zip(sources, splits.compactMap { TableBookmark($0.name) }).map { (source: $0, bookmark: $1) }
        let unread = splits.filter { $0.position == LogPosition.beforeSnapshot }.compactMap {
            TableBookmark($0.name)?.slot
        }
        do { try self.monitor.watch(tables, unread: unread) } catch {
            throw error.connectorError("resume from the checkpoint")
        }
        return splits
    }

    /// Assigns one slot to the tables of each database, after checking everything that a new job needs.
    private static func bookmarks(of sources: [ChangeSource], owner: String?) throws(ConnectorError) -> [TableBookmark]
    {
        var databases: [[String]] = []
        var bookmarks: [Int: TableBookmark] = [:]
        var current = sources[0]
        do throws(PostgresError) {
            for source in sources {
                current = source
                let connection = try PostgresConnection.forCatalog(of: source.server)
                try databases.append([connection.requireReplication(on: source.server)] + connection.databaseIdentity())
            }
            for first in sources.indices where bookmarks[first] == nil {
                current = sources[first]
                let indexes = sources.indices.filter { databases[$0] == databases[first] }
                let members = indexes.map { sources[$0] }
                let name = owner.map { members.compactMap(\.slot).first ?? self.slotName(of: $0, number: first) }
                let slot = TableBookmark.Slot(
                    name: name ?? self.temporarySlotName(),
                    system: databases[first][0],
                    number: first
                )
                bookmarks.merge(zip(indexes, try self.bookmarks(of: members, sharing: slot))) { $1 }
            }
        } catch {
            throw error.connectorError("read the changes of the PostgreSQL database \(current.server)")
        }
        return sources.indices.compactMap { bookmarks[$0] }
    }

    private static func bookmarks(
        of members: [ChangeSource],
        sharing slot: TableBookmark.Slot
    ) throws(PostgresError) -> [TableBookmark] {
        let publications = Set(members.compactMap(\.publication))
        guard Set(members.compactMap(\.slot)).count <= 1, publications.count <= 1 else {
            throw PostgresError(
                "its tables name different slots or publications, but they must share one of each to see whole transactions",
                help: "use the same names for all of them, or omit these options"
            )
        }
        let connection = try PostgresConnection.forCatalog(of: members[0].server)
        let tables = try members.map { member throws(PostgresError) in
            let table = try CapturedTable(named: member.table, connection)
            try connection.requireSnapshot(of: table.relation, table.layout(for: member.schema))
            return table
        }
        try connection.requireSeparate(tables)
        try connection.requirePublication(publications.first, for: tables)
        try connection.requireCapacity(for: slot)
        return try zip(members, tables).map { member, table throws(PostgresError) in
            TableBookmark(
                table: member.table,
                slot: slot,
                oid: table.relation.oid,
                categories: table.categories,
                columnDigests: try table.columnDigests(for: member.schema)
            )
        }
    }

    func canShareLog(with others: [any TransactionalSource]) throws(ConnectorError) -> Bool {
        let names = others.compactMap { $0 as? ChangeSource }.filter {
            $0.server.description == self.server.description
        }.map(\.table)
        do throws(PostgresError) {
            let connection = try PostgresConnection.forCatalog(of: self.server)
            let oid = try connection.relation(named: self.table).oid
            let query = """
                SELECT relid::oid FROM pg_partition_tree(\(oid)::oid) UNION SELECT relid::oid FROM pg_partition_ancestors(\(oid)::oid)
                """
            let related = Set(try connection.rows(query, width: 1).compactMap { UInt32($0[0]) }).subtracting([oid])
            return related.isEmpty
                || related.isDisjoint(with: names.compactMap { try? connection.relation(named: $0).oid })
        } catch {
            throw error.connectorError("read \(self.summary)")
        }
    }

    /// Returns a valid name that ends with the unique end of `owner`.
    private static func slotName(of owner: String, number: Int) -> String {
        let valid = owner.lowercased().suffix(48).map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" }
        return "\(TableBookmark.Slot.prefix)job_\(String(valid))" + (number == 0 ? "" : "_\(number)")
    }

    func release(owner: String) throws(ConnectorError) {
        let pattern = Quoted.literal("^\(TableBookmark.Slot.prefix)job_.*\(owner)(_[0-9]+)?$")
        do throws(PostgresError) {
            let connection = try PostgresConnection.forCatalog(of: self.server)
            try connection.execute(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                    + "WHERE database = current_database() AND slot_name ~ \(pattern)"
            )
            let publications = "SELECT pubname FROM pg_publication WHERE pubname ~ \(pattern)"
            for row in try connection.rows(publications, width: 1) { try connection.dropUnusedPublications(of: row[0]) }
            // A worker that is still reading its snapshot keeps the publication, and may yet create the slot.
            if let name = try connection.value(publications) { throw PostgresError("\(name) is still in use") }
        } catch {
            throw error.connectorError("drop a replication slot in the PostgreSQL database \(self.server)")
        }
    }

    static func temporarySlotName() -> String {
        TableBookmark.Slot.temporaryPrefix + String(SystemEntropy().next(), radix: 36)
    }

    func makeReaders(
        of members: [any TransactionalSource],
        scratchDirectory: String?,
        wake: @escaping @Sendable () -> Void
    ) -> [any TransactionalReader] {
        let directory = scratchDirectory ?? LocalScratchSpace.standardDirectory
        let group = ChangeGroup(members.compactMap { $0 as? ChangeSource }, scratchDirectory: directory, wake: wake)
        return members.indices.map { ChangeReader($0, of: group) }
    }

    // MARK: Other uses

    private var onlyForStreams: ConnectorError {
        PostgresError(
            "they can only be the input of a stream",
            help: "read the current rows with postgres-table, or with connector = 'postgres'"
        )
        .connectorError("read \(self.summary)")
    }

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

extension PostgresConnection {
    /// Throws if one table is a partition of another, under whose name alone the server would publish its changes.
    fileprivate func requireSeparate(_ tables: [CapturedTable]) throws(PostgresError) {
        for parent in tables.map(\.relation) where parent.kind == "p" {
            let parts = try self.rows(CapturedTable.tree(of: [parent.oid]), width: 1)
            guard let part = tables.map(\.relation).first(where: { $0 != parent && parts.contains(["\($0.oid)"]) })
            else { continue }
            throw PostgresError("\(part) is a partition of \(parent)", help: "read only \(parent), and filter its rows")
        }
    }
}
