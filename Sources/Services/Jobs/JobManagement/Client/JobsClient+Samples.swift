internal import ClusterService
internal import CoreTypes
package import JobsCore
internal import Platform

/// The answer of a job's manager to a ``SampleRequest``.
package enum SampleReply: Sendable, Codable {
    /// The records so far, of which there are none while the job is starting or moving.
    case sample(StageSample)
    case noStream
    case tooManyWatchers
    /// A node of an earlier release may run the job.
    case unsupported
}

extension SampleRequest: MessageField {}

extension JobsClient {
    /// The time for which a request waits for records, and the pause between two requests to the manager.
    private static let sampleMilliseconds: Int64 = 1_000
    private static let samplePauseMilliseconds: Int64 = 100
    private static let sampleRoundLimit: Int = 30

    /// Asks the manager of a job for sampled records until there are some, or until it has refused the stage.
    package func sample(of job: JobCatalog.Job, _ request: SampleRequest) async -> SampleReply {
        let deadline: Int64 = SystemMonotonicClock().milliseconds + Self.sampleMilliseconds
        var total = StageSample()
        for _ in 0..<Self.sampleRoundLimit where SystemMonotonicClock().milliseconds < deadline {
            let managers: [ReplicaID] = job.manager.map { [$0] } ?? []
            let asked = NodeRequest.sample(job: job.id, request)
            let reply = await self.node.ask(asked, of: managers, milliseconds: Self.sampleMilliseconds).values.first
            if case .problem = reply { return .unsupported }
            if let answer = reply?.value(as: SampleReply.self) {
                guard case .sample(let sample) = answer else { return answer }
                total.add(sample)
            }
            if !total.records.isEmpty || total.selected.isEmpty && !total.stages.isEmpty { break }
            await self.node.waitForChange(of: JobCatalog.group, milliseconds: Self.samplePauseMilliseconds)
        }
        return .sample(total)
    }
}
