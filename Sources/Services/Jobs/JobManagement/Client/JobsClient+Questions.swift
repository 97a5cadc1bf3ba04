package import ClusterService
package import CoreTypes
internal import FoundationEssentials
package import JobsCore
internal import Platform
package import Telemetry

/// What is asked of the nodes that run jobs: nothing of it stands in the catalog.
extension JobsClient {
    private static let questionMilliseconds: Int64 = 500
    private static let figuresMilliseconds: Int64 = 1_000

    /// What the workers of a job said last, by node; nothing of nodes that don't answer.
    package func logs(of job: UInt64) async -> [(node: ReplicaID, text: [UInt8])] {
        await self.answers(to: .log(job: job), from: await self.node.workerNodes.map(\.id))
    }

    /// The spans of a trace that nodes still have, in the order of their beginnings.
    package func spans(of id: TraceContext.TraceID) async -> [RecordedSpan] {
        let answers = await self.answers(to: .trace(id), from: await self.node.members.map(\.id))
        // What nodes of another version know can't be read here.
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
    /// - Throws: Why there is none; the node was lost meanwhile.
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
            default: throw .node("the answer is another's")
            }
        }
        throw .node("this node is being stopped")
    }

    /// The answer comes at once.
    private static let saveMilliseconds: Int64 = 10_000

    /// How a job is doing, from whoever manages it; nil where there is no more to say than the catalog does.
    package func progress(of job: JobCatalog.Job) async -> JobProgressReport? {
        let question = NodeQuestion.progress(job: job.id)
        // The leader knows why one waits that nobody manages.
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

    /// Returns the jobs that are starting, as far as their managers answer in time; each manager gets one request.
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

    // MARK: Figures

    private static func value<Value: Decodable>(_ answer: [UInt8]?, as type: Value.Type) -> Value? {
        guard let answer, case .bytes(let json) = try? NodeReply(answer) else { return nil }
        return try? JSONDecoder().decode(type, from: Data(json))
    }

    /// How a running job was doing in the last hour, as far as the node knows that manages it now.
    package func history(of job: JobCatalog.Job) async -> [FigureSeries] {
        guard !job.state.isTerminal, let manager = job.manager else { return [] }
        let question = NodeQuestion.history(job: job.id).bytes
        let answer = try? await self.node.ask(question, of: manager, .jobs, milliseconds: Self.figuresMilliseconds)
        return Self.value(answer, as: [FigureSeries].self) ?? []
    }

    /// What the nodes that run workers have to do, of those that answer.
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
