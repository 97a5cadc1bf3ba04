import Columns
import Expressions
import Pieces
import QueryEngine
import RowState
import StreamQuery
import Synchronization

@testable import StreamOperators

typealias Row = [Scalar]
typealias Change = (row: Row, weight: Int64)

/// A violation of the contract of operators, or a wrong result.
struct Failure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// A multiset of rows, in which all NaNs are equal and the two zeros differ.
struct Bag: Equatable, CustomStringConvertible {
    private(set) var weights: [Row: Int64] = [:]

    init(_ changes: [Change] = []) { for change in changes { self.add(change.row, change.weight) } }

    @discardableResult
    mutating func add(_ row: Row, _ weight: Int64) -> Int64 {
        let key = row.map { value -> Scalar in
            guard case .double(let number) = value else { return value }
            return .text(number.isNaN ? "nan" : "\(number)")
        }
        let total = self.weights[key, default: 0] + weight
        self.weights[key] = total == 0 ? nil : total
        return total
    }

    var description: String {
        self.weights.map { "\($0.key) × \($0.value)" }.sorted().prefix(4).joined(separator: "\n")
    }
}

final class MemoryFile: ScratchFile {
    private let contents = Mutex<[UInt8]>([])

    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) {
        unsafe bytes.copyBytes(
            from: self.contents.withLock { [count = bytes.count] in $0[Int(offset)..<Int(offset) + count] }
        )
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) {
        let (copy, start) = (unsafe Array(bytes), Int(offset))
        self.contents.withLock {
            $0 += repeatElement(0, count: max(start + copy.count - $0.count, 0))
            $0.replaceSubrange(start..<start + copy.count, with: copy)
        }
    }
}

extension ColumnBatch {
    init(_ rows: [Row], _ types: [SQLType]) {
        self.init(
            types.enumerated().map { index, type in Column(type.storage, rows.map { $0[index] }) },
            count: rows.count
        )
    }

    var rows: [Row] { (0..<self.count).map { row in self.columns.map { $0[row] } } }
}

extension StreamQuery.Stage {
    init(_ operation: StreamOperation, _ inputs: [[SQLType]], _ types: [SQLType], updates: [Bool] = [true, true]) {
        let edges = inputs.indices.map { input in
            var edge = StreamQuery.Edge(from: .source(input))
            (edge.input, edge.updates) = (input, updates[input])
            return edge
        }
        self.init(name: "test", operation, edges: edges, inputTypes: inputs, types: types)
    }

    func keys(input: Int) -> [Int] {
        switch self.operation {
        case .aggregate(let keys, _), .normalise(let keys, _), .sink(_, .upsert(let keys)): keys
        case .sink(_, .changes(let keys)): keys ?? Array(self.types.indices)
        case .rank(let step): step.keys
        case .recomputedWindow(let window): window.partition.compactMap(\.columnID)
        case .join(let step): step.keys.map { input == 0 ? $0.left : $0.right }
        default: []
        }
    }
}

/// All subtasks of a stage, with checks of everything that they emit.
final class Harness {
    let stage: StreamQuery.Stage
    let spill = MemorySpillStore()
    private let memoryBytes: Int
    private let makeScratchFile: () -> any ScratchFile
    private(set) var operators: [any StreamOperator] = []
    private var checkpoint: Int64 = 0
    private var stored: [[Int64]: [[UInt8]]] = [:]
    private var total = Bag()
    private var emitted: [[Change]] = []

    init(
        _ stage: StreamQuery.Stage,
        parallelism: Int = 1,
        memoryBytes: Int = 1 << 24,
        makeScratchFile: @escaping () -> any ScratchFile = { MemoryFile() }
    ) throws {
        self.makeScratchFile = makeScratchFile
        self.stage = stage
        self.memoryBytes = memoryBytes
        try self.start(parallelism)
    }

    static func context(_ spill: MemorySpillStore = MemorySpillStore(), memoryBytes: Int = 1 << 24) -> OperatorContext {
        OperatorContext(
            memory: MemoryBudget(limitBytes: 1 << 28, threadCount: 1, tableBytes: memoryBytes),
            spill: spill
        )
    }

