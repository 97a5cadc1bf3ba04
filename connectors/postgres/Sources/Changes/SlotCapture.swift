internal import Columns
internal import ConnectorKit

/// The tables that a job reads through one slot.
struct SlotCapture: Sendable {
    struct Member: Sendable {
        /// The position among all tables of the slot, by which pages and errors name the table.
        let index: Int
        let source: ChangeSource
        let bookmark: TableBookmark
    }

    private(set) var members: [Member]

    /// The temporary slot from which the members are read until they can join the job's other tables.
    private var joiningSlot: TableBookmark.Slot?

    init(_ tables: [(source: ChangeSource, bookmark: TableBookmark)]) {
        self.members = tables.enumerated().map { Member(index: $0, source: $1.source, bookmark: $1.bookmark) }
    }

    var server: PostgresServer { self.members[0].source.server }
    var slot: TableBookmark.Slot { self.joiningSlot ?? self.members[0].bookmark.slot }
    var tables: [UInt32] { self.members.map(\.bookmark.oid) }
    var isJoining: Bool { self.joiningSlot != nil }

    /// Whether a table can join the others later, and fail without them.
    var isSeparable: Bool { self.members[0].source.separateTable != nil }

    /// Whether the slot advances with every transaction, because no checkpoint can resume from it.
    ///
    /// A slot for joining never advances, so that its connection cannot become a synchronous standby.
    var confirmsAtOnce: Bool { self.slot.isTemporary && !self.isJoining }

    /// The publication that the program names, which Weir neither changes nor drops.
    var namedPublication: String? { self.members.lazy.compactMap(\.source.publication).first }
    var publication: String { self.namedPublication ?? self.ownPublication }
    var ownPublication: String { TableBookmark.Slot.publication(of: self.members[0].bookmark.slot.name) }

    /// Returns the columns of a table that queries read, or nil if it is read as records.
    func columns(of table: UInt32) -> [String]? {
        let schemas: [RowSchema?] = self.members.filter { $0.bookmark.oid == table }.map(\.source.schema)
        return schemas.contains(nil) ? nil : schemas.flatMap { $0?.fields ?? [] }.map(\.name)
    }

    /// Returns the most cautious of the responses that the readers of a table have.
    func response(of table: UInt32) -> UnsentResponse {
        let responses: [UnsentResponse] = self.members.filter { $0.bookmark.oid == table }.map(\.source.unsentResponse)
        return [.report, .stop, .snapshot].first(where: responses.contains) ?? .ignore
    }

    /// Reads the fingerprints of the tables that are read again after an unsent change.
    func fingerprints(_ connection: PostgresConnection) throws(PostgresError) -> [UInt32: CatalogFingerprint] {
        var found: [UInt32: CatalogFingerprint] = [:]
        for table in Set(self.tables) where self.response(of: table) == .snapshot {
            found[table] = try connection.fingerprint(
                of: table,
                columns: self.columns(of: table),
                publication: self.publication
            )
        }
        return found
    }

    func selecting(_ indexes: [Int]) -> SlotCapture {
        var selected = self
        selected.members.removeAll { !indexes.contains($0.index) }
        return selected
    }

    /// Returns the same tables with a new temporary slot.
    func joining() -> SlotCapture {
        var copy = self
        copy.joiningSlot = .init(
            name: ChangeSource.temporarySlotName(),
            system: self.slot.system,
            number: self.slot.number
        )
        return copy
    }

    /// Returns the current definitions of the tables, after checking that the job can continue with them.
    func open(_ connection: PostgresConnection) throws(PostgresError) -> [CapturedTable] {
        try self.members.map { member throws(PostgresError) in
            try PostgresError.concerning(member.index) { () throws(PostgresError) in
                let table = try CapturedTable(named: member.source.table, connection)
                try table.check(against: member.bookmark, member.source.schema)
                return table
            }
        }
    }

    /// Throws unless the publication sends all changes of the tables, which ``open(_:)`` has returned.
    func checkPublication(for tables: [CapturedTable], _ connection: PostgresConnection) throws(PostgresError) {
        guard self.isSeparable else { return try connection.checkPublication(self.publication, for: tables) }
        try connection.checkPublication(self.publication, for: [])
        for (member, table) in zip(self.members, tables) {
            try PostgresError.concerning(member.index) { () throws(PostgresError) in
                try connection.checkPublication(self.publication, for: [table])
            }
        }
    }
}
