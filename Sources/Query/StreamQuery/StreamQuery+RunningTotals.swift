internal import Expressions

extension StreamQuery {
    /// Returns the aggregation whose groups are exactly the rows of a sink stage, if none of them is ever deleted.
    ///
    /// Such rows may be written between checkpoints, because a replay writes each of their keys again. A replay of any
    /// other plan could omit a row that has been written, and so never delete it.
    package func runningTotals(before sink: Stage) -> Int? {
        guard case .sink(_, .upsert(let sinkKeys)) = sink.operation, sink.edges.count == 1,
            case .stage(let index) = sink.edges[0].producer, case let stage = self.stages[index],
            case .aggregate(let keys, _) = stage.operation, stage.timeToLive == nil,
            !stage.edges.contains(where: \.updates),
            self.stages.flatMap(\.edges).count(where: { $0.producer == .stage(index) }) == 1
        else { return nil }
        var columns: [Expression] = stage.types.enumerated().map { .column($0, $1) }
        for step in sink.edges[0].steps {
            switch step {
            case .project(let values): columns = values.map { $0.replacingColumns { id, _ in columns[id] } }
            case .filter(let conditions, let output) where conditions.isEmpty: columns = output.map { columns[$0] }
            default: return nil
            }
        }
        let written = sinkKeys.map { columns[$0] }
        let isStable = written.allSatisfy { $0.columnIDs.allSatisfy(keys.indices.contains) }
        return isStable && Set(written.compactMap(\.columnID)).count == keys.count ? index : nil
    }
}
