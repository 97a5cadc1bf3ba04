package import CoreTypes

/// One attempt to run a subtask.
///
/// Attempts are the unit of work that workers run and report on.
package struct SubtaskAttempt: Hashable, Sendable {
    package let subtask: SubtaskID
    package let attempt: AttemptNumber

    package init(subtask: SubtaskID, attempt: AttemptNumber) {
        self.subtask = subtask
        self.attempt = attempt
    }
}

/// The properties of a split that are needed to assign it.
package struct SplitDescriptor: Hashable, Sendable {
    package let id: SplitID

    /// The estimated amount of work in the split, in bytes.
    ///
    /// It must not be negative.
    package let weightBytes: Int64

    /// The indexes of the workers that can read the split, or nil if all workers can.
    ///
    /// Every listed worker runs a reader subtask.
    package let places: Set<Int>?

    /// The index of the stage that reads the split.
    package let stage: Int

    /// Whether the split is in an object store, so that its reader benefits from knowing about it early.
    package let isRemote: Bool

    package init(id: SplitID, weightBytes: Int64, places: Set<Int>? = nil, stage: Int = 0, isRemote: Bool = false) {
        precondition(weightBytes >= 0, "the weight of a split must not be negative")
        precondition(places?.isEmpty != true, "at least one worker must be able to read a split")
        self.id = id
        self.weightBytes = weightBytes
        self.places = places
        self.isRemote = isRemote
        self.stage = stage
    }
}

/// The reason why a job or one of its attempts failed.
package struct JobFailure: Error, Hashable, Sendable {
    package enum Cause: String, Hashable, Sendable {
        /// The program or its input is wrong, so a retry would fail in the same way.
        case userError
        /// A source, a sink or the machine failed, so a retry may help.
        case transient
        /// A retry cannot help, for example with a full disk or a missing permission.
        case permanent
        /// The consumer has closed the output, so the remaining output is not needed.
        case readerGone
    }

    package let cause: Cause

    /// A message that states what was attempted, what happened and what to do.
    package let message: String

    /// The splits or subtasks that repeatedly crashed worker processes.
    ///
    /// The array is empty for other failures.
    package let places: [WorkPlace]

    /// Whether an external system is unavailable.
    package var isOutage = false

    /// Whether the cause is a ``ResumeRefusal``.
    package var isRefusal = false
    package var fault: JobFault

    package init(_ cause: Cause, message: String, places: [WorkPlace] = [], fault: JobFault = .other) {
        self.cause = cause
        self.fault = fault
        self.message = message
        self.places = places
    }
}

/// The unit of work that a subtask was processing.
package enum WorkPlace: Hashable, Sendable {
    case split(SplitID)
    /// The subtask as a whole, after it had received all of its input.
    case subtask(SubtaskID)
}
