internal import ConnectorKit
internal import DataCore
internal import DataService
internal import Engine
internal import JobExecution
internal import Locks

/// A batch job sink that writes to a map, a queue or an actor type.
///
/// Output is staged on the local disk, and nothing reaches the store before the job commits.
///
/// Isolation: any thread.
final class StoreBatchSink: Sink {
    // SAFETY: only the thread that coordinates the job uses the session, and it holds the lock.
    private struct Session: @unchecked Sendable {
        var value: SinkSession
        let marker: DataKey
    }

    private let target: SinkTarget

    /// The commit marker that all runs of a cluster job share, or nil if the job is never rerun.
    private let sharedMarker: (key: DataKey, epoch: UInt64)?
    private let spill: (any SpillStore)?
    private let session = Mutex<Session?>(nil)

    /// The completed, non-empty output parts, keyed by token.
    private let runs = Mutex<[String: any SpillRun]>([:])

    init(_ target: SinkTarget, sharedMarker: (key: DataKey, epoch: UInt64)?, spill: (any SpillStore)?) {
        self.target = target
        self.sharedMarker = sharedMarker
        self.spill = spill
    }

    var summary: String { self.target.summary }

    /// Claims the commit marker up front, so that an earlier run that stalled before committing is fenced off.
    func prepare() throws(ConnectorError) {
        try self.target.writing { () throws(StoreFailure) in
            _ = try self.target.routing()
            var session: Session
            if let (key, epoch) = self.sharedMarker {
                session = Session(value: try self.target.makeSession(key, epoch: epoch), marker: key)
            } else {
                let (value, marker) = try self.target.makePrivateSession()
                session = Session(value: value, marker: marker)
            }
            _ = try session.value.open()
            self.session.withLock { [session] in $0 = session }
        }
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        guard let spill else {
            throw ConnectorError(.internal, retry: .never, "a worker cannot write to \(self.summary)")
        }
        let routing = try self.target.writing { () throws(StoreFailure) in try self.target.routing() }
        return PartWriter(self, spill, routing, partition: partition, attempt: attempt)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        guard var session = self.session.withLock({ $0 }) else { return }
        let ordered = parts.sorted { $0.partition < $1.partition }
        let chunks = RunChunks(self.runs.withLock { runs in ordered.compactMap { runs[$0.token] } })
        try self.target.writing { () throws(StoreFailure) in
            let routing = try self.target.routing()
            guard self.sharedMarker == nil else {
                return try session.value.deliverStaged(chunks.next) { FrameReader(routing, chunks: $0).next }
            }
            let marker = try session.value.open()
            try session.value.deliver(checkpoint: 1, after: marker, FrameReader(routing, chunks: chunks.next).next)
        }
        self.abort()
    }

    /// Discards the staged parts.
    ///
    /// Transactions that have already committed cannot be rolled back.
    func abort() {
        self.runs.withLock { $0 = [:] }
        guard let session = self.session.withLock({ $0.take() }), self.sharedMarker == nil else { return }
        self.target.removeMarker(session.marker)
    }

    /// A writer that validates the framed records of one partition and writes them to disk.
    private final class PartWriter: SinkWriter {
        private let sink: StoreBatchSink
        private let spill: any SpillStore
        private let routing: RecordRouting
        private let partition: Int
        private let attempt: Int
        private var run: (any SpillRunWriter)?
        private var byteCount: Int64 = 0

        /// The bytes of the current frame header received so far.
        ///
        /// `remainingBytes` is the distance to the next header.
        private var header: [UInt8] = []
        private var remainingBytes = 0

        init(_ sink: StoreBatchSink, _ spill: any SpillStore, _ routing: RecordRouting, partition: Int, attempt: Int) {
            (self.sink, self.spill, self.routing) = (sink, spill, routing)
            (self.partition, self.attempt) = (partition, attempt)
        }

        private var token: String { "\(self.partition).\(self.attempt)" }

