internal import Glibc
internal import Synchronization

/// A point in checkpointing, delivery or actor processing at which a test can kill the process, to check that nothing
/// is lost or duplicated.
///
/// `WEIR_FAILPOINT=manifest-written` kills the process when it first reaches that point, and `manifest-written:3` when
/// it reaches the point for the third time. If the variable is not set, a failpoint costs only two reads.
package enum Failpoint: String, CaseIterable, Sendable {
    /// A checkpoint has been triggered, and barriers are being injected at the source readers.
    case checkpointTriggered = "checkpoint-triggered"

    /// The two steps of storing a subtask's output for an epoch: the file has been written under a temporary name, and
    /// it has been given its final name.
    case outboxWritten = "outbox-written"
    case outboxSynced = "outbox-synced"

    /// The three steps of completing a checkpoint: all parts have arrived, their state has been written, and the
    /// manifest has been written.
    case partsCollected = "parts-collected"
    case stateWritten = "state-written"
    case manifestWritten = "manifest-written"

    /// A worker other than the manager has written its state, but has not reported that.
    case shareWritten = "share-written"

    /// A worker other than the manager has delivered or staged its part of the output, but has not reported that.
    case partDelivered = "part-delivered"

    /// The other workers have delivered their parts of the output, but the manager has not committed its own.
    case partsDelivered = "parts-delivered"

    /// Sinks that commit their own output, such as part files, have made it visible.
    case sinksCommitted = "sinks-committed"

    /// The two steps of fencing a sink: earlier writers are about to be fenced, and they have been fenced and the
    /// commit marker has been read.
    case fenceBegun = "fence-begun"
    case markerRead = "marker-read"

    /// The four steps of delivering output: the transaction is open, its records have been written, it has committed,
    /// and the commit has been recorded next to the manifests.
    case transactionBegun = "transaction-begun"
    case recordsWritten = "records-written"
    case transactionCommitted = "transaction-committed"
    case deliveryRecorded = "delivery-recorded"

    /// A transaction that writes part of a job's output to a map, a queue or actors has committed.
    case partCommitted = "part-committed"

    /// The points before and after the removal of a superseded checkpoint.
    case removalBegun = "removal-begun"
    case removalEnded = "removal-ended"

    /// A job is resuming, and its sinks have been told which output the checkpoint records as written.
    case sinksResumed = "sinks-resumed"

    /// The three steps of an actor's turn: the actor is about to process a message, it has processed the turn's
    /// messages, and the turn has been committed to the log.
    case stepBegun = "step-begun"
    case turnEnded = "turn-ended"
    case turnCommitted = "turn-committed"

    /// The points before and after a program's top-level code commits a write to its log.
    case programWriting = "program-writing"
    case programWritten = "program-written"

    /// A batch job has committed its output, and its program has not recorded that yet.
    case batchCommitted = "batch-committed"

    private static let variable = "WEIR_FAILPOINT"
    private static let armed: (point: Failpoint, count: Int)? = Self.read()
    private static let reached = Atomic<Int>(0)

    /// An error message if the environment variable is set to an invalid value, or nil otherwise.
    package static var problem: String? {
        guard let text = ProcessEnvironment.value(self.variable), self.armed == nil else { return nil }
        let names = self.allCases.map(\.rawValue).joined(separator: ", ")
        return "\(self.variable)=\(text) is not a valid failpoint: use one of \(names), optionally with :N for the Nth "
            + "occurrence"
    }

    private static func read() -> (point: Failpoint, count: Int)? {
        guard let text = ProcessEnvironment.value(self.variable) else { return nil }
        let parts = text.split(separator: ":", maxSplits: 1)
        guard let name = parts.first, let point = Failpoint(rawValue: String(name)) else { return nil }
        guard let count = parts.count > 1 ? Int(parts[1]) : 1, count >= 1 else { return nil }
        return (point, count)
    }

    /// Counts a hit of this failpoint, and kills the process if the count reaches the number specified in
    /// `WEIR_FAILPOINT`.
    package func reach() {
        OperatingSystem.simulated?.reach(self)
        guard let armed = Self.armed, armed.point == self else { return }
        guard Self.reached.add(1, ordering: .relaxed).newValue == armed.count else { return }
        kill(getpid(), SIGKILL)
        // The signal may arrive slightly later, and nothing must run after this point.
        while true { pause() }
    }
}
