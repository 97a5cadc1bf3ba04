/// A ledger of the sink output of each epoch, which holds the output until a completed checkpoint covers it.
///
/// If an epoch's checkpoint is abandoned, its output is carried over to the next completed checkpoint, because it will
/// not be written again.
package struct EpochLedger<Output: Sendable>: Sendable {
    private var epochs: [Int64: [Output]] = [:]

    /// The output of abandoned checkpoints, in the order in which they were abandoned.
    private var carried: [Output] = []
    private var settled: Int64 = 0

    package init() {}

    /// Adds one subtask's output for a checkpoint.
    ///
    /// The output is carried over if the checkpoint has already been abandoned.
    package mutating func add(_ outputs: [Output], of checkpoint: Int64) {
        if checkpoint <= self.settled {
            self.carried += outputs
        } else {
            self.epochs[checkpoint, default: []] += outputs
        }
    }

    /// Returns the output that a checkpoint makes visible: the carried-over output, followed by its own.
    package func outputs(of checkpoint: Int64) -> [Output] { self.carried + (self.epochs[checkpoint] ?? []) }

    /// Records that a checkpoint is complete and now owns its output.
    package mutating func complete(_ checkpoint: Int64) {
        self.carried = []
        self.epochs[checkpoint] = nil
        self.settled = max(self.settled, checkpoint)
    }

    /// Carries the output of an abandoned checkpoint over to the next one.
    package mutating func abandon(_ checkpoint: Int64) {
        self.carried += self.epochs.removeValue(forKey: checkpoint) ?? []
        self.settled = max(self.settled, checkpoint)
    }

    /// The output that no complete checkpoint covers, because its checkpoint was abandoned or never completed.
    package var remainder: [Output] {
        self.carried + self.epochs.sorted { $0.key < $1.key }.flatMap(\.value)
    }
}
