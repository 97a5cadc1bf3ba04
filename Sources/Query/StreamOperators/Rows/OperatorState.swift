internal import Columns
internal import Counters
internal import RowState
internal import StreamQuery

/// An operator's ``RowStateStore``, together with the operator's watermark, counters and state expiry.
///
/// Its methods take `Bytes` and throw `QueryError`. Returned bytes have the same lifetime as in the underlying store,
/// and are not followed by padding.
final class OperatorState: MemoryHolder {
    /// The number of keys whose memory is prefetched at once.
    static var prefetchCount: Int { 32 }

    /// The format version of all operator state, stored as the first byte of the header.
    private static let version: UInt8 = 1

    /// The number of keys examined in each step of state expiry.
    private static let expiryStepLimit = 4_096

    let store: RowStateStore
    let timeToLive: Int64?

    /// The input watermark, which is stored in checkpoints.
    ///
    /// After a restore, it is the greatest watermark that any subtask stored.
    var watermark = Int64.min

    /// The operator's counters, excluding the state size, which ``metrics`` adds.
    var counters = OperatorMetrics()

    /// Whether the clock has moved since expired keys were last removed.
    private(set) var isExpiryDue = false

    /// Creates an empty state store.
    ///
    /// It may use the context's memory limit, minus `reservedBytes` for buffers.
    init(_ context: StreamContext, timeToLive: Int64? = nil, reservedBytes: Int = 0) {
        self.timeToLive = timeToLive
        self.store = RowStateStore(
            subtask: context.subtask,
            parallelism: context.parallelism,
            budgetBytes: max(context.memoryBytes - reservedBytes, 0),
            expiresKeys: timeToLive != nil,
            makeScratchFile: context.makeScratchFile
        )
        context.holders.add(self)
    }

    func shrink() throws(QueryError) {
        do { try self.store.shrink() } catch { throw .init(error) }
    }

    var metrics: OperatorMetrics {
        var metrics = self.counters
        metrics.keyCount = self.store.keyCount
        metrics.memoryBytes = self.store.memoryBytes
        metrics.diskBytes = self.store.diskBytes
        return metrics
    }

    /// Prefetches the next group of keys if the given position is a multiple of ``prefetchCount``.
    @inline(__always) func prefetch(_ hashes: Cells<UInt64>, at position: Int, count: Int) {
        guard position % Self.prefetchCount == 0 else { return }
        let length = min(Self.prefetchCount, count &- position)
        unsafe self.store.prefetch(UnsafeBufferPointer(start: hashes.base + position, count: length))
    }

    @inline(__always) func get(_ key: RowKey, _ entry: Bytes) throws(QueryError) -> Bytes? {
        do { return try unsafe self.store.get(key, entry.raw).map { unsafe Bytes($0) } } catch { throw .init(error) }
    }

    @inline(__always) func put(_ key: RowKey, _ entry: Bytes, _ value: Bytes) throws(QueryError) {
        do { try unsafe self.store.put(key, entry.raw, value.raw) } catch { throw .init(error) }
    }

    /// Returns a value of `count` integers for modification in place.
    ///
    /// A new entry is filled with zeros.
    @inline(__always) func update(_ key: RowKey, _ entry: Bytes, count: Int) throws(QueryError) -> StoredIntegers {
        do {
            return try unsafe StoredIntegers(self.store.update(key, entry.raw, byteCount: 8 &* count).value)
        } catch { throw .init(error) }
    }

    @inline(__always) func remove(_ key: RowKey, _ entry: Bytes) throws(QueryError) {
        do { try unsafe self.store.remove(key, entry.raw) } catch { throw .init(error) }
    }

    /// Removes the entries of a key from `lower` up to but excluding `upper`.
    func removeAll(_ key: RowKey, from lower: Bytes? = nil, to upper: Bytes? = nil) throws(QueryError) {
        do { try unsafe self.store.removeAll(key, from: lower?.raw, to: upper?.raw) } catch { throw .init(error) }
    }

    /// Sets the wall-clock time that is recorded for subsequent changes.
    func setClock(_ now: Int64) {
        guard self.timeToLive != nil, now > self.store.clock else { return }
        self.store.clock = now
        self.isExpiryDue = true
    }

