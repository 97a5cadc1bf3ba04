/// Who runs the actors of a program.
package enum ActorHome: Sendable {
    /// Its own process, with which they end; where it acts on a cluster, a job that it submits for them.
    case process
    /// The nodes of a cluster, for one of its jobs.
    case cluster(ClusterActors)
    /// Simulated hosts, as a schedule has them.
    case simulated(SimulatedDataLog)
    /// Nobody can where the program runs, for a reason.
    case nowhere(String)
}

/// What the actors of a cluster's job need to know.
package struct ClusterActors: Sendable {
    package let job: UInt64

    /// Of this run: greater than that of all before it.
    package let epoch: UInt64

    /// Whether a job of the cluster hasn't ended: then its actors run.
    package let isOpen: @Sendable (_ job: UInt64) -> Bool

    /// Ends another job, whose actors this one goes on with; nil where it may not.
    package let replace: (@Sendable (_ job: UInt64) -> Void)?

    /// Whether the job is replacing another one, which resumes if this one ends now.
    package var isOnTrial: @Sendable () -> Bool = { false }

    /// Whether the job is to end when its actors have nothing more to do; otherwise it goes on until somebody cancels it.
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
