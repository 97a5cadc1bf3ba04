internal import JobsCore

/// A filter that detects superseded copy commands.
///
/// Without it, a command from a paused manager or a delayed message could delete the files that a newer command has
/// copied.
struct NewestCopyCommands {
    var epoch: UInt64
    var streams: [String: UInt64] = [:]

    /// The number of the last command that prepared this node for a worker.
    ///
    /// Such a command applies to all streams.
    var worker: UInt64 = 0

    /// Records the command, or returns false if a newer one has already been received.
    mutating func admit(_ order: StreamSupervisor.CopyCommand, epoch: UInt64) -> Bool {
        guard epoch >= self.epoch else { return false }
        if epoch > self.epoch { self = NewestCopyCommands(epoch: epoch) }
        let names = order.checkpoints.map(\.stream)
        guard order.number >= self.worker, names.allSatisfy({ order.number >= self.streams[$0] ?? 0 }) else {
            return false
        }
        if order.isForWorker { self.worker = order.number }
        for name in names { self.streams[name] = order.number }
        return true
    }
}
