internal import Columns
internal import CoreTypes
internal import Locks
internal import Platform
internal import QueryEngine

/// The disk space that the unread results of one session occupy.
final class SpilledResults: Sendable {
    let bytesLimit: Int
    let byteCount = Atomic(0)

    init(bytesLimit: Int = 1 << 30) { self.bytesLimit = bytesLimit }
}

/// A queue of rows between a query and its reader, which lets the query finish even if the reader has stalled.
///
/// The query waits for a reader that keeps up, and otherwise spills its rows.
///
/// Isolation: one thread adds rows, and one reads them.
// SAFETY: the spill files are used only under the lock.
final class ResultBuffer: RowCursor, @unchecked Sendable {
    /// The memory for the rows of any buffer, and for those of the few buffers that are large.
    private static let memoryBytesLimits: (small: Int, large: Int) = (128 << 10, 2 << 20)
    private static let largeCountLimit: Int = 8
    private static let largeCount = Atomic<Int>(0)

    /// How long the query may wait for the reader at first, and at most after the reader has made progress.
    private static let creditRange = Duration.milliseconds(50)...Duration.seconds(1)

    /// The time that the query may wait for each byte that has been read, which corresponds to 10 MB/s.
    private static let creditPerByte = Duration.nanoseconds(100)

    private let storages: [Storage]
    private let spill: any BatchSpillStore
    private let spilled: SpilledResults
    private let (hasRows, hasRoom) = (Wakeup(), Wakeup())
    private let lock = Mutex(())

    /// The oldest rows, which precede those of ``reader`` and then those of ``writer``.
    private var batches: ArraySlice<(rows: ColumnBatch, byteCount: Int)> = []
    private var memoryBytes = 0

    /// Whether the buffer counts as a large one; only the thread that adds rows changes it.
    private var isLarge: Bool = false
    private var reader: (run: any BatchRun, records: any BatchRunReader, byteCount: Int)?
    private var writer: (records: any BatchRunWriter, byteCount: Int)?
    private var credit = ResultBuffer.creditRange.lowerBound
    private var outcome: Result<Void, QueryError>?
    private var stop: (@Sendable () -> Void)?

    init(_ fields: [Field], spill: any BatchSpillStore, spilled: SpilledResults) {
        (self.storages, self.spill, self.spilled) = (fields.map(\.type.storage), spill, spilled)
    }

    deinit { if self.isLarge { Self.largeCount.subtract(1, ordering: .relaxed) } }

    /// Returns the memory limit, after making the buffer large if `byteCount` requires it and few others are.
    private func memoryBytesLimit(toHold byteCount: Int) -> Int {
        if !self.isLarge, byteCount >= Self.memoryBytesLimits.small {
            self.isLarge = Self.largeCount.add(1, ordering: .relaxed).newValue <= Self.largeCountLimit
            if !self.isLarge { Self.largeCount.subtract(1, ordering: .relaxed) }
        }
        return self.isLarge ? Self.memoryBytesLimits.large : Self.memoryBytesLimits.small
    }

    private func locked<Value>(_ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        var result: Result<Value, QueryError> = .failure(.cancelled)
        self.lock.withLock { _ in result = Result(catching: body) }
        return try result.get()
    }

    /// Sets the function that cancels the query if the reader closes the result.
    func whenClosed(_ stop: @escaping @Sendable () -> Void) { self.lock.withLock { _ in self.stop = stop } }

    func add(_ batch: ColumnBatch) throws(QueryError) {
        guard batch.count > 0 else { return }
        // Rows can share one large value, which a copy of the whole batch would repeat.
        let textBytes: Int = batch.columns.reduce(0) { $0 + $1.outOfLineByteCount }
        if batch.count > 1, textBytes > self.memoryBytesLimit(toHold: textBytes) {
            try self.add(batch[0..<batch.count / 2])
            return try self.add(batch[batch.count / 2..<batch.count])
        }
        // The copy keeps no input block alive.
        var builder = BatchBuilder(self.storages, capacity: batch.count)
        builder.append(batch)
        var waited = Duration.zero
        while true {
            let wait = try self.locked { () throws(QueryError) -> Duration? in
                self.credit -= waited
                return try self.offer(builder.batch, byteCount: builder.byteCount)
            }
            guard let wait else { return self.hasRows.signal() }
            let start = ContinuousClock.Instant.current
            self.hasRoom.wait(milliseconds: Int64(wait / .milliseconds(1)) + 1)
            waited = .current - start
        }
    }

