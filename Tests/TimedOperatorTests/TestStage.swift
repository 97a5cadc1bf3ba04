import Columns
import CoreTypes
import Pieces
import QueryEngine
import RowState
import StreamOperators
import StreamQuery
import Synchronization

typealias Row = [Scalar]

/// A stage with its edges at some parallelism, on one thread, with checkpoints in memory.
final class TestStage {
    let stage: StreamQuery.Stage
    private let memoryBytes: Int
    private var edges: [[EdgeOperator]] = []
    private(set) var operators: [any StreamOperator] = []
    private var blobs: [[Int64]: [[UInt8]]] = [:]
    private var manifest: [[RowStatePiece]] = []
    private var checkpointNumber: Int64 = 0
    private var earlierLateCount = 0
    private var outputWatermarks: [Int64] = []

    /// The output rows, each with the watermark that its subtask had output before it.
    private(set) var output: [(row: Row, watermark: Int64)] = []

    /// The size of the pieces that the last checkpoint wrote.
    private(set) var writtenBytes = 0
    private(set) var pendingCount = 0
    private(set) var stepCount = 0
    private(set) var hasSpilled = false

    init(_ stage: StreamQuery.Stage, parallelism: Int = 1, memoryBytes: Int = 64 << 20) throws {
        self.stage = stage
        self.memoryBytes = memoryBytes
        try self.start(parallelism)
    }

    var rows: [Row] { self.output.map(\.row) }
    var storedCount: Int { self.manifest.joined().reduce(0) { $0 + $1.keyCount } }
    var lateCount: Int { self.operators.reduce(self.earlierLateCount) { $0 + $1.metrics.lateCount } }
    var keyCount: Int { self.operators.reduce(0) { $0 + $1.metrics.keyCount } }

    private func start(_ parallelism: Int) throws {
        let contexts = (0..<parallelism).map {
            StreamContext(subtask: $0, of: parallelism, memoryBytes: self.memoryBytes)
        }
        self.operators = try contexts.map { try StreamOperators.make(self.stage, $0) }
        self.edges = try contexts.map { context in
            try self.stage.edges.map { try EdgeOperator($0, into: self.stage, context) }
        }
        self.outputWatermarks = Array(repeating: self.outputWatermarks.min() ?? .min, count: parallelism)
    }

    func send(_ rows: [Row], input: Int = 0, from producer: Int = 0) throws {
        let edge = self.edges[producer % self.edges.count][input]
        for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
            let part = Array(rows.dropFirst(start).prefix(ColumnBatch.rowLimit))
            try edge.take(ChangeBatch(ColumnBatch(part, self.stage.inputTypes[input])))
            // The matches of a late row depend on its order relative to the other input, which the model must know.
            if case .intervalJoin = self.stage.operation { try edge.flush() }
            try self.deliver(edge, input: input)
        }
    }

    /// Sends a watermark to all subtasks, or to only one, as happens if they disagree about an idle input.
    func advance(to watermark: Int64, only subtask: Int? = nil) throws {
        try self.forEachEdge { try $0.advance(to: watermark) }
        for index in self.operators.indices where subtask ?? index == index {
            try self.operators[index].advance(to: watermark)
            try self.drain(index)
        }
    }

    func expire(now: Int64) throws {
        try self.forEachEdge { try $0.flush() }
        for index in self.operators.indices {
            try self.operators[index].expire(now: now)
            try self.drain(index)
        }
    }

    func checkpoint(isStored: Bool = true) throws {
        try self.forEachEdge { try $0.flush() }
        (self.checkpointNumber, self.writtenBytes) = (self.checkpointNumber + 1, 0)
        var manifest: [[RowStatePiece]] = []
        for (index, subtask) in self.operators.enumerated() {
            try subtask.flush()
            try self.drain(index)
            let pieces = try subtask.freeze(self.checkpointNumber)
            self.pendingCount = pieces.count { $0.name == PieceChain.pendingName }
            for piece in pieces where piece.content != nil && isStored {
                var chunks: [[UInt8]] = []
                try piece.content?.encode { chunks.append($0) }
                let absorbed = piece.absorbed.flatMap {
                    self.blobs[[Int64(index), $0.checkpoint, Int64($0.index)]] ?? []
                }
                self.blobs[[Int64(index), piece.checkpoint, Int64(piece.index)]] = absorbed + chunks
                self.writtenBytes += chunks.joined().count
            }
            subtask.settle(self.checkpointNumber, isStored: isStored)
            manifest.append(
                pieces.filter { $0.name != PieceChain.pendingName }.map {
                    RowStatePiece(
                        name: $0.name,
                        checkpoint: $0.checkpoint,
                        index: $0.index,
                        keyCount: $0.keyCount,
                        content: nil
                    )
                }
            )
        }
        if isStored { self.manifest = manifest }
    }

    /// Takes a checkpoint and restores it in new operators, after passing each chunk through a function.
    func restart(parallelism: Int, _ change: ([UInt8]) -> [UInt8] = { $0 }) throws {
        try self.checkpoint()
        self.earlierLateCount = self.lateCount
        try self.start(parallelism)
        let isRescaled = parallelism != self.manifest.count
        for (index, subtask) in self.operators.enumerated() {
            for (writer, pieces) in self.manifest.enumerated() where isRescaled || writer == index {
                for piece in pieces {
                    guard let chunks = self.blobs[[Int64(writer), piece.checkpoint, Int64(piece.index)]] else {
                        throw QueryError("test", "a checkpoint refers to a piece that was not stored")
                    }
                    for chunk in chunks { try subtask.restore(change(chunk), piece: piece.name) }
                }
            }
            try subtask.finishRestoring(keeping: isRescaled ? [] : self.manifest[index])
        }
    }

    private func forEachEdge(_ body: (EdgeOperator) throws -> Void) throws {
        for (input, edge) in self.edges.flatMap({ $0.enumerated() }) {
            try body(edge)
            try self.deliver(edge, input: input)
        }
    }

    private func deliver(_ edge: EdgeOperator, input: Int) throws {
        while let (subtask, changes) = try edge.next() {
            guard changes.count > 0 else { continue }
            try changes.rows.check(edge.types)
            try self.operators[subtask].take(changes, input: input)
            try self.drain(subtask)
        }
    }

    private func drain(_ index: Int) throws {
        let subtask = self.operators[index]
        self.hasSpilled = self.hasSpilled || subtask.metrics.diskBytes > 0
        while let changes = try subtask.next() {
            try changes.rows.check(self.stage.types)
            self.stepCount += 1
            self.output += changes.rows.rows.map { ($0, self.outputWatermarks[index]) }
        }
        self.outputWatermarks[index] = max(self.outputWatermarks[index], subtask.watermark)
    }
}

