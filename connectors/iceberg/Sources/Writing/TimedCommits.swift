internal import Columns
internal import ConnectorKit
internal import Platform
internal import QueryEngine
internal import Synchronization

/// The output of a stream without checkpoints, which waits in a temporary file and is committed at intervals.
///
/// Isolation: any thread.
final class TimedCommits: Sendable {
    /// The size of the waiting rows at which they are committed early, and at which writers wait.
    private static let bytesLimit = 1 << 30

    // SAFETY: the run copies the bytes that it receives, and is used only under the lock.
    private struct State: @unchecked Sendable {
        var run: (any BatchRunWriter)?
        var byteCount = 0
        var failure: ConnectorError?
        var wakes: [@Sendable () -> Void] = []
    }

    private let target: SinkTarget
    private let state = Mutex(State())
    private let committing = Mutex(())
    private let isClosed = Atomic(false)
    private let wakeup = Wakeup()

    init(_ target: SinkTarget, intervalMilliseconds: Int64) throws(ConnectorError) {
        self.target = target
        let caller = ConnectorCaller { self.isClosed.load(ordering: .acquiring) }
        do {
            try DetachedThread.start(name: "weir-iceberg") {
                repeat {
                    self.wakeup.wait(milliseconds: intervalMilliseconds)
                } while !caller.isCancelled() && (try? caller.run(self.commit)) != nil
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(target.action): \(error)")
        }
    }

    func makeWriter(wake: @escaping @Sendable () -> Void) -> any StreamWriter {
        self.state.withLock { $0.wakes.append(wake) }
        return Writer(self)
    }

    func close() {
        self.isClosed.store(true, ordering: .releasing)
        self.wakeup.signal()
    }

    private func wakeWriters() { for wake in self.state.withLock({ $0.wakes }) { wake() } }
    private func checkFailure() throws(ConnectorError) {
        if let failure = self.state.withLock({ $0.failure }) { throw failure }
    }

    /// Commits the waiting rows, after any commit that is in progress.
    func commit() throws(ConnectorError) {
        try self.committing.withLock { _ throws(ConnectorError) in
            try self.checkFailure()
            do throws(ConnectorError) { try self.target.writing(self.append) } catch {
                self.state.withLock { $0.failure = error }
                self.wakeWriters()
                throw error
            }
        }
    }

    private func append() throws(QueryError) {
        let run = try self.state.withLock { state throws(QueryError) -> (any BatchRun)? in
            state.byteCount = 0
            return try state.run.take()?.finish()
        }
        guard let reader = try run?.makeReader() else { return }
        self.wakeWriters()
        let writer = FrameWriter(try self.target.address.catalog.table(), fields: self.target.fields)
        defer { writer.discard() }
        while let frames = try reader.next() { try writer.write(frames) }
        let staged = try writer.finish()
        let marker = CommitMarker(batch: String(staged.snapshotID)).adding(self.target.writerProperties.withLock { $0 })
        try staged.commit(to: self.target.address.catalog, marker: marker)
    }

    /// Stores frames, or returns false if too many are waiting.
    private func store(_ frames: Bytes) throws(QueryError) -> Bool {
        try self.state.withLock { state throws(QueryError) -> Bool in
            guard state.byteCount < Self.bytesLimit else { return false }
            if state.run == nil { state.run = try DataWriter.context.spill.makeRun() }
            try state.run?.append(frames)
            state.byteCount += frames.count
            if state.byteCount >= Self.bytesLimit { self.wakeup.signal() }
            return true
        }
    }

    private final class Writer: StreamWriter {
        private let queue: TimedCommits

        init(_ queue: TimedCommits) { self.queue = queue }

        var warning: String? { self.queue.state.withLock { $0.failure?.message } }

        func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
            try self.queue.checkFailure()
            var isStored = true
            try self.queue.target.writing { () throws(QueryError) in
                try records.withFrames(from: first) { frames throws(QueryError) in
                    if frames.count > 0 { isStored = try self.queue.store(frames) }
                }
            }
            return isStored ? records.count - first : 0
        }

        func flush() throws(ConnectorError) -> Bool {
            try self.queue.checkFailure()
            return true
        }

        /// Returns a token, so that the engine commits the last rows even if the stream is cancelled.
        func endEpoch(_ checkpoint: Int64) -> [String] { ["rest"] }
        func close() {}
    }
}
