/// The location where a program's actors run.
package enum ActorHome: Sendable {
    /// The actors run in the program's own process and end with it.
    ///
    /// If the program uses a cluster, it submits a job to run them instead.
    case process
    /// The actors run on the nodes of a cluster, as part of a cluster job.
    case cluster(ClusterActors)
    /// The actors run on simulated hosts, under a simulated schedule.
    case simulated(SimulatedDataLog)
    /// Actors cannot run here, for the given reason.
    case nowhere(String)
}

/// The information about a cluster job that its actors need.
package struct ClusterActors: Sendable {
    package let job: UInt64

    /// The epoch of this run, which is greater than that of all earlier runs.
    package let epoch: UInt64

    /// The earlier job whose journal this job continues.
    package var inheritedJournal: UInt64?

    /// The journals of the earlier versions of an edited program, newest first.
    package var editedJournals: [UInt64] = []

    /// The records of the job's journal in the backup from which it was restored.
    package var savedCalls: [[UInt8]] = []

    /// A function that returns whether the given cluster job is still active, and thus whether its actors are running.
    package let isOpen: @Sendable (_ job: UInt64) -> Bool

    /// A function that ends another job so that this job can take over its actors, or nil if takeover is not allowed.
    package let replace: (@Sendable (_ job: UInt64) -> Void)?

    /// A function that returns whether this job is still in the process of replacing another job.
    ///
    /// If this job ends during the handover, the other job resumes.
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
