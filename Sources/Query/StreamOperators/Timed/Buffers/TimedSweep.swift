internal import Columns
internal import Pieces

/// The rows that several checkpoints write again, because their pieces have become much larger than the state.
///
/// The queue starts as a snapshot of the state, and later rows join it, so the new pieces keep the order of arrival.
final class TimedSweep {
    /// The number of rows from which a state is swept instead of being rewritten in one checkpoint.
    static let rowMinimum = 8 * ColumnBatch.rowLimit

    /// The ratio of the swept rows to the new ones.
    private static let ratio = 4

    /// The number of steps for the snapshot, if the changes are small.
    private static let stepCount = 32

    private let stepRowCount: Int
    private var queue: [ColumnBatch]
    private var later: RowBlocks
    private var dueCount = 0

    /// The stored pieces, which no manifest lists until the queue is empty.
    private(set) var pieces: [TimedCheckpoints.Increment] = []

    init(_ batches: [ColumnBatch], _ storages: [Storage]) {
        self.stepRowCount = batches.reduce(0) { $0 + $1.count } / Self.stepCount
        (self.queue, self.later) = (batches, RowBlocks(storages))
    }

    var rowCount: Int { self.queue.reduce(self.later.count) { $0 + $1.count } }

    /// Returns the batches that a checkpoint with some new rows writes, and whether they are the last.
    func nextStep(addedCount: Int) -> (batches: [ColumnBatch], isLast: Bool) {
        var due = self.dueCount + Self.ratio * addedCount
        guard due >= self.stepRowCount else { return ([], false) }
        self.queue += self.later.removeMemory()
        let batches = self.queue.prefix { exchange(&due, with: due - $0.count) > 0 }
        return (Array(batches), batches.count == self.queue.count)
    }

    /// Records a completed checkpoint, with its new rows and the piece of its step.
    func advance(adding added: [ColumnBatch], step: TimedCheckpoints.Increment?) {
        for batch in added {
            self.later.append(batch)
            self.dueCount += Self.ratio * batch.count
        }
        guard let step else { return }
        self.pieces.append(step)
        var left = step.piece.keyCount
        self.dueCount -= left
        self.queue = Array(self.queue.drop { exchange(&left, with: left - $0.count) > 0 })
    }
}
