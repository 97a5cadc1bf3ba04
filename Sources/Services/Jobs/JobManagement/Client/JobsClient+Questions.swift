package import ClusterService
package import CoreTypes
internal import FoundationEssentials
package import JobsCore
internal import Platform
package import Telemetry

/// The requests to the nodes that run jobs, for information that is not in the catalog.
extension JobsClient {
    private static let questionMilliseconds: Int64 = 500
    private static let figuresMilliseconds: Int64 = 1_000

    /// Returns the recent log output of a job's workers by node, omitting nodes that do not respond.
    package func logs(of job: UInt64) async -> [(node: ReplicaID, text: [UInt8])] {
        await self.answers(to: .log(job: job), from: await self.node.workerNodes.map(\.id))
    }

    /// Returns the spans of a trace that the nodes still have, ordered by start time.
    package func spans(of id: TraceContext.TraceID) async -> [RecordedSpan] {
        let answers = await self.answers(to: .trace(id), from: await self.node.members.map(\.id))
        // Skip responses from nodes of another version, which cannot be decoded.
        let spans = answers.flatMap { (try? [RecordedSpan](message: $0.text)) ?? [] }
        return spans.sorted { ($0.startedAt, $0.context.span) < ($1.startedAt, $1.context.span) }
    }

    private func answers(
        to question: NodeQuestion,
        from targets: [ReplicaID]
    ) async -> [(node: ReplicaID, text: [UInt8])] {
        let question = question.bytes
        return await withTaskGroup(of: (ReplicaID, [UInt8]).self) { group in
            for target in targets {
                group.addTask {
                    let answer = try? await self.node.ask(
                        question,
                        of: target,
                        .jobs,
                        milliseconds: Self.logMilliseconds
                    )
                    guard let answer, case .bytes(let text) = try? NodeReply(answer) else { return (target, []) }
                    return (target, text)
                }
            }
            var answers: [(node: ReplicaID, text: [UInt8])] = []
            for await answer in group where !answer.1.isEmpty { answers.append(answer) }
            return answers.sorted { $0.node < $1.node }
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
        let question = NodeQuestion.save(job: job, directory: directory, request: SystemEntropy().next())
        while !Task.isCancelled {
            let answer = try await self.node.ask(
                question.bytes,
                of: await self.node.id,
                .jobs,
                milliseconds: Self.saveMilliseconds
            )
            switch try? NodeReply(answer) {
            case .names(let paths): return paths
            case .working: await self.node.waitForChange(of: JobCatalog.group, milliseconds: Self.questionMilliseconds)
            case .problem(let reason): throw .node(reason)
            default: throw .node("the node sent an unexpected response")
            }
        }
        throw .node("this node is stopping")
    }

    /// The timeout of each save request, to which the node normally responds immediately.
    private static let saveMilliseconds: Int64 = 10_000

    /// Returns a job's progress from the node that manages it, or nil if there is nothing to add to the catalog.
    package func progress(of job: JobCatalog.Job) async -> JobProgressReport? {
        let question = NodeQuestion.progress(job: job.id)
        // The leader knows why a job without a manager is waiting.
        let leaders = await self.node.possibleLeaders(of: JobCatalog.group)
        for manager in (job.manager.map { [$0] } ?? []) + leaders {
            guard
                let bytes = try? await self.node.ask(
                    question.bytes,
                    of: manager,
                    .jobs,
                    milliseconds: Self.questionMilliseconds
                ),
                case .progress(let report) = try? NodeReply(bytes)
            else { continue }
            return report
        }
        return nil
    }

    /// Returns the jobs that are starting, from the managers that respond in time.
    ///
    /// Each manager gets one request.
    package func startups(of jobs: [JobCatalog.Job]) async -> [UInt64: JobStartup] {
        let running = jobs.filter { $0.state == .running }
        let managers = Set(running.compactMap(\.manager)).intersection(await self.node.members.map(\.id))
        guard !managers.isEmpty else { return [:] }
        let question = NodeQuestion.startups.bytes
        let answers = await self.node.ask(
            question,
            of: managers.sorted(),
            .jobs,
            milliseconds: Self.questionMilliseconds
        )
        let known = answers.compactMapValues { Self.value($0, as: [UInt64: JobStartup].self) }
        return running.reduce(into: [:]) { found, job in found[job.id] = job.manager.flatMap { known[$0]?[job.id] } }
    }

    // MARK: Metrics

    private static func value<Value: Decodable>(_ answer: [UInt8]?, as type: Value.Type) -> Value? {
        guard let answer, case .bytes(let json) = try? NodeReply(answer) else { return nil }
        return try? JSONDecoder().decode(type, from: Data(json))
    }

    /// Returns the last hour of a running job's metrics, as far as its current manager has them.
    package func history(of job: JobCatalog.Job) async -> [FigureSeries] {
        guard !job.state.isTerminal, let manager = job.manager else { return [] }
        let question = NodeQuestion.history(job: job.id).bytes
        let answer = try? await self.node.ask(question, of: manager, .jobs, milliseconds: Self.figuresMilliseconds)
        return Self.value(answer, as: [FigureSeries].self) ?? []
    }

    /// Returns the load of each worker node that responds.
    package func loads() async -> [(node: UInt32, load: NodeLoad)] {
        let question = NodeQuestion.load.bytes
        let answers = await self.node.ask(
            question,
            of: self.node.workerNodes.map(\.id),
            .jobs,
            milliseconds: Self.figuresMilliseconds
        )
        return answers.sorted { $0.key < $1.key }.compactMap { target, answer in
            Self.value(answer, as: NodeLoad.self).map { (target.node, $0) }
        }
    }
}
