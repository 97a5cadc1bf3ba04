internal import Columns
internal import ConnectorKit
internal import Engine
internal import StreamOperators

/// The source subtask of a materialized view, which tells every subtask of the next stage about each new checkpoint.
final class ViewSignals: ExternalSource {
    private let edge: OutgoingEdge
    private var count: Int?

    init(edge: OutgoingEdge) { self.edge = edge }

    func begin(_ messages: MessageBlock, name: @escaping (Int) -> String) { self.count = messages.count }

    func next() -> ExternalRecords? {
        guard let count = self.count.take() else { return nil }
        self.edge.broadcast(ChangeBatch(ColumnBatch([Column(.int64, repeating: .int64(0), count: 1)], count: 1)))
        var records = ExternalRecords(consumed: count)
        records.rowCount = count
        return records
    }

    var sample: StepFlow { StepFlow() }
    var steps: StepCounts { StepCounts() }

    func begin(_ block: SourceBlock, of split: Split, number: Int, firstOffset: Int64) {}
    func setLatestTimes(_ latest: @escaping (Int) -> Int64) {}
    func end(_ number: Int) {}
    func firstTime(of block: SourceBlock, split: Split, isEarliest: Bool) -> Int64? { nil }
    func advance(to watermark: Int64) {}
    func flush() {}
}
