internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import RecordCodecs
internal import Synchronization
internal import TableKit
internal import WireFormat

/// The sink of a stream, which adds one snapshot for each checkpoint that has output.
final class IcebergStreamSink: RowStreamSink, ExactlyOnceSink, CapableSink {
    private static let intervalMillisecondsDefault: Int64 = 60_000

    private let target: SinkTarget
    private let queue = Mutex<TimedCommits?>(nil)

    init(_ target: SinkTarget) { self.target = target }

    deinit { self.abortStream() }

    var summary: String { self.target.address.description }

    var sinkCapabilities: SinkCapabilities {
        .init {
            ($0.probe, $0.checkpointInterval) = (self.probe, self.checkpointInterval)
            $0.writerMarkers = WriterMarkers(writer: self.writer, record: self.record)
            $0.staging = DeliveryStaging(ticket: self.tableUUID, reaches: self.reaches)
        }
    }
    var recordForm: OutputForm { .lines }

    /// A stream with checkpoints always commits exactly once, because that costs nothing more.
    var wantsExactlyOnce: Bool? { self.target.address.call.boolean("exactly-once") == true ? true : nil }

    func checkpointInterval(requested: Int64?) -> Int64 {
        let own = self.target.address.call.duration("commit-interval").map { Int64(min($0 / .milliseconds(1), 1e12)) }
        return [own, requested].compactMap(\.self).max() ?? Self.intervalMillisecondsDefault
    }

    func makeEncoder() -> any RowEncoder { FrameEncoder(self.target) }
    func prepareStream() throws(ConnectorError) { try self.target.prepare() }

    /// Requires the table, because a new one would lack the stream's earlier rows.
    func resumeStream(keeping tokens: [String]) throws(ConnectorError) {
        try self.target.writing { () throws(QueryError) in _ = try self.target.check(self.target.table()) }
    }

    func commitEpoch(_ tokens: [String]) throws(ConnectorError) { try self.queue.withLock { $0 }?.commit() }
    func abortStream() { self.queue.withLock { $0.take() }?.close() }

    func endStream() throws(ConnectorError) {
        defer { self.abortStream() }
        try self.commitEpoch([])
    }

    func makeDelivery(_ identity: DeliveryIdentity) -> any StreamDelivery {
        SnapshotDelivery(self.target, key: CommitMarker.streamPrefix + identity.markerGroup)
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        try self.queue.withLock { known throws(ConnectorError) -> TimedCommits in
            let queue =
                if let known { known } else {
                    try TimedCommits(self.target, intervalMilliseconds: self.checkpointInterval(requested: nil))
                }
            known = queue
            return queue
        }.makeWriter(wake: wake)
    }

    private func tableUUID() throws(ConnectorError) -> String {
        try self.target.writing { () throws(QueryError) in try self.target.table().metadata.uuid }
    }

    /// Returns whether this process sees the table, and the files that it writes are where the manager expects them.
    private func reaches(_ uuid: String) throws(ConnectorError) -> Bool {
        guard let table = try? self.target.address.catalog.table(), table.metadata.uuid == uuid else { return false }
        if ObjectURL(table.metadata.location) != nil { return true }
        // A copy of a directory has the table's UUID too, which the manager notices before it commits.
        return !table.path.isEmpty && (try? table.files.exists(table.path)) == true
    }

    func probe(within timeout: Duration) throws(ConnectorError) {
        let end = ContinuousClock.now + timeout
        do throws(QueryError) {
            try ConnectorCaller(isCancelled: { .now > end }).run { () throws(QueryError) in
                let table = try self.target.address.catalog.table()
                _ = try table.files.exists(table.path.isEmpty ? table.metadata.location : table.path)
            }
        } catch {
            guard .now > end || error.cause == .transient else { return }
            throw ConnectorError(
                .external,
                retry: .after(.seconds(1)),
                "\(self.target.action): its catalog or its store does not respond"
            )
        }
    }
}

/// The markers of the runs that have written the table, which are properties that a run sets with its snapshots.
extension IcebergStreamSink {
    private static let inputPrefix: String = "weir.input."

    @Sendable private func writer(of input: String) throws(ConnectorError) -> Int64? {
        let metadata = try self.target.writing { () throws(QueryError) in try self.target.table().metadata }
        let current: JSONValue? = metadata.document["snapshots"]?.arrayElements?.first {
            $0["snapshot-id"]?.integerValue == metadata.currentSnapshotID
        }
        guard let current, current["summary"]?["total-records"]?.integerValue != 0 else { return nil }
        return metadata.properties[Self.inputPrefix + input].flatMap { Int64($0) }
    }

    @Sendable private func record(_ input: String, writer: Int64) {
        self.target.writerProperties.withLock { $0[Self.inputPrefix + input] = String(writer) }
    }
}

/// The delivery of checkpointed rows.
///
/// A catalog cannot make a commit depend on a property, so opening fences nothing. Instead, each commit requires its
/// parent snapshot, and a run stops if it finds a marker that it has neither read at its start nor written.
final class SnapshotDelivery: CapableDelivery {
    private final class Interruption: Sendable {
        let isRequested = Atomic(false)
    }

    private let target: SinkTarget
    private let key: String
    private let interruption = Interruption()
    private var isOpen = false
    private var marker: String?

    /// The files of the checkpoint whose commit has failed, which a retry does not write again.
    private var pending: (checkpoint: Int64, files: StagedFiles, marker: CommitMarker)?