    private func start(_ parallelism: Int) throws {
        self.operators = try (0..<parallelism).map { subtask in
            let context = StreamContext(
                subtask: subtask,
                parallelism: parallelism,
                memoryBytes: self.memoryBytes,
                batch: Self.context(self.spill, memoryBytes: self.memoryBytes),
                makeScratchFile: self.makeScratchFile
            )
            return try StreamOperators.make(self.stage, context)
        }
    }

    func send(_ changes: [Change], input: Int = 0) throws {
        let (types, keys) = (self.stage.inputTypes[input], self.stage.keys(input: input))
        for start in stride(from: 0, to: changes.count, by: ColumnBatch.rowLimit) {
            let part = changes[start...].prefix(ColumnBatch.rowLimit)
            let batch = ChangeBatch(ColumnBatch(part.map(\.row), types).columns, weights: part.map(\.weight))
            let hashes = StreamKeys.hashes(of: batch.rows.selecting(columns: keys), types: keys.map { types[$0] })
            let owners = (0..<batch.count).map {
                KeyGroups.owner(of: hashes.values[$0], parallelism: self.operators.count)
            }
            extendLifetime(hashes)
            for (subtask, target) in self.operators.enumerated() where owners.contains(subtask) {
                try target.take(
                    batch.gathered(Selection(owners.indices.filter { owners[$0] == subtask })),
                    input: input
                )
                try self.drain(target)
            }
        }
    }

    /// Flushes all subtasks, and returns the batches that were emitted since the previous flush.
    func flushBatches() throws -> [[Change]] {
        for target in self.operators {
            try target.flush()
            try self.drain(target)
        }
        defer { self.emitted = [] }
        return self.emitted
    }

    @discardableResult
    func flush() throws -> [Change] { Array(try self.flushBatches().joined()) }

    func expire(now: Int64) throws {
        for target in self.operators {
            try target.expire(now: now)
            try self.drain(target)
        }
    }

    /// Takes a checkpoint, and restores it if a parallelism is given.
    func checkpoint(restoringAt parallelism: Int?) throws {
        self.checkpoint += 1
        let pieces = try self.operators.map { try $0.freeze(self.checkpoint) }
        func address(_ subtask: Int, _ piece: RowStatePiece) -> [Int64] {
            [Int64(subtask), piece.checkpoint, Int64(piece.index)]
        }
        for (subtask, target) in self.operators.enumerated() {
            for piece in pieces[subtask] {
                for link in piece.absorbed {
                    let chunks = self.stored[[Int64(subtask), link.checkpoint, Int64(link.index)]] ?? []
                    self.stored[address(subtask, piece), default: []] += chunks
                }
                try piece.content?.encode { self.stored[address(subtask, piece), default: []].append($0) }
            }
            target.settle(self.checkpoint, isStored: true)
        }
        guard let parallelism else { return }
        try self.start(parallelism)
        for (subtask, target) in self.operators.enumerated() {
            let isSame = parallelism == pieces.count
            for writer in pieces.indices where !isSame || writer == subtask {
                for piece in pieces[writer] {
                    for chunk in self.stored[address(writer, piece)] ?? [] {
                        try target.restore(chunk, piece: piece.name)
                    }
                }
            }
            let kept = (isSame ? pieces[subtask] : []).map {
                RowStatePiece(
                    name: $0.name,
                    checkpoint: $0.checkpoint,
                    index: $0.index,
                    keyCount: $0.keyCount,
                    content: nil
                )
            }
            try target.finishRestoring(keeping: kept)
        }
    }

    func sum(_ metric: (OperatorMetrics) -> Int) -> Int { self.operators.reduce(0) { $0 + metric($1.metrics) } }

    private func drain(_ target: any StreamOperator) throws {
        let isSink = if case .sink = self.stage.operation { true } else { false }
        while let batch = try target.next() {
            guard batch.count <= ColumnBatch.rowLimit,
                batch.rows.columns.map(\.storage) == self.stage.types.map(\.storage)
            else { throw Failure("a batch has the wrong shape") }
            let changes: [Change] = batch.rows.rows.enumerated().map { ($1, batch.weights?.int64s[$0] ?? 1) }
            for (row, weight) in changes where weight == 0 || (!isSink && self.total.add(row, weight) < 0) {
                throw Failure("the change \(row) × \(weight) is empty or retracts a row that was not emitted")
            }
            if !changes.isEmpty { self.emitted.append(changes) }
        }
    }
}
