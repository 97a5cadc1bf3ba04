internal import ConnectorKit
internal import Engine
internal import JobPlan
package import JobsCore
internal import Locks
internal import WorkerService

/// The running streams of a program, whose records users can watch.
///
/// Isolation: any thread.
package final class SampledStreams: Sendable {
    private let jobs = Mutex<[StreamJob]>([])

    package init() {}

    func add(_ job: StreamJob) { self.jobs.withLock { $0.append(job) } }
    func remove(_ job: StreamJob) { self.jobs.withLock { $0.removeAll { $0 === job } } }

    /// Starts or continues to watch, and returns the records that have been sampled since the previous request.
    package func poll(_ request: SampleRequest) -> StageSample {
        let jobs: [StreamJob] = self.jobs.withLock { $0 }
        var selections: [[String]] = jobs.map { $0.taps(named: request.stage) }
        // A part of a name selects stages only if no stream has a stage with exactly that name.
        if selections.allSatisfy(\.isEmpty), !request.isOfOutputs {
            selections = jobs.map { job in job.tapNames.filter { "\(job.stream.name)/\($0)".contains(request.stage) } }
        }
        let samples = zip(jobs, selections).map { job, taps in
            var (request, sample) = (request, StageSample())
            request.taps = taps
            if !taps.isEmpty {
                job.state.withLock { $0.worker }?.requestSample(request)
                sample = job.counters.taps.poll(request)
            }
            (sample.stages, sample.selected) = (job.tapNames, taps)
            return (job.stream.name, sample)
        }
        return StageSample(ofStreams: samples)
    }
}

extension StreamJob {
    /// The sinks to which edges lead, with their taps; the tap of a query's sink is its last stage.
    private var outputs: [(sink: WrittenOutput.Sink, tap: String)] {
        let graph: StreamGraph = self.stream.graph
        return graph.edges.compactMap { edge in
            guard case .sink(let side) = edge.consumer else { return nil }
            let sink: WrittenOutput.Sink = side.map { .side(self.endpoints.sides[$0].name) } ?? .output
            return (sink, edge.isExternal ? graph.name(of: edge.producer) : sink.tapName)
        }
    }

    /// Returns the tap of a source; the source of a view only signals the stage that reads the view's changes.
    private func tap(ofSource name: String) -> String {
        self.stream.graph.stages.first { $0.name == "\(name)/differences" }?.name ?? name
    }

    fileprivate var tapNames: [String] {
        let (graph, outputs) = (self.stream.graph, self.outputs)
        var others: [WrittenOutput.Sink] = self.endpoints.sinks.map(\.name).filter { sink in
            sink != .output && (sink != .alerts || self.stream.external == nil) && !outputs.contains { $0.sink == sink }
        }
        if graph.windows.contains(where: { $0.lateSide == nil }) { others.append(.late) }
        var seen: Set<String> = []
        // The rows of the queries inside a dataflow hold its keys and records in an internal encoding.
        let isQuery: Bool = graph.edges.allSatisfy(\.isExternal)
        let stages: [String] = graph.stages.filter { isQuery || $0.external == nil }.map(\.name)
        let names: [String] = graph.sources.map { self.tap(ofSource: $0.name) } + stages + outputs.map(\.tap)
        return (names + others.map(\.tapName)).filter { seen.insert($0).inserted }
    }

    /// Returns the taps that a name selects, which may start with the name of the stream.
    fileprivate func taps(named stage: String) -> [String] {
        let (prefix, all, outputs) = (self.stream.name + "/", self.tapNames, self.outputs)
        for name in [stage] + (stage.hasPrefix(prefix) ? [String(stage.dropFirst(prefix.count))] : []) {
            if all.contains(name), name != "output" { return [name] }
            let sources: [String] = self.stream.graph.sources.map(\.name).filter { name == "read" || name == $0 }
            if !sources.isEmpty { return sources.map(self.tap(ofSource:)) }
            let selected = outputs.filter { output in
                ["", "output", self.stream.name, output.sink.tapName, self.endpoints.sink(output.sink)?.summary]
                    .contains(name)
            }
            if !selected.isEmpty { return all.filter(selected.map(\.tap).contains) }
        }
        return []
    }
}
