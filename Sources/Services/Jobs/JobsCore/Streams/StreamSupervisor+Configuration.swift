extension StreamSupervisor {
    package struct Configuration: Hashable, Sendable {
        /// The number of other nodes to which each checkpoint is replicated, if enough nodes are available.
        package var copyCount = 2

        /// The number of consecutive worker exits without progress after which the job fails.
        ///
        /// Workers that are lost in a node failure are not counted. The retries last long enough for the workers of an
        /// unresponsive earlier job manager to exit and release the sinks.
        package var failureLimit = 8

        /// The minimum time in milliseconds between restarts on one node, because a failure's cause may persist.
        package var returnInterval: Int64 = 600_000

        /// The restart delay in milliseconds after a first failure, which usually does not recur.
        package var firstPause: Int64 = 0

        /// The delay after the second failure, doubled for each further failure.
        package var pauseMinimum: Int64 = 400
        package var pauseMaximum: Int64 = 10_000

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

        /// The delay in milliseconds before a program that found an external system unavailable is started again.
        package var outagePause: Int64 = 5_000

        /// The running time in milliseconds after which a checkpoint counts as progress even without new input.
        package var steadyInterval: Int64 = 60_000

        package init() {}

        /// Creates the default configuration, overridden by the values that the job's restart policy sets.
        package init(_ policy: RestartPolicy) {
            if let limit = policy.limit { self.failureLimit = Int(limit) + 1 }
            guard let delays = policy.delays else { return }
            self.firstPause = delays.lowerBound
            self.pauseMinimum = min(2 * delays.lowerBound, delays.upperBound)
            self.pauseMaximum = delays.upperBound
        }
    }

}
