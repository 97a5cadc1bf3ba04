internal import Columns
internal import ConnectorKit
internal import Platform
internal import PythonProcess
internal import PythonProtocol
internal import StreamFormats
internal import Locks
internal import RecordCodecs
internal import TableKit
internal import WireFormat

/// A Python sink, which receives each checkpoint in one transaction if its class has transactions.
final class PythonStreamSink: RowStreamSink, ExactlyOnceSink {
    let records: ChangeRecords
    let wantsExactlyOnce: Bool?
    fileprivate let owner: PythonClass
    fileprivate let schema: RowSchema

    init(_ owner: PythonClass, _ schema: RowSchema) throws(QueryError) {
        let isTransactional: Bool = try owner.methods(needing: ["write", "flush"]).isSuperset(of: [
            "commit", "last_committed",
        ])
        guard isTransactional || owner.call.boolean("exactly-once") != true else {
            let help: String = "add the methods last_committed and commit, or remove the option"
            throw QueryError("unsupported", "\(owner.subject) cannot be written exactly once", help: help)
        }
        (self.owner, self.schema, self.records) = (owner, schema, ChangeRecords(schema))
        self.wantsExactlyOnce = isTransactional ? owner.call.boolean("exactly-once") : false
    }

    var summary: String {
        "python \(self.owner.code.target) (\(self.wantsExactlyOnce == false ? "at least once" : "exactly once with checkpoints"))"
    }

    var recordForm: OutputForm { .messages }

    func makeEncoder() -> any RowEncoder { ChangeRecordEncoder(self.records) }

    /// Constructs the class, so that wrong properties fail the job before it has read anything.
    func prepareStream() throws(ConnectorError) {
        do { _ = try PythonInstance(self.owner, schema: self.schema) } catch { throw self.owner.connectorError(error) }
    }

    func makeDelivery(_ identity: DeliveryIdentity) -> any StreamDelivery { PythonDelivery(self, identity.markerGroup) }

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        PythonWriter(self, wake: wake)
    }
}

extension PythonInstance {
    fileprivate func write(_ block: OutputBlock, _ records: ChangeRecords) throws(PythonFailure) {
        for start in stride(from: 0, to: block.count, by: ColumnBatch.rowLimit) {
            let writer: ArrowWriter = try records.body(
                start..<min(start + ColumnBatch.rowLimit, block.count),
                of: block
            )
            defer { extendLifetime(writer) }
            try self.request("write", body: writer.output.bytes)
        }
    }
}

/// The sink of a batch job, which collects the rows in temporary files and passes them to one instance of the class.
struct PythonBatchSink: RowSink, ForwardingSink {
    let base: any Sink
    private let records: ChangeRecords

    init(_ sink: PythonStreamSink) {
        self.records = sink.records
        self.base = SpooledSink(sink) {
            { frames, block in for frame in frames { ChangeRecordEncoder.append(frame.1, to: block) } }
        }
    }

    func makeEncoder() -> any TableEncoder { ChangeRecordEncoder(self.records) }
}

/// The delivery of checkpointed output.
///
/// After a failure, the process ends, which abandons its transaction.
private final class PythonDelivery: CapableDelivery {
    private final class Flag: Sendable {
        let isSet = Atomic<Bool>(false)
    }

    private let sink: PythonStreamSink
    private let identity: JSONValue
    private let interruption = Flag()
    private var instance: PythonInstance?

    init(_ sink: PythonStreamSink, _ identity: String) { (self.sink, self.identity) = (sink, .string(identity)) }

    var deliveryCapabilities: DeliveryCapabilities { .init { $0.peek = self.open } }

    private func withInstance<Value>(
        _ body: (PythonInstance) throws(PythonFailure) -> Value
    ) throws(ConnectorError) -> Value {
        let isInterrupted: @Sendable () -> Bool = { [interruption] in interruption.isSet.load(ordering: .relaxed) }
        do throws(PythonFailure) {
            guard !isInterrupted() else { throw PythonFailure(.cancelled, "") }
            let instance: PythonInstance =
                if let known = self.instance.take() { known } else {
                    try PythonInstance(self.sink.owner, schema: self.sink.schema, isInterrupted: isInterrupted)
                }
            let value: Value = try body(instance)
            self.instance = instance
            return value
        } catch {
            throw self.sink.owner.connectorError(error)
        }
    }

    private func marker(_ instance: PythonInstance) throws(PythonFailure) -> Int64? {
        switch try instance.request("last-committed", ["identity": self.identity]).header[member: "checkpoint"] {
        case .integer(let checkpoint)?: return checkpoint
        case .null?: return nil
        default: throw .malformed("the last checkpoint is not an integer")
        }
    }