extension StreamContext {
    init(subtask: Int, of parallelism: Int, memoryBytes: Int = 64 << 20) {
        let memory = MemoryBudget(limitBytes: 6 * memoryBytes, threadCount: 1)
        let batch = OperatorContext(memory: memory, spill: MemorySpillStore())
        self.init(subtask: subtask, parallelism: parallelism, memoryBytes: memoryBytes, batch: batch) { MemoryFile() }
    }
}

/// A scratch file in memory.
private final class MemoryFile: ScratchFile {
    private let contents = Mutex<[UInt8]>([])

    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) {
        let copy = self.contents.withLock { Array($0[Int(offset)..<Int(offset) + bytes.count]) }
        unsafe bytes.copyBytes(from: copy)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) {
        let (copy, range) = (unsafe Array(bytes), Int(offset)..<Int(offset) + bytes.count)
        self.contents.withLock {
            $0 += [UInt8](repeating: 0, count: max(range.upperBound - $0.count, 0))
            $0.replaceSubrange(range, with: copy)
        }
    }
}

extension ColumnBatch {
    init(_ rows: [Row], _ types: [SQLType]) {
        self.init(
            types.indices.map { column in Column(types[column].storage, rows.map { $0[column] }) },
            count: rows.count
        )
    }

    var rows: [Row] { (0..<self.count).map { row in self.columns.map { $0[row] } } }

    fileprivate func check(_ types: [SQLType]) throws {
        guard self.count <= Self.rowLimit, self.columns.map(\.storage) == types.map(\.storage) else {
            throw QueryError("test", "a batch has too many rows or the wrong columns")
        }
    }
}

extension Scalar {
    var integer: Int64? { if case .int64(let value) = self { value } else { nil } }

    /// Returns whether this value precedes another in ascending order, with NULL last.
    func precedes(_ other: Scalar) -> Bool {
        switch (self, other) {
        case (.int64(let left), .int64(let right)): left < right
        case (.bytes(let left), .bytes(let right)): left.lexicographicallyPrecedes(right)
        default: self != .null && other == .null
        }
    }
}

extension [Row] {
    /// The rows that this list and another do not have equally often, of which at most three are returned.
    func differences(from other: [Row]) -> [String] {
        var counts: [Row: Int] = [:]
        for row in self { counts[row, default: 0] += 1 }
        for row in other { counts[row, default: 0] -= 1 }
        return counts.filter { $0.value != 0 }.prefix(3).map { "\($0.value) × \($0.key)" }
    }

    /// Returns the rows in the ascending order of some columns.
    func sorted(by columns: [Int]) -> [Row] {
        self.sorted { left, right in
            columns.first { left[$0] != right[$0] }.map { left[$0].precedes(right[$0]) } ?? false
        }
    }
}
