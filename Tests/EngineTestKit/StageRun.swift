package import ConnectorKit
internal import CoreTypes
package import Engine
internal import JobPlan
package import WireFormat

/// A job that runs deterministically, stage by stage, on the calling thread.
package struct StageRun {
    package let job: CompiledJob
    package let sink: InMemorySink
    package let store: any SpillStore

    /// The metrics of a run.
    package struct Metrics: Hashable, Sendable {
        package var spilledRuns = 0
        package var spilledBytes: Int64 = 0
        package var pairs = 0
        package var keys = 0
        package var rejected = 0

        package init() {}
    }

    package init(
        _ job: CompiledJob,
        sink: InMemorySink = InMemorySink(),
        store: any SpillStore = InMemorySpillStore()
    ) {
        self.job = job
        self.sink = sink
        self.store = store
    }

    /// Maps the source's splits, which are assigned to the subtasks round-robin, then reduces and commits.
    ///
    /// - Throws: The error of a stage, after that stage has been discarded.
    package func run(over source: InMemorySource) throws -> Metrics {
        var metrics = Metrics()
        let (batches, parts) = try self.map(source, &metrics)
        guard self.job.graph.stages.count > 1 else {
            try self.sink.commit(parts)
            return metrics
        }
        var results: [SinkPart] = []
        for subtask in 0..<self.job.graph.stages[1].parallelism {
            results += try self.reduce(
                batches.filter { $0.destination == subtask }.map(\.batch),
                subtask: subtask,
                &metrics
            )
        }
        try self.sink.commit(results)
        return metrics
    }

    /// Runs the map stage, and returns the batches that it sent, in order, and the parts that it wrote.
    package func map(
        _ source: InMemorySource,
        _ metrics: inout Metrics
    ) throws -> (batches: [RoutedBatch], parts: [SinkPart]) {
        let count = self.job.graph.stages[0].parallelism
        var batches: [RoutedBatch] = []
        var parts: [SinkPart] = []
        for subtask in 0..<count {
            var stage = try self.job.makeMapStage(subtask: subtask, attempt: 1, sink: self.sink, deadLetters: nil)
            do {
                for split in source.splits where split.id.rawValue % count == subtask {
                    try self.read(split, of: source, into: &stage, &batches)
                }
                try stage.finish()
            } catch {
                stage.discard()
                throw error
            }
            batches += stage.takeReady()
            parts += stage.parts
            metrics.pairs += stage.metrics.pairs
            metrics.rejected += stage.metrics.rejected
        }
        return (batches, parts)
    }

    private func read(
        _ split: Split,
        of source: InMemorySource,
        into stage: inout MapStage,
        _ batches: inout [RoutedBatch]
    ) throws {
        let block = SourceBlock(capacity: 1 << 16)
        let reader = try source.makeReader(for: split, framing: self.job.framing)
        defer { reader.close() }
        while try reader.poll(into: block) == .block {
            stage.begin(block, of: split)
            while try stage.step() { batches += stage.takeReady() }
            batches += stage.takeReady()
        }
        try stage.endSplit()
    }

    /// Reduces the batches that arrive at one subtask.
    package func reduce(
        _ batches: [RecordBatch],
        subtask: Int,
        _ metrics: inout Metrics
    ) throws -> [SinkPart] {
        var stage = self.job.makeReduceStage(
            subtask: subtask,
            attempt: 1,
            sink: self.sink,
            deadLetters: nil,
            store: self.store
        )
        do {
            for batch in batches { try stage.receive(batch) }
            try stage.endInput()
            while try stage.step() {}
            let parts = try stage.finish()
            metrics.spilledRuns += stage.spilledRunCount
            metrics.spilledBytes += stage.spilledBytes
            metrics.keys += stage.keyCount
            metrics.rejected += stage.rejectedCount
            return parts
        } catch {
            stage.discard()
            throw error
        }
    }
}
