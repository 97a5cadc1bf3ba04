package import CoreTypes

extension StreamSupervisor {
    package struct Configuration: Hashable, Sendable {
        /// The number of other nodes to which each checkpoint is replicated, if enough nodes are available.
        package var copyCount = 2

        package var restarts = RestartBudget.stream

        /// Whether a ``ResumeRefusal`` ends the job, which is not so for a view, whose script may be about to change.
        package var endsAtRefusal = true

        /// The minimum time in milliseconds between restarts on one node, because a failure's cause may persist.
        package var returnInterval: Int64 = 600_000

        /// The timeouts in milliseconds for a worker's first message and for each later message.
        package var startTimeout: Int64 = 30_000
        package var silenceTimeout: Int64 = 10_000

        /// The timeout in milliseconds after which a checkpoint proceeds without waiting for the remaining replicas.
        package var copyTimeout: Int64 = 60_000

        /// The minimum time in milliseconds that the program stays on a node before it may be moved for load balancing,
        /// because each move repeats some work.
        package var stayInterval: Int64 = 600_000

        /// The timeout, in milliseconds, for a program to stop.
        package var stopTimeout: Int64 = 120_000

        /// The time in milliseconds for which a program on a drained node waits for its next checkpoint.
        package var drainTimeout: Int64 = 15_000

        /// The running time in milliseconds after which a checkpoint counts as progress even without new input.
        package var steadyInterval: Int64 = 60_000

        package init() {}

        /// Creates the default configuration, overridden by the values that the job's restart policy sets.
        package init(_ policy: RestartPolicy) {
            if let limit = policy.limit { self.restarts.failureLimit = Int(limit) + 1 }
            guard let delays = policy.delays else { return }
            self.restarts = RestartBudget(failureLimit: self.restarts.failureLimit, pauses: delays)
        }
    }

}