    /// Whether an attempt of this run or of an earlier one may have left files for the next checkpoint.
    private var mayHaveFailed = true

    /// The other processes that write files for the current delivery.
    private var parts: StagedParts?

    init(_ target: SinkTarget, key: String) { (self.target, self.key) = (target, key) }

    private var catalog: any Catalog { self.target.address.catalog }

    var deliveryCapabilities: DeliveryCapabilities {
        .init { ($0.peek, $0.stage, $0.include) = (self.peek, self.stagePart, { self.parts = $0 }) }
    }

    private func call<Value>(_ body: () throws(QueryError) -> Value) throws(ConnectorError) -> Value {
        let (outer, interruption) = (ConnectorCaller.current, self.interruption)
        let caller = ConnectorCaller(warn: outer?.warn) {
            interruption.isRequested.load(ordering: .acquiring) || outer?.isCancelled() == true
        }
        return try self.target.writing { () throws(QueryError) in try caller.run(body) }
    }

    private func storedMarker() throws(QueryError) -> String? { try self.catalog.table().metadata.properties[self.key] }

    func peek() throws(ConnectorError) -> Int64? {
        try self.call { () throws(QueryError) in try CommitMarker.checkpoint(in: self.storedMarker()) }
    }

    func open() throws(ConnectorError) -> Int64? {
        try self.call { () throws(QueryError) in
            let table = try self.catalog.table()
            try SnapshotMarker(streamKey: self.key).check(table, in: self.catalog)
            (self.marker, self.isOpen) = (table.metadata.properties[self.key], true)
            return try CommitMarker.checkpoint(in: self.marker)
        }
    }

    /// Does nothing, because a property does not expire.
    func renew() {}

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        if !self.isOpen { _ = try self.open() }
        return try self.call { () throws(QueryError) in
            let delivered = try CommitMarker.checkpoint(in: self.marker) ?? 0
            guard delivered < checkpoint else {
                return delivered == checkpoint ? .wasDelivered : .markerAbove(delivered)
            }
            guard delivered >= recorded ?? 0 else { throw QueryError.markerChanged(self.key) }
            let followsFailure = exchange(&self.mayHaveFailed, with: true)
            if self.pending?.checkpoint != checkpoint { try self.stage(checkpoint, records) }
            do throws(QueryError) {
                if let pending = self.pending { try pending.files.commit(to: self.catalog, marker: pending.marker) }
            } catch {
                if error.code == SchemaChange.code { self.pending = nil }
                throw error
            }
            let done = self.pending.take()
            (self.marker, self.mayHaveFailed) = (done?.marker.value, false)
            if followsFailure {
                ConnectorCaller.cleaningUp { try done?.files.attempt.removeFailed(from: self.catalog) }
            }
            return .delivered
        }
    }

    private func stage(_ checkpoint: Int64, _ records: () throws(ConnectorError) -> OutputBlock?) throws(QueryError) {
        let table = try self.catalog.table()
        let attempt = CommitAttempt(stream: self.key, checkpoint: checkpoint, in: table.metadata)
        do { try self.parts?.start(attempt.ticket) } catch { throw QueryError(error) }
        var (files, digest) = try self.write(records, to: table, attempt: attempt)
        let receipts: [String]
        do { receipts = try self.parts?.finish() ?? [] } catch { throw QueryError(error) }
        for receipt in receipts {
            let fields = receipt.unicodeScalars.split(separator: " ", maxSplits: 2).map {
                String(String.UnicodeScalarView($0))
            }
            guard fields.count == 3, let part = UInt64(fields[0]), let bytes = Int64(fields[1]) else {
                throw .damaged("a worker's list of data files is invalid")
            }
            digest &+= part
            try files.add([SinkPart(partition: 0, attempt: 0, bytes: bytes, token: fields[2])])
        }
        if !receipts.isEmpty { try files.checkAreVisible(in: table) }
        let marker = CommitMarker(stream: self.key, from: self.marker, checkpoint: checkpoint, digest: digest)
        self.pending = (checkpoint, files, marker.adding(self.target.writerProperties.withLock { $0 }))
    }

    /// Writes a worker's data files for the snapshot in the ticket, and returns their digest, size and manifests.
    private func stagePart(
        _ ticket: String,
        _ records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> String {
        try self.call { () throws(QueryError) in
            guard let attempt = CommitAttempt(ticket: ticket) else {
                throw .damaged("the ID of the snapshot is invalid")
            }
            let (files, digest) = try self.write(records, to: self.catalog.table(), attempt: attempt)
            return "\(digest) \(files.byteCount) \(try files.token())"
        }
    }

    private func write(
        _ records: () throws(ConnectorError) -> OutputBlock?,
        to table: LoadedTable,
        attempt: CommitAttempt
    ) throws(QueryError) -> (files: StagedFiles, digest: UInt64) {
        let writer = FrameWriter(table, fields: self.target.fields, attempt: attempt, hasDigest: true)
        defer { writer.discard() }
        while let block = try Result(catching: records).mapError({ QueryError($0) }).get() {
            guard ConnectorCaller.current?.isCancelled() != true else { throw .cancelled }
            try block.withFrames(writer.write)
        }
        return (try writer.finish(), writer.digest ?? 0)
    }

    func interrupt() { self.interruption.isRequested.store(true, ordering: .releasing) }
    func close() { self.interrupt() }
}
