/// The location where a program's actors run.
package enum ActorHome: Sendable {
    /// The program's own process, so that they end with it.
    ///
    /// If the program uses a cluster, it submits a job for them instead.
    case process
    /// The nodes of a cluster, on behalf of one of its jobs.
    case cluster(ClusterActors)
    /// Simulated hosts that follow a schedule.
    case simulated(SimulatedDataLog)
    /// Actors cannot run here, for the given reason.
    case nowhere(String)
}

/// The information about a cluster job that its actors need.
package struct ClusterActors: Sendable {
    package let job: UInt64

    /// The epoch of this run, which is greater than that of all earlier runs.
    package let epoch: UInt64

    /// A function that returns whether a cluster job is still active, and thus whether its actors run.
    package let isOpen: @Sendable (_ job: UInt64) -> Bool

    /// A function that ends another job whose actors this job takes over, or nil if that is not allowed.
    package let replace: (@Sendable (_ job: UInt64) -> Void)?

    /// Whether the job is replacing another one, which resumes if this one ends now.
    package var isOnTrial: @Sendable () -> Bool = { false }

    /// Whether the job ends when its actors are idle.
    ///
    /// Otherwise it runs until it is cancelled.
    package let endsWhenIdle: Bool

    package init(
        job: UInt64,
        epoch: UInt64,
        endsWhenIdle: Bool,
        isOpen: @escaping @Sendable (_ job: UInt64) -> Bool,
        replace: (@Sendable (_ job: UInt64) -> Void)? = nil
    ) {
        self.job = job
        self.epoch = epoch
        self.endsWhenIdle = endsWhenIdle
        self.isOpen = isOpen
        self.replace = replace
    }
}
