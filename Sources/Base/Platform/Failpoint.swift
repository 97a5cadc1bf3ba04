internal import Glibc
internal import Synchronization

/// A point in checkpointing, delivery or actor processing at which a test can kill the process, to check that nothing
/// is lost or duplicated.
///
/// `WEIR_FAILPOINT=manifest-written` kills the process when it first reaches that point, and `manifest-written:3` when
/// it reaches the point for the third time. If the variable is not set, a point costs one read of a constant.
package enum Failpoint: String, CaseIterable, Sendable {
    /// Barriers are injected at the readers.
    case checkpointTriggered = "checkpoint-triggered"

    /// A subtask's output for an epoch has been written to a file that does not yet have its final name; then the file
    /// has that name.
    case outboxWritten = "outbox-written"
    case outboxSynced = "outbox-synced"

    /// In order: all parts of a checkpoint have arrived; their blobs have been written; the manifest has been written.
    case partsCollected = "parts-collected"
    case stateWritten = "state-written"
    case manifestWritten = "manifest-written"

    /// The output that sinks commit themselves, such as part files, has become visible.
    case sinksCommitted = "sinks-committed"

    /// In order: earlier deliverers are about to be fenced; they have been fenced and the marker has been read.
    case fenceBegun = "fence-begun"
    case markerRead = "marker-read"

    /// In order: a delivery's transaction is open; it has all its records; it has committed; the commit has been
    /// recorded next to the manifests.
    case transactionBegun = "transaction-begun"
    case recordsWritten = "records-written"
    case transactionCommitted = "transaction-committed"
    case deliveryRecorded = "delivery-recorded"

    /// One transaction of a job's output to a map, a queue or actors has committed.
    case partCommitted = "part-committed"

    /// In order: a superseded checkpoint is about to be removed; it has been removed.
    case removalBegun = "removal-begun"
    case removalEnded = "removal-ended"

    /// A job is resuming, and its sinks have been told which output the checkpoint records as written.
    case sinksResumed = "sinks-resumed"

    /// In order: an actor is about to process a message; it has processed the messages of a turn; the turn has been
    /// committed to the log.
    case stepBegun = "step-begun"
    case turnEnded = "turn-ended"
    case turnCommitted = "turn-committed"

    /// In order: the top level of a program is about to write to its log; the write has committed.
    case programWriting = "program-writing"
    case programWritten = "program-written"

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

    /// Records that the process has reached this point, and kills the process if the point is armed and its count is
    /// reached.
    package func reach() {
        guard let armed = Self.armed, armed.point == self else { return }
        guard Self.reached.add(1, ordering: .relaxed).newValue == armed.count else { return }
        kill(getpid(), SIGKILL)
        // The signal may arrive slightly later, and nothing must run after this point.
        while true { pause() }
    }
}
