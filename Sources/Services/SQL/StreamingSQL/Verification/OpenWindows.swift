internal import Columns
internal import Engine
internal import Expressions
internal import QueryPlan
internal import Storage
internal import StreamQuery

/// The results that a stream had not written at a checkpoint, because the watermark had not passed them.
struct OpenWindows {
    private let query: StreamQuery
    private let manifest: CheckpointManifest
    /// The stages for which ``excluded(from:)`` has removed exactly the windows that are open.
    private var exactStages: Set<String> = []

    init(_ query: StreamQuery, _ manifest: CheckpointManifest) { (self.query, self.manifest) = (query, manifest) }

    private var hasEnded: Bool { self.manifest.hasDiscardedState }

    /// Returns the watermark that all inputs of a stage had reached in all subtasks.
    private func watermark(of stage: String) -> Int64 {
        self.manifest.stageWatermarks.filter { $0.key.hasPrefix(stage + "<") }.values.min() ?? .min
    }

    /// Returns the first value of a time column that a watermark has not passed.
    private static func firstOpenValue(at watermark: Int64, shift: Int64) -> Int64 {
        Int64(clamping: (Int128(watermark) + 1) * 1_000 - Int128(shift))
    }

    /// Returns an operator without the windows that no subtask had closed, if it is a window aggregate.
    mutating func excluded(from plan: LogicalPlan) -> LogicalPlan {
        guard !self.hasEnded, case .aggregate = plan.operation else { return plan }
        for column in plan.columns {
            guard let (stage, shift) = self.query.windowColumns[column.id] else { continue }
            if self.watermark(of: stage) == self.manifest.watermark { self.exactStages.insert(stage) }
            let limit = Self.firstOpenValue(at: self.manifest.watermark, shift: shift)
            return plan.filtered(.less(column.expression, .literal(.int64(limit), column.type)))
        }
        return plan
    }

    /// Returns a test for the recomputed rows that a sink may still lack, or nil if they cannot be identified.
    func pendingRows(of sink: Int) -> ((NetRows.Row) -> Bool)? {
        var isExact: [Bool] = []
        for stage in self.query.stages {
            let hasExactInput = stage.edges.allSatisfy {
                if case .stage(let producer) = $0.producer { isExact[producer] } else { true }
            }
            isExact.append(stage.operation.usesEventTime ? self.exactStages.contains(stage.name) : hasExactInput)
            guard case .sink(sink, _) = stage.operation else { continue }
            guard !hasExactInput, !self.hasEnded else { return { _ in false } }
            guard let time = self.query.resultTimes[sink] else { return nil }
            let limit = Self.firstOpenValue(at: self.watermark(of: stage.name), shift: time.shift)
            return { if case .int64(let value) = $0[time.column] { value >= limit } else { false } }
        }
        return nil
    }
}

extension StreamOperation {
    var usesEventTime: Bool {
        switch self {
        case .windowAggregate, .session, .intervalJoin, .windowRank, .firstRow(_, .some), .over, .temporalJoin, .sort:
            true
        default: false
        }
    }
}
