package import CoreTypes

extension BatchCoordinator {
    /// An event that the coordinator reacts to.
    ///
    /// Because workers may be slow, reports about an attempt are ignored once it has ended or has been superseded.
    package enum Input: Hashable, Sendable {
        /// The splits of all stages have been enumerated.
        ///
        /// The IDs are distinct, and the list may be empty.
        case splitsEnumerated([SplitDescriptor])
        /// Planning, enumerating or preparing the sinks failed.
        case preparationFailed(JobFailure)
        case sinksPrepared

        case subtaskStarted(SubtaskAttempt)
        /// The attempt has finished its splits and requests more.
        ///
        /// The response is exactly one `assign`, `store` or `noMoreSplits`, unless the attempt is ending. With a stored
        /// shuffle, the response is delayed while other attempts might still return splits.
        case splitsRequested(SubtaskAttempt)
        /// The attempt has read the split completely.
        case splitFinished(SplitID, by: SubtaskAttempt)
        /// The attempt's worker has stored the output of the splits finished since the previous store.
        ///
        /// An attempt that reads splits then requests more. Any other attempt stores its whole result once, and that
        /// output is accepted only if the attempt then finishes.
        case outputStored(ShuffleOutput, by: SubtaskAttempt, on: WorkerID)
        /// The attempt has received all of its input, so the senders are no longer needed.
        case inputEnded(SubtaskAttempt)
        case subtaskFinished(SubtaskAttempt)
        case subtaskFailed(SubtaskAttempt, JobFailure)
        /// The attempt has stopped after a `cancel`.
        case subtaskCancelled(SubtaskAttempt)
        /// The process that ran these attempts has exited.
        ///
        /// Attempts that had already ended are ignored. The failure is treated as transient.
        case workerLost(WorkerID, [SubtaskAttempt], JobFailure)

        /// A worker has found shuffle outputs that an earlier worker left on its disk.
        case outputsFound([ShuffleOutput], on: WorkerID)
        /// A worker cannot read an output that it has stored.
        ///
        /// The failure is treated as transient.
        case outputLost(ShuffleOutput.ID, JobFailure)

        /// The time in milliseconds since the job started, measured by a monotonic clock.
        case timePassed(Int64)

        case cancelRequested
        case sinksCommitted
        case commitFailed(JobFailure)
        case sinksAborted
    }

    /// An action that the caller must perform.
    ///
    /// Effects are performed in array order.
    package enum Effect: Hashable, Sendable {
        /// A notification for observers that requires no action.
        case stateChanged(JobState)
        /// Check that the sinks are writable, and remove any partial output of a killed run.
        case prepareSinks
        /// Start an attempt.
        ///
        /// A subtask that takes part in an exchange is given new, empty channels. With a stored shuffle, the attempt
        /// receives its data from all outputs that ``BatchCoordinator/outputs(on:for:)`` returns.
        case start(SubtaskAttempt)
        case assign([SplitID], to: SubtaskAttempt)
        case noMoreSplits(SubtaskAttempt)
        /// Store the output that the attempt has produced since the previous store, then report `outputStored`.
        case store(SubtaskAttempt)
        /// Remove all stored shuffle outputs before starting any further attempt.
        case removeOutputs
        /// Stop an attempt, then report `subtaskCancelled`, or `subtaskFinished` if it had just finished.
        case cancel(SubtaskAttempt)
        /// Make the output of these attempts visible.
        ///
        /// There is one attempt for each subtask of the terminal stages, in stage and subtask order.
        case commitSinks([SubtaskAttempt])
        /// Remove all output.
        ///
        /// This effect is emitted only after all writers have stopped.
        case abortSinks
        /// A failure that causes the job to restart or to end as `failed`.
        case failed(JobFailure)
    }
}
