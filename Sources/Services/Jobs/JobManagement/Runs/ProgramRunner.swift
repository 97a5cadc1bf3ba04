package import ConnectorKit
package import FluentSyntax
package import JobExecution
package import JobsCore
package import Telemetry

/// An evaluator that checks and runs submitted programs for the ``JobManager``.
///
/// The runtime layer implements it, so the jobs service does not depend on the other services that a program uses.
package protocol ProgramRunner: Sendable {
    /// Returns the connectors, configured with a program's parameters.
    func connectors(for parameters: [String: String]) -> any ConnectorResolver

    /// Checks the given source and returns the program, or nil if it has errors.
    func check(_ source: SourceFile) -> Program?
    func content(of submission: JobSubmission) -> SlotQueue.Content
    func definesStream(_ submission: JobSubmission) -> Bool

    /// Returns whether the program's top-level code must be evaluated on a node, because it uses services that worker
    /// processes lack.
    func usesNodeServices(_ submission: JobSubmission) -> Bool

    /// Evaluates a program's definitions and returns the files that they refer to.
    ///
    /// Evaluation stops early if `isWanted` returns false.
    func files(of submission: JobSubmission, isWanted: @escaping @Sendable () -> Bool) -> ProgramFiles

    /// Prepares one evaluation of a program.
    func prepare(
        _ program: Program,
        _ attempt: ProgramAttempt,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) -> any RunnableProgram

    /// Prepares one run of a SQL job's statements.
    func prepareQueries(
        _ attempt: ProgramAttempt,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) -> any RunnableProgram

    /// Removes the data that other services have stored for a job that has ended.
    func cleanUp(after program: Program, job: UInt64)
}

/// The settings that the jobs service has chosen for one evaluation of a submitted program.
package struct ProgramAttempt: Sendable {
    package let job: UInt64

    /// The epoch of this run, which is greater than that of every earlier run of the job.
    package let epoch: UInt64
    package let submission: JobSubmission
    package let workerCount: Int
    package internal(set) var cluster: ClusterRunOptions
    package internal(set) var trace: SpanParent?

    /// The identifiers of the sink outputs that earlier runs wrote and that this run may overwrite.
    package internal(set) var ownOutputs: Set<String> = []
}

/// The files that a program reads and writes, as far as they are known before it runs.
package struct ProgramFiles {
    /// The input patterns, excluding files that the program's own jobs write.
    ///
    /// Each pattern has its own entry, because different patterns may match on different nodes.
    package let inputs: [FilePatterns]

    /// The output directories of the program's jobs.
    package let outputs: [String]

    /// The local directories that the program's streams write.
    package var streamOutputs: [String] = []

    /// Whether an input file could not be opened, so that the outputs are not known.
    package var isIncomplete: Bool = false

    /// Whether the program is a view that can run in a worker process with others.
    package var canShareProcess: Bool = false

    package init(inputs: [FilePatterns], outputs: [String]) {
        self.inputs = inputs
        self.outputs = outputs
    }
}
