internal import ClusterCore
package import ClusterService
package import CoreTypes
internal import Environment
package import JobsCore
internal import Platform

/// A client that submits and queries a cluster's jobs through a node.
///
/// It is used by the HTTP API and by programs.
///
/// Every job is submitted through this client, which fixes the settings that all runs of the job share.
package struct JobsClient: Sendable {
    let node: ClusterNode

    package init(_ node: ClusterNode) {
        self.node = node
    }

    private static let pollMilliseconds: Int64 = 250

    /// Whether all nodes support replacing a running stream and running streams together with actors.
    package var supportsHandover: Bool {
        get async throws(ClusterError) { try await self.supports(JobCatalog.handoverVersion) }
    }

    /// Whether all nodes can run SQL jobs.
    package var supportsSQL: Bool {
        get async throws(ClusterError) { try await self.supports(JobCatalog.sqlVersion) }
    }

    /// Whether all nodes can run streaming SQL jobs.
    package var supportsStreamingSQL: Bool {
        get async throws(ClusterError) { try await self.supports(JobCatalog.streamingSQLVersion) }
    }

    /// Whether all nodes support the SQL catalog and materialized views.
    package var supportsViews: Bool {
        get async throws(ClusterError) { try await self.supports(JobCatalog.viewsVersion) }
    }

    func supports(_ version: Int) async throws(ClusterError) -> Bool {
        try await self.node.confirmedVersion(of: .jobs) >= version
    }

    /// Submits a program.
    ///
    /// `isStream` is true if the program has streams, whose parallelism may change from run to run. `places` lists the
    /// nodes that can read its input, or is nil if all can. If `newestJob` is given, which requires
    /// ``supportsHandover``, the job being replaced may still be running, and the submission is refused if a newer job
    /// has the same name.
    ///
    /// - Returns: The job's number (the existing job's number if the idempotency key was used before), or nil if the
    ///   cluster has reached its limit of running and waiting jobs.
    /// - Throws: An error if no node could be reached, or if it is unknown whether the job was accepted.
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

    /// Returns all jobs that the cluster has retained.
    package func all() async throws(ClusterError) -> [JobCatalog.Job] {
        guard try await self.node.hasGroup(JobCatalog.group) else { return [] }
        return try await self.jobs([])
    }

    /// Returns the job with the given number, or nil if the cluster has no such job.
    ///
    /// If `milliseconds` is positive, the call waits until the job has ended or that time has passed.
    package func job(_ id: UInt64, waiting milliseconds: Int64 = 0) async throws(ClusterError) -> JobCatalog.Job? {
        let clock = SystemMonotonicClock()
        let end = clock.now + .milliseconds(milliseconds)
        while true {
            guard try await self.node.hasGroup(JobCatalog.group),
                let job = try await self.jobs(JobCatalog.query(id)).first
            else { return nil }
            // Other jobs change often, so query the leader only when this job may have ended or the timeout has
            // expired.
            repeat {
                let left = Int64((end - clock.now) / .milliseconds(1))
                guard left > 0, !job.state.isTerminal, !Task.isCancelled else { return job }
                await self.node.waitForChange(of: JobCatalog.group, milliseconds: min(left, Self.pollMilliseconds))
            } while await self.seemsOpen(id) && clock.now < end
        }
    }

    private func jobs(_ query: [UInt8]) async throws(ClusterError) -> [JobCatalog.Job] {
        let reply = try await self.node.call(.query(query), group: JobCatalog.group)
        guard let jobs = JobCatalog.jobs(from: reply) else {
            throw .node("cannot decode the response: the nodes run different versions")
        }
        return jobs
    }

    /// Returns whether this node's local replica of the catalog shows that the job has not ended.
    private func seemsOpen(_ id: UInt64) async -> Bool {
        let reply = await self.node.localReply(to: JobCatalog.query(id), in: JobCatalog.group)
        return reply.flatMap { JobCatalog.jobs(from: $0)?.first }.map { !$0.state.isTerminal } ?? false
    }
}
