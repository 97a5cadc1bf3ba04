package import JobExecution

/// What a node finds out about a program before it takes it.
package struct ProgramReview: Sendable {
    /// What is wrong with it, as people read it; nil where it can run.
    package var problem: String?

    /// Whether it has streams, whose state the cluster keeps.
    package var definesStream = false

    /// Whether it has actors or exact data.
    package var keepsData = false

    /// Whether it has actors, which only one job of its name may run.
    package var definesActors = false

    /// Whether it has a service, a consumer or a health check, whose replacement is rolled back if it fails.
    package var definesTasks = false

    /// Whether it uses services that worker processes lack.
    package var usesNodeServices = false

    /// What its jobs read, as far as that is known before it runs.
    package var inputs: [FilePatterns] = []

    package init() {}
}
