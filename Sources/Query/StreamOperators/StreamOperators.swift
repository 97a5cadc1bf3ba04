package import Columns
internal import Expressions
internal import Pieces
package import StreamQuery

/// A factory for streaming query operators.
package enum StreamOperators {
    /// Throws if a stage uses a window function that its operator does not support.
    package static func check(_ stage: StreamQuery.Stage) throws(QueryError) {
        guard case .over(_, let time, let calls) = stage.operation else { return }
        _ = try OverPlan(calls, time: .column(time.column, stage.inputTypes[0][time.column]))
    }

    /// Creates the operator of a stage for one subtask.
    package static func make(
        _ stage: StreamQuery.Stage,
        _ context: StreamContext
    ) throws(QueryError) -> any StreamOperator {
        switch stage.operation {
        case .windowAggregate(let keys, _, let window, let calls):
            let hasGaps: Bool = context.aggregates.hasGaps
            let layout = WindowLayout(keys: keys, calls: calls, of: stage.inputTypes[0], hasGaps: hasGaps)
            return try WindowAggregateOperator(layout, SliceGrid(window), types: stage.types, context)
        case .session(let keys, let time, let gap):
            return try SessionOperator(keys: keys, time: time, gap: gap, stage, context)
        case .intervalJoin(let join, let left, let right, 0...0):
            return try WindowJoinOperator(join, times: [left, right], stage, context)
        case .intervalJoin(let join, let left, let right, let difference):
            return try IntervalJoinOperator(join, times: [left, right], difference: difference, stage, context)
        case .temporalJoin(let join, let left, let right, let order):
            return try TemporalJoinOperator(join, times: [left, right], order: order, stage, context)
        case .sort(let time, let order): return TimeSortOperator(time: time, order: order, stage.types, context)
        case .clock(let isDistinct, let setsWatermark):
            return ClockOperator(isDistinct: isDistinct, setsWatermark: setsWatermark, context)
        case .windowRank(let step, let window): return WindowRankOperator(step, window: window, stage, context)
        case .firstRow(let keys, let time): return FirstRowOperator(keys: keys, time: time, stage, context)
        case .over(let keys, let time, let calls):
            return try OverOperator(keys: keys, time: time, calls: calls, stage, context)
        case .recomputedWindow(let specification): return UpdatingWindow(stage, specification, context)
        case .differences, .lifespan: preconditionFailure("the operators of views must be created by their stream")
        case .aggregate, .join, .rank, .normalise, .pass, .sink: return try UpdatingOperators.make(stage, context)
        }
    }
}