        func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
            try self.sink.target.writing { () throws(StoreFailure) in try unsafe self.check(bytes) }
            do throws(SpillError) {
                let run = if let run = self.run { run } else { try self.spill.makeRun() }
                self.run = run
                for start in stride(from: 0, to: bytes.count, by: SpillLimits.blockBytes) {
                    let end = min(start + SpillLimits.blockBytes, bytes.count)
                    try unsafe run.append(UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
                }
            } catch {
                throw ConnectorError(.external, retry: .never, error.message)
            }
            self.byteCount += Int64(bytes.count)
        }

        /// Validates the framed records in a chunk, so that a record that the store would reject fails the job before
        /// anything is written.
        ///
        /// Output relayed by worker processes may be split at any byte.
        private func check(_ bytes: UnsafeRawBufferPointer) throws(StoreFailure) {
            var offset = self.remainingBytes
            while offset < bytes.count {
                self.header.append(unsafe bytes[offset])
                offset += 1
                guard self.header.count == StoredRecord.frameHeaderBytes else { continue }
                let (keyCount, valueCount) = FrameReader.lengths(in: self.header[...])
                try self.routing.check(keyCount: keyCount, valueCount: valueCount)
                self.header.removeAll(keepingCapacity: true)
                offset += keyCount + valueCount
            }
            self.remainingBytes = offset - bytes.count
        }

        func finish() throws(ConnectorError) -> SinkPart {
            do throws(SpillError) {
                if let run = try self.run.take()?.finish() { self.sink.runs.withLock { [token] in $0[token] = run } }
            } catch {
                throw ConnectorError(.external, retry: .never, error.message)
            }
            return SinkPart(partition: self.partition, attempt: self.attempt, bytes: self.byteCount, token: self.token)
        }

        func discard() {
            self.run = nil
            self.sink.runs.withLock { [token] in $0[token] = nil }
        }
    }
}

/// A reader that returns the blocks of several spill runs in order.
private final class RunChunks {
    private var runs: ArraySlice<any SpillRun>
    private var reader: (any SpillRunReader)?
    private let block = SourceBlock(capacity: SpillLimits.blockBytes)

    init(_ runs: [any SpillRun]) { self.runs = runs[...] }

    func next() throws(StoreFailure) -> [UInt8]? {
        do throws(SpillError) {
            while try self.reader?.next(into: self.block) != true || self.block.count == 0 {
                guard let run = self.runs.popFirst() else { return nil }
                self.reader = try run.makeReader()
            }
        } catch {
            throw StoreFailure(error.message, isTransient: false)
        }
        return unsafe Array(UnsafeRawBufferPointer(start: self.block.base, count: self.block.count))
    }
}

/// A reader that parses frames from arbitrarily split chunks of bytes and returns their operations.
private final class FrameReader {
    private let routing: RecordRouting
    private let chunks: () throws(StoreFailure) -> [UInt8]?
    private var bytes: ArraySlice<UInt8> = []

    init(_ routing: RecordRouting, chunks: @escaping () throws(StoreFailure) -> [UInt8]?) {
        self.routing = routing
        self.chunks = chunks
    }

    static func lengths(in header: ArraySlice<UInt8>) -> (key: Int, value: Int) {
        let number = { (bytes: ArraySlice<UInt8>) in bytes.reversed().reduce(0) { $0 << 8 | Int($1) } }
        return (number(header.prefix(4)), number(header.dropFirst(4)))
    }

    func next() throws(StoreFailure) -> DataTransaction.Operation? {
        guard try self.fill(1) else { return nil }
        let (keyCount, valueCount) = Self.lengths(in: try self.take(StoredRecord.frameHeaderBytes))
        try self.routing.check(keyCount: keyCount, valueCount: valueCount)
        return try self.routing.operation(key: Array(try self.take(keyCount)), value: Array(try self.take(valueCount)))
    }

    private func take(_ count: Int) throws(StoreFailure) -> ArraySlice<UInt8> {
        guard try self.fill(count) else {
            throw StoreFailure("the output ends in the middle of a record", isTransient: false)
        }
        defer { self.bytes = self.bytes.dropFirst(count) }
        return self.bytes.prefix(count)
    }

    private func fill(_ count: Int) throws(StoreFailure) -> Bool {
        while self.bytes.count < count {
            guard let chunk = try self.chunks() else { return false }
            self.bytes = (Array(self.bytes) + chunk)[...]
        }
        return true
    }
}
