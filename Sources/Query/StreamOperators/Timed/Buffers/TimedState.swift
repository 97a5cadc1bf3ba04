internal import Columns
internal import RowState

/// The state of an event-time operator: its watermark, any number of ``TimedRows``, and optionally a keyed store.
final class TimedState {
    private static let pieceName = "operator"

    /// The number of checkpoint piece indexes reserved for the keyed store.
    private static let keyedIndexCount = 2

    let keyed: OperatorState?
    private var buffers: [(rows: TimedRows, checkpoints: TimedCheckpoints)] = []
    private let context: StreamContext

    /// The input watermark.
    ///
    /// After a restore, it is at least the greatest watermark that any subtask stored.
    var watermark = Int64.min

    /// The next sequence number, which distinguishes stored rows with the same key and time.
    var sequence: Int64 = 0
    var lateCount = 0
    var firingCount = 0
    var sessionCount = 0
    var mergedCount = 0
    var duplicateCount = 0
    var unmatchedCount = 0

    init(_ context: StreamContext, keyed: OperatorState? = nil) {
        self.context = context
        self.keyed = keyed
    }

    /// Registers a row buffer for checkpoints and metrics, and returns its checkpoint state.
    @discardableResult
    func add(_ rows: TimedRows, name: String, keys: [Int]) -> TimedCheckpoints {
        let checkpoints = TimedCheckpoints(of: rows, name: name, keys: keys)
        self.buffers.append((rows, checkpoints))
        return checkpoints
    }

    var metrics: OperatorMetrics {
        var metrics = self.keyed?.metrics ?? OperatorMetrics()
        (metrics.lateCount, metrics.firingCount) = (self.lateCount, self.firingCount)
        (metrics.sessionCount, metrics.mergedCount) = (self.sessionCount, self.mergedCount)
        (metrics.duplicateCount, metrics.unmatchedCount) = (self.duplicateCount, self.unmatchedCount)
        for (rows, _) in self.buffers {
            if self.keyed == nil { metrics.keyCount += rows.count }
            metrics.memoryBytes += rows.memoryBytes
            metrics.diskBytes += Int64(rows.diskBytes)
        }
        return metrics
    }

    func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece] {
        var pieces: [RowStatePiece]
        do { pieces = try self.keyed?.store.freeze(checkpoint) ?? [] } catch { throw .init(error) }
        let index = Self.keyedIndexCount
        pieces.append(
            RowStatePiece(Self.pieceName, checkpoint, index: index, numbers: [self.watermark, self.sequence])
        )
        for (position, buffer) in self.buffers.enumerated() {
            pieces += buffer.checkpoints.freeze(
                checkpoint,
                watermark: self.watermark,
                firstIndex: index + 1 + TimedCheckpoints.indexCount * position
            )
        }
        return pieces
    }

    func settle(_ checkpoint: Int64, isStored: Bool) {
        self.keyed?.store.settle(checkpoint, isStored: isStored)
        for buffer in self.buffers { buffer.checkpoints.settle(checkpoint, isStored: isStored) }
    }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if let buffer = self.buffers.first(where: { $0.checkpoints.owns(piece: piece) }) {
            try buffer.checkpoints.restore(chunk, piece: piece)
        } else if let store = self.keyed?.store, store.owns(piece: piece) {
            do { try store.restore(chunk) } catch { throw .init(error) }
        } else if piece == Self.pieceName {
            let numbers = try FrozenBatches.numbers(in: chunk, count: 2)
            (self.watermark, self.sequence) = (max(self.watermark, numbers[0]), max(self.sequence, numbers[1]))
        } else {
            throw QueryError(.damaged("the operator has no state piece named `\(piece)`"))
        }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        do { try self.keyed?.store.finishRestoring(keeping: pieces) } catch { throw .init(error) }
        for buffer in self.buffers { try buffer.checkpoints.finishRestoring(keeping: pieces) }
    }
}

/// An operator that keeps all its state in one ``TimedState``, and emits each result as soon as it is due.
protocol TimedOperator: StreamOperator {
    var state: TimedState { get }
}

extension TimedOperator {
    var watermark: Int64 { self.state.watermark }
    var metrics: OperatorMetrics { self.state.metrics }

    func advance(to watermark: Int64) { self.state.watermark = max(self.state.watermark, watermark) }
    func flush() {}
    func expire(now: Int64) { self.state.keyed?.setClock(now) }
    func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece] { try self.state.freeze(checkpoint) }
    func settle(_ checkpoint: Int64, isStored: Bool) { self.state.settle(checkpoint, isStored: isStored) }
    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) { try self.state.restore(chunk, piece: piece) }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.state.finishRestoring(keeping: pieces)
    }
}

extension OperatorState {
    func setTimer(_ key: RowKey, at time: Int64) throws(QueryError) {
        do { try self.store.setTimer(key, at: time) } catch { throw .init(error) }
    }

    /// Removes the earliest timer if it is due, and returns its key, which is valid until the next call.
    func popTimer(through time: Int64) throws(QueryError) -> RowKey? {
        do { return try self.store.popTimer(through: time)?.key } catch { throw .init(error) }
    }
}

/// A reusable buffer for an entry key that consists of a tag and up to two numbers, in an order-preserving encoding.
struct EntryKey {
    private let buffer = Buffer(byteCount: 17)

    @inline(__always) func callAsFunction(_ tag: UInt8) -> Bytes {
        self.buffer.cells(UInt8.self)[0] = tag
        return self.buffer.bytes[0..<1]
    }

    @inline(__always) func callAsFunction(_ tag: UInt8, _ first: Int64) -> Bytes {
        self(tag, first, 0)[0..<9]
    }

    @inline(__always) func callAsFunction(_ tag: UInt8, _ first: Int64, _ second: Int64) -> Bytes {
        self.buffer.cells(UInt8.self)[0] = tag
        unsafe self.buffer.base.storeBytes(of: (first ^ .min).bigEndian, toByteOffset: 1, as: Int64.self)
        unsafe self.buffer.base.storeBytes(of: (second ^ .min).bigEndian, toByteOffset: 9, as: Int64.self)
        return self.buffer.bytes
    }

    /// Returns an upper bound for all entry keys that start with the given tag and number.
    @inline(__always) func after(_ tag: UInt8, _ first: Int64) -> Bytes {
        first == .max ? self(tag &+ 1) : self(tag, first &+ 1)
    }

    /// Returns the first or the second number of a stored entry key.
    @inline(__always) static func number(_ index: Int, in entry: Bytes) throws(QueryError) -> Int64 {
        guard entry.count >= 9 &+ 8 &* index else { throw .damagedState }
        return Int64(bitPattern: entry.word(at: 1 &+ 8 &* index).bigEndian) ^ .min
    }
}

extension Bytes {
    /// Reads the little-endian 64-bit integer at the given word index of a stored value.
    @inline(__always) func storedInteger(_ index: Int) throws(QueryError) -> Int64 {
        guard self.count >= 8 &* index &+ 8 else { throw .damagedState }
        return Int64(bitPattern: self.word(at: 8 &* index))
    }
}
