package import JobExecution
package import JobsCore

/// The result of a node's analysis of a program before the node accepts it.
package struct ProgramReview: Sendable {
    /// A human-readable description of the program's errors, or nil if it can run.
    package var problem: String?

    /// A description of the errors that refuse a new job, but do not stop a stored one from running.
    package var mistakes: String?

    /// The warnings about stream state that can grow without bound.
    package var warnings: [String] = []

    /// Whether the program has streams, whose state the cluster stores.
    package var definesStream = false

    /// The identities of the streams that are known before the program runs, by their names.
    package var streams: [String: StreamIdentity] = [:]

    /// Whether the program uses actors or the transactional store.
    package var keepsData = false

    /// Whether the program has actors.
    ///
    /// Only one job with a given name may run them.
    package var definesActors = false

    /// Whether the program has a service, a consumer or a health check.
    ///
    /// A failed replacement of such a program is rolled back.
    package var definesTasks = false

    /// Whether the program uses services that are not available in worker processes.
    package var usesNodeServices = false

    /// The files that the program's jobs read, as far as they are known before it runs.
    package var inputs: [FilePatterns] = []

    /// The paths that they write.
    package var outputs: [String] = []

    package init() {}
}
