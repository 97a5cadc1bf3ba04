import Columns
import Expressions
import QueryEngine
import QueryPlan

/// A consumer that keeps its rows as scalars, and checks the contract of batches.
final class StageRows: BatchConsumer {
    private(set) var rows: [[Scalar]] = []
    private(set) var flushCount = 0
    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) {
        precondition((1...ColumnBatch.rowLimit).contains(batch.count), "a batch has an allowed size")
        precondition(batch.columns.allSatisfy { $0.count == batch.count }, "the columns of a batch have one length")
        self.rows += batch.scalarRows
    }

    func flush() { self.flushCount += 1 }
}

/// A memory budget with a spill store in memory.
struct StageResources {
    let memory: MemoryBudget
    let spill: MemorySpillStore

    init(tableBytes: Int? = nil, diskBytes: Int = .max) {
        self.memory = MemoryBudget(limitBytes: 1 << 30, threadCount: 1, tableBytes: tableBytes)
        self.spill = MemorySpillStore(capacityBytes: diskBytes)
    }

    var context: OperatorContext { OperatorContext(memory: self.memory, spill: self.spill) }

    /// Whether all memory and disk space have been given back.
    var isReleased: Bool { self.memory.reservedBytes == 0 && self.spill.storedBytes == 0 }

    /// Holds rows in separate batches of the given size.
    func hold(_ rows: [[Scalar]], _ types: [SQLType], batchRows: Int = 2_048) throws(QueryError) -> HeldRows {
        let writer = HeldRowsWriter(types.map(\.storage), self.context)
        var parts: [HeldRows] = []
        for batch in ColumnBatch.batches(ofScalars: rows, types, batchRows: batchRows) {
            try writer.append(batch)
            parts.append(try writer.finish())
        }
        return HeldRows(types.map(\.storage), joining: parts)
    }
}

extension ColumnBatch {
    var scalarRows: [[Scalar]] { (0..<self.count).map { row in self.columns.map { $0[row] } } }

    static func batches(ofScalars rows: [[Scalar]], _ types: [SQLType], batchRows: Int = 2_048) -> [ColumnBatch] {
        stride(from: 0, to: rows.count, by: batchRows).map { start in
            let part = rows[start..<min(start + batchRows, rows.count)]
            let columns = types.indices.map { index in Column(types[index].storage, part.map { $0[index] }) }
            return ColumnBatch(columns, count: part.count)
        }
    }
}

extension HeldRows {
    func scalarRows() throws(QueryError) -> [[Scalar]] {
        let rows = StageRows()
        try self.forEach { batch in
            rows.consume(batch)
            return true
        }
        return rows.rows
    }
}

/// A join of two lists of rows, whose last column is an integer that the residual condition compares.
struct JoinCase {
    static let kinds: [JoinStep.Kind] = [
        .inner, .probeOuter, .buildOuter, .full, .probeSemi, .probeAnti, .buildSemi, .buildAnti, .mark, .single(3..<9),
    ]

    var kind: JoinStep.Kind
    var keyTypes: [SQLType] = [.bigint]
    var matchesNull: [Bool] = [false]
    var residual: Expression.Comparison?
    var probe: [[Scalar]] = []
    var build: [[Scalar]] = []
    var batchRows = 2_048

    var types: [SQLType] { self.keyTypes + [.bigint] }

    /// Whether a `probe` operator may have this kind.
    var canBroadcast: Bool { ![.buildOuter, .full, .buildSemi, .buildAnti].contains(self.kind) }

    var step: JoinStep {
        let width = self.types.count
        let output: [Int] =
            switch self.kind {
            case .probeSemi, .probeAnti: Array(0..<width)
            case .buildSemi, .buildAnti: Array(width..<2 * width)
            case .mark: Array(0..<width) + [2 * width]
            default: Array(0..<2 * width)
            }
        let operands: [Expression] = [.column(width - 1, .bigint), .column(2 * width - 1, .bigint)]
        return JoinStep(
            self.kind,
            keys: self.keyTypes.indices.map { JoinStep.Key(probe: $0, build: $0, matchesNull: self.matchesNull[$0]) },
            residual: self.residual.map { Expression(.compare($0), operands, type: .boolean) },
            probeTypes: self.types,
            output: output
        )
    }

