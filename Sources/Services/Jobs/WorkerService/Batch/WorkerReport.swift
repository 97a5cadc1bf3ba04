package import ConnectorKit
package import JobsCore
package import CoreTypes
package import Engine
package import JobPlan

/// The interface through which subtasks report to the coordinator of their job.
///
/// Its methods are called from any worker thread and must not block.
package protocol WorkerReport: AnyObject, Sendable {
    func report(_ input: BatchCoordinator.Input)

    /// Reports that a subtask is about to process a split from `offset`.
    ///
    /// This is reported in advance so that a record that crashes the process can be located.
    func willRead(_ split: SplitID, from offset: Int64, by attempt: SubtaskAttempt)

    /// Delivers the output of a subtask, before the subtask reports that it has finished.
    func deliver(_ output: SubtaskOutput, of attempt: SubtaskAttempt)

    /// Reports that a subtask has written a shuffle output to this worker's disk or, if the job runs in one process,
    /// has completed an output in memory.
    ///
    /// A reader's output covers the splits that it has finished since its previous output.
    func store(_ output: StoredOutput, of attempt: SubtaskAttempt)

    /// Reports that an output on this worker's disk cannot be read.
    func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure)

    /// Converts an engine error into a human-readable failure.
    func failure(_ error: EngineError) -> JobFailure

    /// Returns the split with the given ID.
    func split(_ id: SplitID) -> Split
}

extension WorkerReport {
    /// Does nothing, because a coordinator in the same process would not survive a subtask's crash.
    package func willRead(_ split: SplitID, from offset: Int64, by attempt: SubtaskAttempt) {}

    /// Reports the output to a coordinator in the same process, which needs only its identity.
    package func store(_ output: StoredOutput, of attempt: SubtaskAttempt) {
        self.report(.outputStored(output.output, by: attempt, on: WorkerID(place: 0, incarnation: 1)))
    }

    /// Traps if called, because outputs in a single process stay in memory.
    package func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure) {
        preconditionFailure("only worker processes read stored outputs")
    }
}

/// The results of a subtask, apart from the batches that it sent downstream.
package struct SubtaskOutput: Sendable {
    package var parts: [SinkPart] = []
    package var deadLetterParts: [SinkPart] = []
    package var rejectedExamples: [RejectedRecord] = []

    /// The records whose values the aggregate function rejected.
    package var misfits: [MisfitRecord] = []

    /// The counters of the records and keys that no stored output covers.
    package var counters: JobCounters = JobCounters()

    package init() {}
}

/// A message from the coordinator to a subtask.
package enum SubtaskMessage: Sendable {
    case assign([SplitID])
    case noMoreSplits
    /// Store the shuffle output produced since the previous `store` message.
    case store
}
