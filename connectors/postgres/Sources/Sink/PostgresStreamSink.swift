internal import Columns
internal import ConnectorKit
internal import Synchronization
internal import TableKit

/// The sink of a stream, which applies the output of each checkpoint in one transaction.
final class PostgresStreamSink: RowStreamSink, ExactlyOnceSink, CapableSink {
    private let target: SinkTarget
    private let queue: Mutex<DirectQueue>

    init(_ target: SinkTarget) {
        self.target = target
        self.queue = Mutex(DirectQueue(target))
    }

    var summary: String { self.target.address.description }
    var sinkCapabilities: SinkCapabilities {
        let rows = WriterRows(target: self.target)
        let markers = WriterMarkers(writer: rows.writer, record: rows.record)
        return .init {
            ($0.probe, $0.constraints, $0.writerMarkers, $0.hasKey) = (self.probe, self, markers, self.hasKey)
        }
    }

    /// Returns whether every row is upserted, which is not certain if the server can generate a part of the key.
    @Sendable private func hasKey() throws(ConnectorError) -> Bool {
        let table: TargetTable
        do { table = try self.target.table() } catch { throw self.target.error(error) }
        let key: [Int] = table.schema.primaryKey
        return table.schema.isUpserted
            && !key.contains { table.columns[$0].hasDefault || table.columns[$0].isGenerated }
    }

    var recordForm: OutputForm { .lines }
    var wantsExactlyOnce: Bool? { self.target.address.call.boolean("exactly-once") }

    func makeEncoder() -> any RowEncoder { self.target.makeRowEncoder() }
    func prepareStream() throws(ConnectorError) {
        try self.target.prepare(isStream: true)
        // A stream that restarts in this process must not inherit the output or the failure of its previous run.
        self.queue.withLock { $0 = DirectQueue(self.target) }
    }

    func endStream() { self.queue.withLock { $0 }.finish() }
    func abortStream() { self.queue.withLock { $0 }.finish() }

    func makeDelivery(_ identity: DeliveryIdentity) -> any StreamDelivery {
        PostgresDelivery(self.target, id: identity.markerGroup)
    }

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        DirectWriter(self.queue.withLock { $0 }, wake: wake)
    }

    func probe(within timeout: Duration) throws(ConnectorError) {
        do {
            _ = try PostgresConnection(self.target.address.server) { waited throws(PostgresError) in
                if waited >= timeout { throw .disconnected("the server does not respond") }
            }
        } catch {
            throw self.target.error(error)
        }
    }
}

extension PostgresStreamSink: ConstrainedSink {
    func warnings(among sinks: [any ConstrainedSink]) throws(ConnectorError) -> [String] {
        let address = self.target.address
        do throws(PostgresError) {
            let table = try self.target.table()
            var others: [UInt32] = []
            for case let sink as PostgresStreamSink in sinks
            where sink !== self && sink.target.address.server.description == address.server.description {
                others.append(try sink.target.table().relation.oid)
            }
            let unlogged = """
                SELECT oid::regclass FROM pg_catalog.pg_class
                WHERE oid IN (\(CapturedTable.tree(of: [table.relation.oid]))) AND relkind = 'r' AND relpersistence = 'u' LIMIT 1
                """
            let query = """
                SELECT quote_ident(conname), confrelid::regclass FROM pg_catalog.pg_constraint
                WHERE conrelid = \(table.relation.oid) AND confrelid = ANY (ARRAY\(others)::oid[]) ORDER BY 1
                """
            return try address.outage.connected { connection throws(PostgresError) in
                var warnings = try connection.rows(query, width: 2).map {
                    "the foreign key from \(table.relation) to \($0[1]) can refuse valid changes and stop the job; "
                        + PostgresError.advice(forForeignKey: $0[0], of: "\(table.relation)")
                }
                if let name = try connection.value(unlogged) {
                    warnings.append(
                        "the table \(name) is unlogged, so a crash or a failover of the server empties it, and the job "
                            + "does not write those rows again; run ALTER TABLE \(name) SET LOGGED"
                    )
                }
                return warnings
            }
        } catch {
            throw self.target.error(error)
        }
    }
}

/// The delivery of checkpointed output, which the engine repeats after a transient error.
private final class PostgresDelivery: CapableDelivery {
    private final class Interruption: Sendable {
        let isRequested = Atomic(false)
    }

    private let target: SinkTarget
    private let session: MarkedSession
    private let interruption = Interruption()
    private var hasWarned = false

    init(_ target: SinkTarget, id: String) {
        self.target = target
        self.session = MarkedSession(target, id: id, isOfStream: true)
    }

    var deliveryCapabilities: DeliveryCapabilities { .init { $0.peek = self.peek } }

    private func call<Value>(waits: Bool, _ body: () throws(PostgresError) -> Value) throws(ConnectorError) -> Value {
        let (outer, interruption) = (ConnectorCaller.current, self.interruption)
        let caller = ConnectorCaller(warn: outer?.warn) {
            interruption.isRequested.load(ordering: .acquiring) || outer?.isCancelled() == true
        }
        do {
            return try caller.run { () throws(PostgresError) in
                guard !caller.isCancelled() else { throw .interrupted }
                return try waits ? self.target.address.outage.waiting(body) : body()
            }
        } catch {
            throw self.target.error(error)
        }
    }

    func peek() throws(ConnectorError) -> Int64? { try self.call(waits: true, self.session.peek) }
    func open() throws(ConnectorError) -> Int64? { try self.call(waits: true, self.session.open) }

    /// Only checks the marker, because it does not expire.
    func renew() throws(ConnectorError) { try self.call(waits: false, self.session.checkFence) }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        do {
            let outcome = try self.call(waits: false) { () throws(PostgresError) in
                try self.session.deliver(checkpoint, recorded: recorded) { text throws(PostgresError) in
                    do throws(ConnectorError) {
                        guard let block = try records() else { return false }
                        text.append(block)
                        return true
                    } catch {
                        throw PostgresError(error.message)
                    }
                }
            }
            self.hasWarned = false
            return outcome
        } catch {
            if let cause = error.cause as? PostgresError, cause.isTransient, !exchange(&self.hasWarned, with: true) {
                Outage.warn("waiting for PostgreSQL at \(self.target.address.server): \(cause.message)")
            }
            throw error
        }
    }

    func interrupt() { self.interruption.isRequested.store(true, ordering: .releasing) }

    /// Leaves the connection to be closed with this object, because a call that a stopped job gave up may still use it.
    func close() { self.interrupt() }
}
