internal import Columns
internal import RowState
internal import StreamQuery

/// A factory for the streaming operators that do not depend on event time.
enum UpdatingOperators {
    /// Creates the operator for a `pass`, `aggregate`, `join`, `rank`, `normalise` or `sink` stage.
    static func make(_ stage: StreamQuery.Stage, _ context: StreamContext) throws(QueryError) -> any StreamOperator {
        switch stage.operation {
        case .pass, .sink(_, .append): PassOperator(stage)
        case .aggregate(let keys, let calls): try UpdatingAggregate(stage, keys: keys, calls: calls, context)
        case .join(let step): try UpdatingJoin(stage, step, context)
        case .rank(let step): try UpdatingRank(stage, step, context)
        case .normalise(let keys, let replaces): NormaliseOperator(stage, keys: keys, replaces: replaces, context)
        case .sink(_, .upsert) where context.isPrompt: PassOperator(stage, dropsRetractions: true)
        case .sink(_, .upsert(let keys)): NetChangeSink(stage, keys: keys, isUpsert: true, context)
        case .sink(_, .changes(let keys)): NetChangeSink(stage, keys: keys, isUpsert: false, context)
        default: throw QueryError("internal", "the stage `\(stage.name)` needs an operator that uses event time")
        }
    }
}

extension StreamQuery.Stage {
    /// Returns whether the rows of an input may be retracted.
    func mayRetract(input: Int) -> Bool { self.edges.contains { $0.input == input && $0.updates } }
}

/// An operator that has no state after a flush.
protocol StatelessOperator: StreamOperator {}

extension StatelessOperator {
    func expire(now: Int64) {}
    func freeze(_ checkpoint: Int64) -> [RowStatePiece] { [] }
    func settle(_ checkpoint: Int64, isStored: Bool) {}
    func finishRestoring(keeping pieces: [RowStatePiece]) {}

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        throw QueryError(.damaged("the operator has no state piece named `\(piece)`"))
    }
}

/// An operator that passes its input through.
final class PassOperator: StatelessOperator {
    private(set) var watermark = Int64.min
    private let onlyAppends: Bool
    private var batch: ChangeBatch?

    /// Whether the old rows are omitted, because a new row with the same key replaces each of them.
    private let dropsRetractions: Bool

    init(_ stage: StreamQuery.Stage, dropsRetractions: Bool = false) {
        self.dropsRetractions = dropsRetractions
        self.onlyAppends = if case .sink = stage.operation { true } else { false }
    }

    var metrics: OperatorMetrics { OperatorMetrics() }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        if self.dropsRetractions, let weights = batch.weights {
            self.batch = batch.gathered(Selection((0..<batch.count).filter { weights.int64s[$0] > 0 }))
            return
        }
        if self.onlyAppends { try batch.requireAppends() }
        self.batch = batch
    }

    func advance(to watermark: Int64) { self.watermark = watermark }
    func flush() {}
    func next() -> ChangeBatch? { self.batch.take() }
}

/// An operator whose stored keys can expire, and which passes its watermark on unchanged.
protocol ExpiringOperator: StoredOperator {}

extension ExpiringOperator {
    var watermark: Int64 { self.state.watermark }

    func advance(to watermark: Int64) { self.state.watermark = watermark }
    func expire(now: Int64) { self.state.setClock(now) }
}
