/// A corrected fault that `make mutants` restores, to measure whether the simulation would have found it.
///
/// The raw value is the commit that corrected the fault. No fault is active outside a simulation.
package enum RestoredFault: String, CaseIterable, Sendable {
    /// A stream never ends if a worker is lost just after it has opened its channels.
    case workerLostDuringStart = "84606393"
    /// A stream that restarts during an outage uses up its restarts.
    case outageCountsAsFailure = "9fedbc9e"
    /// A job that follows a stream is skipped although an earlier run of that stream has read new input.
    case reportSkippedAfterInput = "9332ed39"
    /// A resumed stream reports a field as missing although an earlier run has seen it.
    case seenFieldsForgotten = "ea276849"
    /// The result of a job that is cancelled during a restart omits the records that it has dropped.
    case lossesForgottenOnCancel = "279abd0b"
    /// A report that precedes the start of a worker offers that worker's memory to another job.
    case memoryOfferedTwice = "29ec4daf"
    /// The status has no reason for a restart until the job catalog has recorded it.
    case restartWithoutReason = "12e3bc1a"
    /// A stream loses its pending output if it resumes without exactly-once delivery.
    case pendingOutputDropped = "dd0b9efc"
    /// A stream silently loses the pending output of a sink that has been removed or renamed.
    case removedSinkLosesOutput = "c4563d51"
    /// A rebuild loses a view's history if it reads the same source under another name, or a recreated topic.
    case rebuildLosesHistory = "3378ee84"
    /// The replication slot of a capture remains if its secret is dropped together with its views.
    case slotOutlivesSecret = "41b695cb"
    /// A captured table advances at a barrier only after input, so a view can show half of a transaction.
    case halfVisibleTransaction = "e879962b"
    /// A stream fails without a restart if it loses a Python process before its first checkpoint.
    case childLostBeforeCheckpoint = "5c958512"

    package var isActive: Bool { SimulationSwitch.simulator?.restoredFault == self }
}
