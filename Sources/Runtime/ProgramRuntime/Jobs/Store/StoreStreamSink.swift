internal import ConnectorKit
internal import DataCore
internal import DataService
internal import JobExecution

/// A stream sink that writes to a map, a queue or an actor type.
struct StoreStreamSink: ExactlyOnceSink {
    let target: SinkTarget

    var summary: String { self.target.summary }
    var recordForm: OutputForm { .messages }
    var wantsExactlyOnce: Bool? { nil }
    var wantsTimeOrder: Bool { self.target.isQueue }

    func prepareStream() throws(ConnectorError) { _ = try self.routing() }

    private func routing() throws(ConnectorError) -> RecordRouting {
        try self.target.writing { () throws(StoreFailure) in try self.target.routing() }
    }

    func validate(_ records: OutputBlock, from first: Int) throws(ConnectorError) {
        let routing = try self.routing()
        try self.target.writing { () throws(StoreFailure) in
            for index in first..<records.count {
                let counts = unsafe records.withRecord(index) { key, value, _ in
                    unsafe (key: key?.count ?? 0, value: value?.count ?? 0)
                }
                try routing.check(keyCount: counts.key, valueCount: counts.value)
            }
        }
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        DirectWriter(self.target)
    }

    func makeDelivery(_ identity: DeliveryIdentity) throws(ConnectorError) -> any StreamDelivery {
        let interruption = StopFlag()
        let session = try self.target.writing { () throws(StoreFailure) in
            try self.target.makeSession(try SinkTarget.markerKey(identity.markerGroup)) { interruption.isRaised }
        }
        return StoreDelivery(self.target, session, interruption)
    }
}

/// A writer that delivers a stream's checkpointed output to the store.
private final class StoreDelivery: CapableDelivery {
    private let target: SinkTarget
    private let interruption: StopFlag
    private var session: SinkSession
    private(set) var partialCheckpoint: Int64?

    init(_ target: SinkTarget, _ session: SinkSession, _ interruption: StopFlag) {
        self.target = target
        self.session = session
        self.interruption = interruption
    }

    var deliveryCapabilities: DeliveryCapabilities {
        .init { ($0.peek, $0.partialCheckpoint) = (self.peek, { self.partialCheckpoint }) }
    }

    private func marker() throws(ConnectorError) -> SinkMarker {
        try self.target.writing { () throws(StoreFailure) in try self.session.open() }
    }

    func peek() throws(ConnectorError) -> Int64? {
        let marker = try self.target.writing { () throws(StoreFailure) in try self.session.peek() }
        return marker.map { max($0.completed, $0.partial) }
    }

    func open() throws(ConnectorError) -> Int64? {
        let marker = try self.marker()
        self.partialCheckpoint = marker.partial == 0 ? nil : marker.partial
        return marker.completed == 0 ? nil : marker.completed
    }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        let marker = try self.marker()
        let newest = max(marker.completed, marker.partial)
        if newest > checkpoint { return .markerAbove(newest) }
        if marker.completed == checkpoint { return .wasDelivered }
        if let recorded, marker.completed < recorded {
            let message =
                "checkpoint \(recorded) was delivered to \(self.target.summary), but the store has no record of it: "
                + "its data has been replaced; use --allow-duplicates to continue without that output"
            throw ConnectorError(.external, retry: .never, message)
        }
        var (block, index): (OutputBlock?, Int) = (nil, 0)
        try self.target.writing { () throws(StoreFailure) in
            let routing = try self.target.routing()
            try self.session.deliver(checkpoint: checkpoint, after: marker) { () throws(StoreFailure) in
                while index >= block?.count ?? 0 {
                    do throws(ConnectorError) { (block, index) = (try records(), 0) } catch {
                        throw StoreFailure(error.message, isTransient: error.retry != .never)
                    }
                    if block == nil { return nil }
                }
                index += 1
                return try block.map { block throws(StoreFailure) in try routing.operation(index - 1, of: block) }
            }
        }
        return .delivered
    }

    /// Does nothing, because commit markers in the store never expire.
    func renew() throws(ConnectorError) {}

    func interrupt() { self.interruption.raise() }

    func close() {}
}

/// A writer that stores records immediately, for a stream without checkpoints.
///
/// It waits for each write, so the store limits the stream's throughput. A private commit marker makes retries
/// idempotent.
private final class DirectWriter: StreamWriter {
    private let target: SinkTarget
    private var open: (session: SinkSession, marker: DataKey)?
    private var blockCount: Int64 = 0

    init(_ target: SinkTarget) { self.target = target }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.target.writing { () throws(StoreFailure) in
            let routing = try self.target.routing()
            if self.open == nil {
                self.open = try self.target.makePrivateSession()
                _ = try self.open?.session.open()
            }
            self.blockCount += 1
            var indices = (first..<records.count).makeIterator()
            try self.open?.session.write(checkpoint: self.blockCount, from: 0) { () throws(StoreFailure) in
                guard let index = indices.next() else { return nil }
                return try routing.operation(index, of: records)
            }
        }
        return records.count - first
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func close() {
        if let marker = self.open?.marker { self.target.removeMarker(marker) }
    }
}

extension StoreStreamSink: CapableSink {
    var sinkCapabilities: SinkCapabilities {
        let markers = WriterMarkers(writer: self.writer, record: self.record)
        return .init { ($0.validate, $0.writerMarkers) = (self.validate, markers) }
    }

    private func markerKey(of input: String) throws(StoreFailure) -> DataKey {
        try SinkTarget.markerKey("input \(input) \(StreamCalls.hash(self.summary))")
    }

    @Sendable private func writer(of input: String) throws(ConnectorError) -> Int64? {
        let row: DataStore.Row? = try self.target.writing { () throws(StoreFailure) in
            try self.target.client().row(try self.markerKey(of: input))
        }
        guard let row, !self.target.isMap || self.target.hasEntries != false else { return nil }
        return Int64(String(decoding: row.value, as: UTF8.self))
    }

    @Sendable private func record(_ input: String, writer: Int64) throws(ConnectorError) {
        try self.target.writing { () throws(StoreFailure) in
            let (key, value) = (try self.markerKey(of: input), Array(String(writer).utf8))
            _ = try self.target.client().commit(DataTransaction(operations: [.set(key, value, milliseconds: nil)]))
        }
    }
}
