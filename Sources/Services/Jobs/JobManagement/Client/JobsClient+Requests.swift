package import ClusterService
package import CoreTypes
package import JobsCore
internal import Platform
package import Telemetry

/// Requests to the nodes that run jobs, for information that the job catalog does not hold.
extension JobsClient {
    private static let requestMilliseconds: Int64 = 500
    private static let metricsMilliseconds: Int64 = 1_000

    /// Returns the recent log output of a job's workers by node, omitting nodes that do not respond.
    package func logs(of job: UInt64) async -> [(node: ReplicaID, text: [UInt8])] {
        await self.replies(to: .log(job: job), from: await self.node.workerNodes.map(\.id))
    }

    /// Returns the spans of the given trace that the nodes still retain, ordered by start time.
    package func spans(of id: TraceContext.TraceID) async -> [RecordedSpan] {
        let replies = await self.replies(to: .trace(id), from: await self.node.members.map(\.id))
        // Skip responses from nodes that run another version, which cannot be decoded.
        let spans = replies.flatMap { (try? [RecordedSpan](message: $0.text)) ?? [] }
        return spans.sorted { ($0.startedAt, $0.context.span) < ($1.startedAt, $1.context.span) }
    }

    private func replies(
        to request: NodeRequest,
        from targets: [ReplicaID]
    ) async -> [(node: ReplicaID, text: [UInt8])] {
        let replies = await self.node.ask(request, of: targets, milliseconds: Self.logMilliseconds)
        return targets.sorted().compactMap { target in
            if case .bytes(let text) = replies[target], !text.isEmpty { (target, text) } else { nil }
        }
    }

    private static let logMilliseconds: Int64 = 2_000

    /// Copies the newest checkpoints of a job's streams to `directory/STREAM/checkpoint-N` on a node's disk.
    ///
    /// - Returns: The paths of the copies.
    /// - Throws: An error if no copy could be made or the node was lost in the meantime.
    package func save(
        _ job: UInt64,
        to directory: String
    ) async throws(ClusterError) -> [String] {
        let request = NodeRequest.save(job: job, directory: directory, request: SystemEntropy().next())
        while !Task.isCancelled {
            let reply = try await self.node.ask(
                request.bytes,
                of: await self.node.id,
                .jobs,
                milliseconds: Self.saveMilliseconds
            )
            switch try? NodeReply(reply) {
            case .names(let paths): return paths
            case .working: await self.node.waitForChange(of: JobCatalog.group, milliseconds: Self.requestMilliseconds)
            case .problem(let reason): throw .node(reason)
            default: throw .node("the node sent an unexpected response")
            }
        }
        throw .node("this node is stopping")
    }

    /// The timeout for each save request.
    ///
    /// The node normally responds immediately.
    private static let saveMilliseconds: Int64 = 10_000

    /// Fetches a job's progress from the node that manages it.
    ///
    /// Returns nil if the node has nothing to add to the job catalog's information.
    package func progress(of job: JobCatalog.Job) async -> JobProgressReport? {
        let request = NodeRequest.progress(job: job.id)
        // The leader knows why a job without a manager is waiting.
        let leaders = await self.node.possibleLeaders(of: JobCatalog.group)
        for manager in (job.manager.map { [$0] } ?? []) + leaders {
            let replies = await self.node.ask(request, of: [manager], milliseconds: Self.requestMilliseconds)
            if case .progress(let report) = replies[manager] { return report }
        }
        return nil
    }

    /// Returns the startup status of each job that is starting, as reported by the managers that respond in time.
    ///
    /// Each manager is sent one request.
    package func startups(of jobs: [JobCatalog.Job]) async -> [UInt64: JobStartup] {
        await self.askManagers(.startups, of: jobs)
    }

    /// Returns the health of each running job whose manager responds in time.
    package func health(of jobs: [JobCatalog.Job]) async -> [UInt64: JobHealth] {
        await self.askManagers(.health, of: jobs)
    }

    private func askManagers<Value: Decodable>(
        _ request: NodeRequest,
        of jobs: [JobCatalog.Job]
    ) async -> [UInt64: Value] {
        let running = jobs.filter { $0.state == .running }
        let managers = Set(running.compactMap(\.manager)).intersection(await self.node.members.map(\.id))
        let replies = await self.node.ask(request, of: managers.sorted(), milliseconds: Self.requestMilliseconds)
        let known = replies.compactMapValues { $0.value(as: [UInt64: Value].self) }
        return running.reduce(into: [:]) { found, job in found[job.id] = job.manager.flatMap { known[$0]?[job.id] } }
    }

    // MARK: Metrics

    /// Returns up to an hour of a running job's recent metrics, as retained by its current manager.
    package func history(of job: JobCatalog.Job) async -> [MetricSeries] {
        guard !job.state.isTerminal, let manager = job.manager else { return [] }
        let replies = await self.node.ask(.history(job: job.id), of: [manager], milliseconds: Self.metricsMilliseconds)
        return replies[manager]?.value(as: [MetricSeries].self) ?? []
    }

    /// Returns the load of each worker node that responds.
    package func loads() async -> [(node: UInt32, load: NodeLoad)] {
        let replies = await self.node.ask(
            .load,
            of: self.node.workerNodes.map(\.id),
            milliseconds: Self.metricsMilliseconds
        )
        return replies.sorted { $0.key < $1.key }.compactMap { target, reply in
            reply.value(as: NodeLoad.self).map { (target.node, $0) }
        }
    }
}