    /// Removes a limited number of expired keys, and clears ``isExpiryDue`` once none remain.
    func removeExpired() throws(QueryError) {
        guard let timeToLive = self.timeToLive else { return }
        do {
            let time = self.store.clock - timeToLive + 1
            let result = try self.store.removeExpired(before: time, limit: Self.expiryStepLimit)
            self.counters.counts[.expiredKeys] += result.keyCount
            self.isExpiryDue = !result.isDone
        } catch { throw .init(error) }
    }

    fileprivate func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece] {
        let header = [Self.version] + (0..<8).map { UInt8(truncatingIfNeeded: self.watermark >> (8 * $0)) }
        do { return try self.store.freeze(checkpoint, header: header) } catch { throw .init(error) }
    }

    fileprivate func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        do { try self.store.finishRestoring(keeping: pieces) } catch { throw .init(error) }
        for header in self.store.restoredHeaders {
            guard header.count == 9, header[0] == Self.version else {
                throw QueryError(.damaged("the operator's header has an unknown version"))
            }
            self.watermark = max(self.watermark, header[1...].reversed().reduce(0) { $0 << 8 | Int64($1) })
        }
    }
}

/// An operator that keeps all its state in one ``OperatorState``, which provides its checkpoints and metrics.
protocol StoredOperator: StreamOperator {
    var state: OperatorState { get }
}

extension StoredOperator {
    var metrics: OperatorMetrics { self.state.metrics }

    func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece] { try self.state.freeze(checkpoint) }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.state.store.settle(checkpoint, isStored: isStored) }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        guard self.state.store.owns(piece: piece) else {
            throw QueryError(.damaged("the operator has no state piece named `\(piece)`"))
        }
        do { try self.state.store.restore(chunk) } catch { throw .init(error) }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.state.finishRestoring(keeping: pieces)
    }
}

/// A view of a stored value that consists of little-endian 64-bit integers, which need not be aligned.
@safe struct StoredIntegers {
    private let bytes: UnsafeMutableRawBufferPointer

    init(_ bytes: UnsafeMutableRawBufferPointer) { unsafe self.bytes = unsafe bytes }

    subscript(index: Int) -> Int64 {
        @inline(__always) get { unsafe self.bytes.loadUnaligned(fromByteOffset: 8 &* index, as: Int64.self) }
        @inline(__always) nonmutating set {
            unsafe self.bytes.storeBytes(of: newValue, toByteOffset: 8 &* index, as: Int64.self)
        }
    }
}

extension RowKey {
    @inline(__always) init(_ bytes: Bytes, hash: UInt64) { unsafe self.init(bytes.raw, hash: hash) }
}

extension StreamKeys {
    /// Returns a row's state store key, which is valid until the next batch is loaded.
    @inline(__always) func key(_ row: Int) -> RowKey { RowKey(self[row], hash: self.hash(row)) }
}

extension Bytes {
    @inline(__always) init(_ raw: UnsafeRawBufferPointer) {
        unsafe self.init(raw.baseAddress ?? Self.empty.base, count: raw.count)
    }

    @inline(__always) var raw: UnsafeRawBufferPointer { unsafe .init(start: self.base, count: self.count) }
}

extension RowState.RowCursor {
    /// Starts a scan of the entries from `lower` up to but excluding `upper`.
    @inline(__always) func start(
        _ key: RowKey,
        from lower: Bytes? = nil,
        to upper: Bytes? = nil,
        isReversed: Bool = false
    ) {
        unsafe self.open(key, from: lower?.raw, to: upper?.raw, isReversed: isReversed)
    }

    /// Moves to the next entry, or returns false if there is none.
    @inline(__always) func step() throws(QueryError) -> Bool {
        do { return try self.next() } catch { throw .init(error) }
    }

    @inline(__always) var entryBytes: Bytes { unsafe Bytes(self.entry) }
    @inline(__always) var valueBytes: Bytes { unsafe Bytes(self.value) }
}

extension QueryError {
    init(_ error: RowStateError) {
        switch error {
        case .tooLarge: self.init("row-too-large", error.description)
        case .scratchFile: self.init("spill-failed", error.description, cause: .permanent)
        default: self.init("damaged-state", error.description, cause: .permanent)
        }
    }
}

extension ChangeBatch {
    /// Returns an empty batch, which is the output of a step that performed work but produced no rows.
    static func empty(_ types: [SQLType]) -> ChangeBatch {
        ChangeBatch(ColumnBatch(types.map { Column($0.storage, count: 0) }, count: 0))
    }
}
