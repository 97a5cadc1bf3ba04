package import ConnectorKit
internal import CoreTypes
package import Engine
internal import JobPlan
package import JobsCore

/// A map-reduce or graph batch job, together with the sinks that this process uses for it.
package struct BatchWork: Sendable {
    package enum Kind: Sendable {
        /// A map with an optional reduce.
        ///
        /// Its sinks are the main output, followed by the dead-letter sink if there is one.
        case mapReduce(CompiledJob, WorkerEndpoints)
        case graph(any GraphJob)
    }

    package private(set) var kind: Kind
    package let name: String
    package let stages: [StageShape]
    package private(set) var sinks: [any Sink]

    /// Whether a lost shuffle output can be recomputed without restarting the whole job.
    package let isRepeatable: Bool

    /// The index of the last consumer of each stage, or nil for a stage without consumers.
    let lastConsumers: [Int?]
    let exchangeBytes: Int64
    let memoryBytes: Int64

    /// The index of a map-reduce job's dead-letter sink.
    package static let deadLetterSink = 1

    package init(_ job: CompiledJob, _ endpoints: WorkerEndpoints) {
        self.kind = .mapReduce(job, endpoints)
        self.name = job.graph.name
        self.stages = job.graph.stageShapes
        self.sinks = [endpoints.sink, endpoints.deadLetters].compactMap(\.self)
        // Dead letters are not part of the shuffle output, so they are lost with the reader that produced them.
        self.isRepeatable = job.isRepeatable && endpoints.deadLetters == nil
        self.lastConsumers = self.stages.lastConsumers
        self.exchangeBytes = job.graph.memory.exchangeBytes
        self.memoryBytes = job.graph.memory.limitBytes
    }

    package init(_ job: any GraphJob) {
        self.kind = .graph(job)
        self.name = job.name
        self.stages = job.stages
        self.sinks = job.sinks
        self.isRepeatable = job.isRepeatable
        self.lastConsumers = self.stages.lastConsumers
        self.exchangeBytes = job.exchangeBytes
        self.memoryBytes = job.memoryBytes
        precondition(
            self.stages.compactMap(\.sink).allSatisfy(self.sinks.indices.contains),
            "a stage writes one of the job's sinks"
        )
    }

    /// The job if it is a graph, otherwise nil.
    package var graph: (any GraphJob)? {
        if case .graph(let job) = self.kind { job } else { nil }
    }

    /// The job and its endpoints if it is a map-reduce job, otherwise nil.
    package var mapReduce: (job: CompiledJob, endpoints: WorkerEndpoints)? {
        if case .mapReduce(let job, let endpoints) = self.kind { (job, endpoints) } else { nil }
    }

    package var warnings: DataWarnings? { self.mapReduce?.job.warnings ?? self.graph?.warnings }

    /// Returns a copy that writes to other sinks, which correspond to ``sinks`` by index.
    package func writing(to sinks: [any Sink]) -> BatchWork {
        precondition(sinks.count == self.sinks.count, "each sink has one replacement")
        var work = self
        work.sinks = sinks
        guard case .mapReduce(let job, let old) = self.kind else { return work }
        var endpoints = WorkerEndpoints(
            source: old.source,
            sink: sinks[0],
            deadLetters: sinks.dropFirst(Self.deadLetterSink).first,
            spill: old.spill
        )
        endpoints.tables = old.tables
        work.kind = .mapReduce(job, endpoints)
        return work
    }

    /// Returns the channels of an input stage's stored outputs that a subtask receives.
    func channels(ofStage stage: Int, directive: [UInt8]) -> ChannelMap {
        self.graph?.channels(ofStage: stage, directive: directive) ?? { subtask, _ in [subtask] }
    }
}