    func open() throws(ConnectorError) -> Int64? { try self.withInstance(self.marker) }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        var unreadable: ConnectorError?
        do throws(ConnectorError) {
            return try self.withInstance { instance throws(PythonFailure) in
                let marker: Int64? = try self.marker(instance)
                if let marker, marker >= checkpoint {
                    return marker == checkpoint ? .wasDelivered : .markerAbove(marker)
                }
                if let recorded, marker ?? 0 < recorded { return .markerMissing }
                while true {
                    let block: OutputBlock?
                    do throws(ConnectorError) { block = try records() } catch {
                        unreadable = error
                        throw PythonFailure(.cancelled, "")
                    }
                    guard let block else { break }
                    try instance.write(block, self.sink.records)
                }
                let previous: JSONValue = marker.map { .integer($0) } ?? .null
                try instance.request(
                    "commit",
                    ["identity": self.identity, "checkpoint": .integer(checkpoint), "previous": previous]
                )
                return .delivered
            }
        } catch {
            if let unreadable { throw unreadable }
            throw error
        }
    }

    /// Does nothing, because a marker must not expire.
    func renew() {}

    func interrupt() { self.interruption.isSet.store(true, ordering: .relaxed) }

    /// Leaves the process to end with this object, because a call that a stopped job gave up may still use it.
    func close() { self.interrupt() }
}

/// The writer of one subtask without transactions, whose thread calls the class.
// SAFETY: a block is used only under the lock, or by the thread after it has taken the block.
private final class PythonWriter: StreamWriter, @unchecked Sendable {
    private struct State {
        /// The numbers of the records that have been accepted, that must be flushed, and that have been flushed.
        var acceptedCount: Int = 0
        var wantedCount: Int = 0
        var flushedCount: Int = 0
        var failure: ConnectorError?
    }

    /// The size of the waiting records at which the writer accepts no more.
    private static let bytesLimit: Int = 4 << 20

    /// The time after which written records are flushed even without a checkpoint.
    private static let flushMilliseconds: Int64 = 1_000

    private let sink: PythonStreamSink
    private let wake: @Sendable () -> Void
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let isClosed = Atomic<Bool>(false)
    private var waiting = OutputBlock()
    private var isStarted: Bool = false

    init(_ sink: PythonStreamSink, wake: @escaping @Sendable () -> Void) { (self.sink, self.wake) = (sink, wake) }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        if first < records.count, !exchange(&self.isStarted, with: true) {
            do { try DetachedThread.start(name: "py-sink", body: self.run) } catch {
                throw ConnectorError(.external, retry: .after(.seconds(1)), "\(error)")
            }
        }
        defer { self.wakeup.signal() }
        return try self.state.withLock { state throws(ConnectorError) in
            if let failure = state.failure { throw failure }
            guard self.waiting.byteCount < Self.bytesLimit else { return 0 }
            for index in first..<records.count { self.waiting.append(index, of: records) }
            state.acceptedCount += records.count - first
            return records.count - first
        }
    }

    func flush() throws(ConnectorError) -> Bool {
        defer { self.wakeup.signal() }
        return try self.state.withLock { state throws(ConnectorError) in
            if let failure = state.failure { throw failure }
            state.wantedCount = state.acceptedCount
            return state.flushedCount == state.acceptedCount
        }
    }

    func close() {
        self.isClosed.store(true, ordering: .releasing)
        self.wakeup.signal()
    }

    @Sendable private func run() {
        let clock = SystemMonotonicClock()
        do throws(PythonFailure) {
            let instance = try PythonInstance(self.sink.owner, schema: self.sink.schema) {
                self.isClosed.load(ordering: .acquiring)
            }
            var (block, flushedAt): (OutputBlock, Int64) = (OutputBlock(), clock.milliseconds)
            while !self.isClosed.load(ordering: .acquiring) {
                block.removeAll()
                let state: State = self.state.withLock { state in
                    swap(&block, &self.waiting)
                    return state
                }
                try instance.write(block, self.sink.records)
                let isDue: Bool =
                    state.wantedCount > state.flushedCount || clock.milliseconds - flushedAt >= Self.flushMilliseconds
                let flushes: Bool = isDue && state.acceptedCount > state.flushedCount
                if flushes {
                    try instance.request("flush")
                    self.state.withLock { $0.flushedCount = state.acceptedCount }
                    flushedAt = clock.milliseconds
                }
                if flushes || block.count > 0 {
                    self.wake()
                } else {
                    self.wakeup.wait(milliseconds: Self.flushMilliseconds)
                }
            }
        } catch {
            self.state.withLock { $0.failure = self.sink.owner.connectorError(error) }
            if !self.isClosed.load(ordering: .acquiring) { self.wake() }
        }
    }
}
