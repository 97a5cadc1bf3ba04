internal import ClusterService
internal import ConnectorKit
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import FoundationEssentials
internal import JobExecution
internal import JobManagement
internal import JobPlan
internal import JobsCore
internal import ProgramRuntime
internal import QueryExecution
internal import SQLProcess
internal import ServingService

/// A runner that evaluates the programs submitted to a node and connects them to the node's services.
struct NodeProgramRunner: ProgramRunner {
    let node: ClusterNode
    let data: any DataLog
    let eventual: (any EventualStore)?
    let runtime: RuntimeConfiguration
    let serving: ServingNodeService?
    var sql: SQLNodeService?

    func connectors(for parameters: [String: String]) -> any ConnectorResolver { self.runtime.connectors(parameters) }

    func check(_ source: SourceFile) -> Program? { Frontend.check(source, connectors: self.runtime.checking).program }

    func content(of submission: JobSubmission) -> SlotQueue.Content { self.runtime.content(of: submission) }

    func definesStream(_ submission: JobSubmission) -> Bool { self.runtime.definesStream(submission) }

    func usesNodeServices(_ submission: JobSubmission) -> Bool {
        submission.job.isEmpty && !submission.isSQL
            && self.check(SourceFile(name: submission.name, bytes: submission.source))?.usesNodeServices == true
    }

    func files(of submission: JobSubmission, isWanted: @escaping @Sendable () -> Bool) -> ProgramFiles {
        self.runtime.readingFiles(through: JobsLink(self.node), for: .check).files(
            of: self.data.addingSecrets(to: submission),
            isWanted: isWanted
        )
    }

    func prepare(
        _ program: Program,
        _ attempt: ProgramAttempt,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) -> any RunnableProgram {
        let submission = self.data.addingSecrets(to: attempt.submission)
        var options = RunOptions()
        options.parameters = submission.runParameters
        options.showsValues = submission.showsValues
        options.only = SubmittedJob(submission.job, optionValues: submission.optionValues)
        options.settings = submission.settings
        options.settings.workerCount = attempt.workerCount
        options.cluster = attempt.cluster
        options.trace = attempt.trace
        options.ownOutputs = attempt.ownOutputs
        options.streaming.ownJob = JobsLink(self.node).ownJob(attempt.job, epoch: attempt.epoch)
        options.start(
            from: submission.savepoint,
            parameters: attempt.submission.runParameters,
            self.runtime,
            isCancelled: attempt.cluster.keepsOutput
        )
        options.access = NodeAccess(node: self.node, sql: self.sql)
        options.serving = self.serving
        options.data = self.data
        options.eventual = self.eventual
        options.actors = .cluster(self.actors(of: attempt))
        return LocalProgram(program, connectors: connectors, options: options, observer: observer)
    }

    func prepareQueries(
        _ attempt: ProgramAttempt,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) -> any RunnableProgram {
        let submission = self.data.addingSecrets(to: attempt.submission)
        var options = QueryOptions()
        options.parameters = submission.runParameters
        options.settings = submission.settings
        options.settings.workerCount = attempt.workerCount
        options.cluster = QueryCluster(attempt.cluster, ownOutputs: attempt.ownOutputs)
        options.trace = attempt.trace
        let source = SourceFile(name: submission.name, bytes: submission.source)
        options.streaming.ownJob = JobsLink(self.node).ownJob(attempt.job, epoch: attempt.epoch)
        let tables = MapTables(connectors) { [data] in data }
        return QueryProgram(source, options: options, connectors: tables, observer: observer)
    }

    /// Removes all journals that no job needs, not only that of the given job, because a node may have crashed before
    /// cleaning up.
    func cleanUp(after program: Program, job: UInt64) {
        guard program.isJournaled else { return }
        let others = self.data.inspect { $0.bytes.keys.compactMap { ProgramJournal.job(ofSpace: $0) } } ?? []
        guard let jobs = CatalogClient(node: self.node, job: job).readAll() else { return }
        for job in Set(others + [job]).subtracting(jobs.neededJournals) {
            self.data.commit([DataRequest(ProgramJournal.removal(of: job)) { _ in }])
        }
    }

    private func actors(of attempt: ProgramAttempt) -> ClusterActors {
        let node = self.node
        let replace: @Sendable (UInt64) -> Void = { job in
            // Do not cancel the job that this one replaces, because it must be able to resume until this job has
            // started. The job catalog ends it at that point.
            if job != attempt.submission.predecessor { CatalogClient(node: node, job: job).cancel() }
        }
        var actors = ClusterActors(
            job: attempt.job,
            epoch: attempt.epoch,
            endsWhenIdle: attempt.submission.showsValues,
            isOpen: { CatalogClient(node: node, job: $0).hasEnded == false },
            replace: attempt.submission.replacesRunning ? replace : nil
        )
        actors.inheritedJournal = attempt.submission.inheritedJournal
        actors.editedJournals = attempt.submission.editedJournals
        actors.savedCalls = (attempt.submission.savedCallText ?? "").split(separator: " ").compactMap {
            Data(base64Encoded: String($0)).map { [UInt8]($0) }
        }
        actors.isOnTrial = { [job = attempt.job] in CatalogClient(node: node, job: job).isReplacing }
        return actors
    }
}