    /// Runs the join as a `join` source or as a `probe` operator.
    func run(_ resources: StageResources, isBroadcast: Bool) throws(QueryError) -> [[Scalar]] {
        let edges = (0..<2).map { Edge(stages: [$0], types: self.types, partitionCount: 1) }
        var sides: [HeldRows] = []
        for rows in [self.probe, self.build] {
            sides.append(try resources.hold(rows, self.types, batchRows: self.batchRows))
        }
        var inputs = StageInputs { edge, _ in sides[edge.stages[0]] }
        var stage = QueryStage(.join(probe: edges[0], build: edges[1], self.step), types: [], parallelism: 1)
        if isBroadcast {
            (stage.source, stage.operators) = (.rows(edges[0]), [.probe(build: edges[1], self.step)])
            inputs.builds = [try BroadcastBuild(sides[1], self.step, resources.context)]
        }
        let output = StageRows()
        let runner = try StageRunner(stage, subtask: 0, inputs: inputs, output: output, resources.context)
        while try runner.step() {}
        try runner.flush()
        return output.rows
    }

    /// Returns the result that nested loops give, or nil if a `single` join must fail.
    func expected() -> [[Scalar]]? {
        let nulls = self.types.map { _ in Scalar.null }
        var rows: [[Scalar]] = []
        var isBuildMatched = self.build.map { _ in false }
        for left in self.probe {
            let matches = self.build.indices.filter { self.isMatch(left, self.build[$0]) }
            for index in matches { isBuildMatched[index] = true }
            switch self.kind {
            case .single where matches.count > 1: return nil
            case .inner, .buildOuter: rows += matches.map { left + self.build[$0] }
            case .probeOuter, .full, .single:
                rows += matches.isEmpty ? [left + nulls] : matches.map { left + self.build[$0] }
            case .probeSemi, .probeAnti: if matches.isEmpty == (self.kind == .probeAnti) { rows.append(left) }
            case .mark: rows.append(left + [.boolean(!matches.isEmpty)])
            case .buildSemi, .buildAnti: break
            }
        }
        for (right, isMatched) in zip(self.build, isBuildMatched) {
            if !isMatched, self.kind == .buildOuter || self.kind == .full { rows.append(nulls + right) }
            if self.kind == (isMatched ? .buildSemi : .buildAnti) { rows.append(right) }
        }
        return rows
    }

    private func isMatch(_ left: [Scalar], _ right: [Scalar]) -> Bool {
        var key = 0
        while key < self.keyTypes.count {
            switch (left[key], right[key]) {
            case (.null, .null): guard self.matchesNull[key] else { return false }
            case (.double(let first), .double(let second)) where first.isNaN && second.isNaN: break
            case (let first, let second): guard first == second else { return false }
            }
            key += 1
        }
        guard let residual = self.residual else { return true }
        guard case .int64(let first) = left[key], case .int64(let second) = right[key] else { return false }
        return residual == .less ? first < second : first == second
    }

    /// Returns the number of times that each row occurs, with doubles as their bits so that NaN equals itself.
    static func counts(of rows: [[Scalar]]) -> [[Scalar]: Int] {
        var counts: [[Scalar]: Int] = [:]
        for row in rows {
            let bits = row.map {
                if case .double(let value) = $0 { Scalar.int128(Int128(value.bitPattern)) } else { $0 }
            }
            counts[bits, default: 0] += 1
        }
        return counts
    }

    /// Runs the join in every way that its kind allows, and describes each way whose outcome is wrong.
    func faults(tableBytes sizes: [Int?]) -> [String] {
        let expected = self.expected().map(Self.counts)
        var faults: [String] = []
        for tableBytes in sizes {
            for isBroadcast in self.canBroadcast ? [false, true] : [false] {
                let resources = StageResources(tableBytes: tableBytes)
                let way = "\(self.kind), broadcast \(isBroadcast), memory \(tableBytes ?? 0)"
                do {
                    let rows = try self.run(resources, isBroadcast: isBroadcast)
                    if Self.counts(of: rows) != expected { faults.append("\(way): \(rows.count) rows are wrong") }
                } catch {
                    let isExpected = expected == nil && error.code == "too-many-rows" && error.range == 3..<9
                    if !isExpected { faults.append("\(way): \(error)") }
                }
                if !resources.isReleased { faults.append("\(way): memory or disk space is still in use") }
            }
        }
        return faults
    }
}