    /// Stores a batch, or returns how long to wait for the reader first.
    private func offer(_ batch: ColumnBatch, byteCount: Int) throws(QueryError) -> Duration? {
        guard self.outcome == nil else { throw .cancelled }
        if self.reader == nil, self.writer == nil, self.memoryBytes < self.memoryBytesLimit(toHold: self.memoryBytes) {
            self.batches.append((batch, byteCount))
            self.memoryBytes += byteCount
            return nil
        }
        guard self.credit <= .zero else { return self.credit }
        let record = BatchCodec.encode(batch)
        defer { extendLifetime(record) }
        let writer = if let writer { writer } else { (records: try self.spill.makeRun(), byteCount: 0) }
        self.writer = (writer.records, writer.byteCount + record.byteCount)
        guard self.spilled.byteCount.add(record.byteCount, ordering: .relaxed).newValue <= self.spilled.bytesLimit
        else {
            throw QueryError(
                "limit-exceeded",
                "the unread results of this connection exceed \(Quantity.memory(Int64(self.spilled.bytesLimit)))",
                help: "read the rows sooner, select fewer of them, or close other cursors"
            )
        }
        try writer.records.append(record.bytes)
        return nil
    }

    /// Records the end of the query; an error discards the unread rows.
    func finish(_ error: QueryError?) {
        self.lock.withLock { _ in
            (self.outcome, self.stop) = (self.outcome ?? error.map { .failure($0) } ?? .success(()), nil)
            guard error != nil else { return }
            let byteCount = (self.reader.take()?.byteCount ?? 0) + (self.writer.take()?.byteCount ?? 0)
            self.spilled.byteCount.subtract(byteCount, ordering: .relaxed)
            self.batches = []
        }
        self.hasRows.signal()
        self.hasRoom.signal()
    }

    func close() {
        let stop = self.lock.withLock { _ in self.stop }
        self.finish(.cancelled)
        stop?()
    }

    func next(waitingMilliseconds: Int) throws(QueryError) -> CursorStep {
        let deadline = ContinuousClock.Instant.current + .milliseconds(waitingMilliseconds)
        while true {
            let step = try self.locked(self.take)
            self.hasRoom.signal()
            guard case .pending = step, case let rest = deadline - .current, rest > .zero else { return step }
            self.hasRows.wait(milliseconds: Int64(rest / .milliseconds(1)) + 1)
        }
    }

    private func take() throws(QueryError) -> CursorStep {
        func step(_ rows: ColumnBatch, byteCount: Int) -> CursorStep {
            self.credit = min(self.credit + Self.creditPerByte * byteCount, Self.creditRange.upperBound)
            return .rows(rows)
        }
        if let (rows, byteCount) = self.batches.first {
            // A slice would keep the rows that it has dropped.
            self.batches[self.batches.startIndex].rows.columns = []
            self.batches.removeFirst()
            self.memoryBytes -= byteCount
            return step(rows, byteCount: byteCount)
        }
        while self.reader != nil || self.writer != nil {
            if let record = try self.reader?.records.next() {
                return step(try BatchCodec.decode(record, as: self.storages), byteCount: record.count)
            }
            self.spilled.byteCount.subtract(self.reader.take()?.byteCount ?? 0, ordering: .relaxed)
            guard let writer = self.writer else { break }
            let run = try writer.records.finish()
            (self.reader, self.writer) = ((run, try run.makeReader(), writer.byteCount), nil)
        }
        return try self.outcome?.get() == nil ? .pending : .end
    }
}
