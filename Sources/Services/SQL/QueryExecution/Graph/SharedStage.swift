internal import Columns
internal import Locks
internal import QueryEngine
internal import QueryPlan

/// The state that the subtasks of a stage share within a process.
final class SharedStage: Sendable {
    private let joins: [(edge: Edge, step: JoinStep, build: Once<BroadcastBuild>)]
    private let hints: [(step: KeyFilterStep, filter: Once<KeyFilter?>)]
    private let threshold = TopThreshold()

    /// The rows that the subtasks have produced for a result callback, and the number of unfinished subtasks.
    private let result: Mutex<(pieces: [(order: Int, rows: HeldRows)], remaining: Int)>

    init(_ stage: QueryStage) {
        self.joins = stage.operators.compactMap {
            if case .probe(let edge, let step) = $0 { (edge, step, Once()) } else { nil }
        }
        self.hints = (stage.scan?.keyFilters ?? []).map { ($0, Once()) }
        self.result = Mutex(([], stage.parallelism))
    }

    /// Returns the join tables and key filters, building those that no other subtask has built.
    ///
    /// If `isLocal` is false, `edges` belongs to the calling subtask.
    func inputs(
        from edges: EdgeStore,
        isLocal: Bool,
        _ context: OperatorContext
    ) throws(QueryError) -> StageInputs {
        var builds = [BroadcastBuild?](repeating: nil, count: self.joins.count)
        var filters = [KeyFilter?](repeating: nil, count: self.hints.count)
        let count = builds.count + filters.count
        // The first pass skips inputs that another subtask is already building, so that the subtasks share the work.
        for step in 0..<2 * count {
            let (index, waits) = (step % count, step >= count)
            if index < filters.count {
                let (hint, once) = self.hints[index]
                let filter = try once.value(waits: waits, keepsError: isLocal) { () throws(QueryError) in
                    try KeyFilter(edges.take(hint.edge), key: hint.key, context)
                }
                filters[index] = filter.flatMap(\.self)
            } else {
                let (edge, join, once) = self.joins[index - filters.count]
                builds[index - filters.count] = try once.value(waits: waits, keepsError: isLocal) {
                    () throws(QueryError) in try BroadcastBuild(edges.take(edge), join, context)
                }
            }
        }
        var inputs = StageInputs(builds: builds.compactMap(\.self), keyFilters: filters) {
            edges.take($0, partition: $1)
        }
        inputs.threshold = self.threshold
        return inputs
    }

    /// Returns whether all join tables and key filters that depend on a stage's output have been built.
    func hasTables(from producer: Int) -> Bool {
        self.joins.allSatisfy { !$0.edge.stages.contains(producer) || $0.build.hasValue }
            && self.hints.allSatisfy { !$0.step.edge.stages.contains(producer) || $0.filter.hasValue }
    }

    func addResult(_ rows: HeldRows, order: Int) { self.result.withLock { $0.pieces.append((order, rows)) } }

    /// Records that a subtask has added all of its rows, and returns the ordered result if this was the last subtask.
    func finishResult() -> [HeldRows] {
        self.result.withLock { result in
            result.remaining -= 1
            guard result.remaining == 0 else { return [] }
            defer { result.pieces = [] }
            return result.pieces.sorted { $0.order < $1.order }.map(\.rows)
        }
    }
}

/// A value that is computed lazily by the first thread that requests it.
private final class Once<Value: Sendable>: Sendable {
    private let outcome = Mutex<Result<Value, QueryError>?>(nil)
    private let isComputed = Atomic<Bool>(false)

    var hasValue: Bool { self.isComputed.load(ordering: .acquiring) }

    /// Returns the value, or nil if another thread holds the lock and `waits` is false.
    ///
    /// If `keepsError` is false, a failure is not cached, and the next caller tries again.
    func value(waits: Bool, keepsError: Bool, _ make: () throws(QueryError) -> Value) throws(QueryError) -> Value? {
        func compute(_ outcome: inout Result<Value, QueryError>?) -> Result<Value, QueryError> {
            let result = outcome ?? Result(catching: make)
            if case .success = result { self.isComputed.store(true, ordering: .releasing) }
            if keepsError || self.hasValue { outcome = result }
            return result
        }
        let result = waits ? self.outcome.withLock { compute(&$0) } : self.outcome.withLockIfAvailable { compute(&$0) }
        return try result?.get()
    }
}
