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
    let acceptsJSON: Bool
    private let chosenResponse: UnsentResponse?
    let monitor = SlotMonitor()
    private let separation = Separation()
    let probe = ProbeRequest()

    /// A request to read the end of the log before the next regular probe.
    final class ProbeRequest: Sendable {
        let isPending = Atomic(false)
    }

    private final class Separation: Sendable {
        let table = Mutex<(any SeparateTable)?>(nil)
    }

    init(_ call: ConnectorSettings, server: PostgresServer, schema: RowSchema?) {
        self.server = server
        self.table = call.texts.first ?? ""
        self.slot = call.text("slot")
        self.publication = call.text("publication")
        self.schema = schema
        self.acceptsJSON = call.text("json") != nil
        self.chosenResponse = call.text("unsent-changes").flatMap(UnsentResponse.init)
    }

    /// A query applies a truncation like any other change, whereas a program may count the rows a second time.
    var unsentResponse: UnsentResponse {
        self.separateTable != nil ? .report : self.chosenResponse ?? (self.schema == nil ? .stop : .snapshot)
    }

    var summary: String { "the changes of \(self.table) in the PostgreSQL database \(self.server)" }

    var sourceCapabilities: SourceCapabilities {
        SourceCapabilities {
            ($0.transactions, $0.logWarnings, $0.pace, $0.release) = (self, self.logWarnings, self.pace, self.release)
            $0.checkDiscovery = self.checkCatalogs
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

    var separateTable: (any SeparateTable)? { self.separation.table.withLock { $0 } }

    func separate(as table: any SeparateTable) { self.separation.table.withLock { $0 = table } }

    func discoverLaterSplits() -> [StreamSplit] { [] }

    @Sendable private func checkCatalogs() throws(ConnectorError) {
        self.monitor.refresh()
        guard let gap = self.monitor.gap, self.separateTable == nil else { return }
        throw gap.connectorError("read the changes of the PostgreSQL database \(self.server)")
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
