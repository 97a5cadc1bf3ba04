internal import ClusterCore
package import ClusterService
package import CoreTypes
internal import Environment
package import JobsCore
internal import Platform

/// The jobs of a cluster, for whoever submits them and asks for them through a node: the HTTP interface, and programs.
///
/// There is no other way to submit a job: what all its runs have in common is fixed here.
package struct JobsClient: Sendable {
    let node: ClusterNode

    package init(_ node: ClusterNode) {
        self.node = node
    }

    private static let lookMilliseconds: Int64 = 250

    /// Whether all nodes can replace a running stream, and run streams together with actors.
    package var supportsHandover: Bool {
        get async { await self.node.version(of: .jobs) >= JobCatalog.handoverVersion }
    }

    /// Submits a program.
    ///
    /// `isStream`: Whether the program has streams, which may change their parallelism from run to run; `places`: the nodes
    /// that see what it reads, nil: all do. With `newestJob`, which needs ``supportsHandover``, the predecessor may still
    /// run, and the submission is refused if a job of the same name is newer.
    ///
    /// - Returns: The number of the job: of the one that is there already where its key has come before. Nil where as many
    ///   jobs run or wait as a cluster takes.
    /// - Throws: Nobody could be asked, or it is unknown whether the job was taken.
    package func submit(
        _ program: JobSubmission,
        isStream: Bool,
        on places: [ReplicaID]? = nil,
        newestJob: UInt64? = nil
    ) async throws(ClusterError) -> UInt64? {
        var program = program
        program.submittedAt = SystemWallClock().millisecondsSince1970
        if !isStream {
            let nodes = await self.node.workerNodes.with(program.labels).filter { places?.contains($0.id) ?? true }
            program.settings.fixParallelism(on: nodes.map(\.host), processorCount: Processors.count)
        }
        try await self.node.makeGroup(JobCatalog.group, of: .jobs)
        let command = newestJob.map { JobCommand.replace(program, newest: $0) } ?? .submit(program)
        let result = try await self.node.call(.command(command.encoded), group: JobCatalog.group)
        guard case .done(let id) = JobOutcome(result) else { return nil }
        return id
    }

    package func cancel(_ id: UInt64) async throws(ClusterError) {
        _ = try await self.node.call(.command(JobCommand.cancel(id).encoded), group: JobCatalog.group)
    }

    // MARK: The catalog

    /// All jobs that the cluster remembers.
    package func all() async throws(ClusterError) -> [JobCatalog.Job] {
        guard try await self.node.hasGroup(JobCatalog.group) else { return [] }
        return try await self.jobs([])
    }

    /// A job; nil where the cluster knows none of this number, or no longer.
    ///
    /// Where there is time to wait, returns when the job has ended or time is up.
    package func job(_ id: UInt64, waiting milliseconds: Int64 = 0) async throws(ClusterError) -> JobCatalog.Job? {
        let clock = SystemMonotonicClock()
        let end = clock.now + .milliseconds(milliseconds)
        while true {
            guard try await self.node.hasGroup(JobCatalog.group),
                let job = try await self.jobs(JobCatalog.query(id)).first
            else { return nil }
            // Changes of other jobs are many: the leader is asked only when this one may have ended, or time is up.
            repeat {
                let left = Int64((end - clock.now) / .milliseconds(1))
                guard left > 0, !job.state.isTerminal, !Task.isCancelled else { return job }
                await self.node.waitForChange(of: JobCatalog.group, milliseconds: min(left, Self.lookMilliseconds))
            } while await self.seemsOpen(id) && clock.now < end
        }
    }

    private func jobs(_ query: [UInt8]) async throws(ClusterError) -> [JobCatalog.Job] {
        let answer = try await self.node.call(.query(query), group: JobCatalog.group)
        guard let jobs = JobCatalog.jobs(from: answer) else {
            throw .node("can't read the answer: nodes of different versions are at work")
        }
        return jobs
    }

    /// Whether a job hasn't ended, as far as this node knows by itself.
    private func seemsOpen(_ id: UInt64) async -> Bool {
        let answer = await self.node.knownAnswer(to: JobCatalog.query(id), in: JobCatalog.group)
        return answer.flatMap { JobCatalog.jobs(from: $0)?.first }.map { !$0.state.isTerminal } ?? false
    }
}
