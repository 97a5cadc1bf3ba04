package import ConnectorKit
package import Engine
internal import Locks
internal import Storage

/// A gate that delays a stream's output until all input has been read, for sinks that display output immediately.
///
/// Until then, an out-of-order record could still force the stream to restart.
///
/// Isolation: any thread.
package final class OutputHold: Sendable {
    private struct State {
        var readingCount: Int
        var wakes: [@Sendable () -> Void] = []
    }

    private let state: Mutex<State>

    /// Creates a gate for `sourceCount` source subtasks.
    package init(sourceCount: Int) {
        self.state = Mutex(State(readingCount: sourceCount))
    }

    /// Records that a subtask has finished reading.
    ///
    /// When all subtasks have finished, the held output is written.
    func endReading() {
        let wakes = self.state.withLock { state -> [@Sendable () -> Void] in
            state.readingCount -= 1
            guard state.readingCount == 0 else { return [] }
            defer { state.wakes = [] }
            return state.wakes
        }
        for wake in wakes { wake() }
    }

    fileprivate var isOver: Bool { self.state.withLock { $0.readingCount <= 0 } }

    fileprivate func add(_ wake: @escaping @Sendable () -> Void) { self.state.withLock { $0.wakes.append(wake) } }
}

/// A sink whose output is withheld by an ``OutputHold``.
package final class HeldStreamSink: ForwardingStreamSink {
    package let base: any StreamSink
    private let hold: OutputHold
    private let spill: (any SpillStore)?

    /// Creates a sink that spills to `spill` any records that do not fit in memory.
    ///
    /// If `spill` is nil, all records stay in memory.
    package init(_ base: any StreamSink, hold: OutputHold, spill: (any SpillStore)?) {
        self.base = base
        self.hold = hold
        self.spill = spill
    }

    package func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        self.hold.add(wake)
        let base = try self.base.makeStreamWriter(subtask: subtask, content: content, wake: wake)
        return HeldStreamWriter(base, hold: self.hold, records: HeldRecords(spill: self.spill))
    }
}

/// A writer that buffers the records of one subtask until they may be displayed.
final class HeldStreamWriter: ForwardingWriter {
    let base: any StreamWriter
    private let hold: OutputHold
    private var records: HeldRecords
    private var isReleased = false

    /// The block of buffered records that is being delivered.
    private let block = OutputBlock()
    private var takenCount = 0

    init(_ base: any StreamWriter, hold: OutputHold, records: HeldRecords) {
        self.base = base
        self.hold = hold
        self.records = records
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        if try self.release() { return try self.base.write(records, from: first) }
        // The buffered records must be written first.
        if self.isReleased { return 0 }
        for index in first..<records.count { try self.records.append(index, of: records) }
        return records.count - first
    }

    /// Writes the buffered records if the output has been released, and returns whether the sink has accepted all of
    /// them.
    private func release() throws(ConnectorError) -> Bool {
        if !self.isReleased {
            guard self.hold.isOver else { return false }
            self.isReleased = true
        }
        while true {
            if self.takenCount == self.block.count {
                self.takenCount = 0
                guard try self.records.next(into: self.block) else { return true }
            }
            self.takenCount += try self.base.write(self.block, from: self.takenCount)
            if self.takenCount < self.block.count { return false }
        }
    }

    func flush() throws(ConnectorError) -> Bool {
        guard try self.release() else { return false }
        return try self.base.flush()
    }
}

/// A FIFO buffer of records that spills to disk when it grows large.
struct HeldRecords {
    private static let memoryLimit = 4 << 20
    private static let recordsPerBlock = 4_096

    private let spill: (any SpillStore)?
    private var bytes: [UInt8] = []
    private var run: (any SpillRunWriter)?

    /// The size of each chunk on disk.
    ///
    /// A chunk contains only complete records.
    private var pieceSizes: [Int] = []
    private var reader: (any SpillRunReader)?
    private var nextPiece = 0
    private var entries: RecordEntries.Reader?

    init(spill: (any SpillStore)?) {
        self.spill = spill
    }

    mutating func append(_ index: Int, of records: OutputBlock) throws(ConnectorError) {
        RecordEntries.append(index, of: records, to: &self.bytes)
        guard self.bytes.count >= Self.memoryLimit, let spill = self.spill else { return }
        do throws(SpillError) {
            if self.run == nil { self.run = try spill.makeRun() }
            try self.run?.append(all: self.bytes)
        } catch {
            throw Self.failure(error)
        }
        self.pieceSizes.append(self.bytes.count)
        self.bytes.removeAll(keepingCapacity: true)
    }

    /// Replaces the block's content with the next records, or returns false if there are none.
    ///
    /// No records may be added after the first call.
    mutating func next(into records: OutputBlock) throws(ConnectorError) -> Bool {
        records.removeAll()
        while true {
            if self.entries == nil {
                guard let piece = try self.nextPieceOfAll() else { return false }
                self.entries = RecordEntries.Reader(piece)
            }
            do throws(RecordEntries.Truncated) {
                while records.count < Self.recordsPerBlock, try self.entries?.next(into: records) ?? false {}
            } catch {
                throw ConnectorError(.internal, retry: .never, "a buffered result is truncated")
            }
            if records.count < Self.recordsPerBlock { self.entries = nil }
            if records.count > 0 { return true }
        }
    }

    private mutating func nextPieceOfAll() throws(ConnectorError) -> [UInt8]? {
        guard self.nextPiece < self.pieceSizes.count else {
            defer { self.bytes = [] }
            return self.bytes.isEmpty ? nil : self.bytes
        }
        do throws(SpillError) {
            if self.reader == nil { self.reader = try self.run?.finish().makeReader() }
            let block = SourceBlock(capacity: SpillLimits.blockBytes)
            var piece: [UInt8] = []
            let size = self.pieceSizes[self.nextPiece]
            piece.reserveCapacity(size)
            while piece.count < size, try self.reader?.next(into: block) ?? false {
                unsafe piece.append(contentsOf: UnsafeRawBufferPointer(start: block.base, count: block.count))
            }
            self.nextPiece += 1
            return piece
        } catch {
            throw Self.failure(error)
        }
    }

    private static func failure(_ error: SpillError) -> ConnectorError {
        ConnectorError(.external, retry: .never, error.message)
    }
}

extension SpillRunWriter {
    /// Appends any number of bytes, in blocks of the maximum size.
    package func append(all bytes: [UInt8]) throws(SpillError) {
        for start in stride(from: 0, to: bytes.count, by: SpillLimits.blockBytes) {
            try unsafe bytes[start...].prefix(SpillLimits.blockBytes).withUnsafeBufferPointer {
                block throws(SpillError) in
                try unsafe self.append(UnsafeRawBufferPointer(block))
            }
        }
    }
}

extension StreamEndpoints {
    /// Returns endpoints that withhold all output until all input has been read.
    package func held(sourceCount: Int) throws(ConnectorError) -> StreamEndpoints {
        let hold = OutputHold(sourceCount: sourceCount)
        var endpoints = try self.mappingSinks { sink, _ in
            sink.showsAtOnce ? HeldStreamSink(sink, hold: hold, spill: self.spill) : sink
        }
        endpoints.hold = hold
        return endpoints
    }
}
