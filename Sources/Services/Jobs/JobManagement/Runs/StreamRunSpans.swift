internal import CoreTypes
internal import JobsCore
internal import Platform
internal import Telemetry

/// The trace spans recorded by the manager of a streaming program.
///
/// There is one span for each process that runs the program, and one for each checkpoint that the nodes commit.
struct StreamRunSpans {
    private let run: OpenSpan
    private var worker: OpenSpan?
    private var sampler: CheckpointSampler = CheckpointSampler()
    private var incarnation = 0
    private var checkpoints: [String: OpenSpan] = [:]

    /// The final state of the run, or nil if another node takes it over.
    var endsAs: JobCatalog.Job.State?

    init(_ run: OpenSpan) { self.run = run }

    /// Starts the span of a worker process, and returns the parent context for the process's own spans.
    mutating func launch(_ incarnation: Int, on node: ReplicaID) -> TraceContext {
        self.endWorker(failure: "it was replaced by another worker")
        self.incarnation = incarnation
        let worker = self.run.begin("worker on node \(node)", ["weir.life": .number(Int64(incarnation))])
        self.worker = worker
        return worker.traceContext
    }

    /// Returns whether the given incarnation is the most recently launched worker.
    ///
    /// Late reports from earlier workers must not end any span.
    func isNewest(_ incarnation: Int) -> Bool { incarnation == self.incarnation }

    mutating func note(_ input: StreamSupervisor.Input) {
        switch input {
        case .published(let checkpoint, _):
            guard self.sampler.admits(now: SystemMonotonicClock().milliseconds) else { return }
            self.checkpoints[Self.name(checkpoint)] = self.worker?.begin(
                "keep checkpoint \(checkpoint.number) of \(checkpoint.stream)"
            )
        case .workerEnded(let incarnation, let how, _, _) where self.isNewest(incarnation):
            self.endWorker(failure: "it \(how)")
        case .programEnded(let incarnation, let state, _, _) where self.isNewest(incarnation):
            self.endWorker(failure: state == .failed ? "the program failed" : nil)
        default: break
        }
    }

    /// Ends the span of a checkpoint that has been replicated.
    mutating func end(_ checkpoint: StreamCheckpoint) {
        guard let span = self.checkpoints.removeValue(forKey: Self.name(checkpoint)) else { return }
        span["weir.nodes"] = .text(checkpoint.holders.map { "\($0)" }.joined(separator: ", "))
        span.end()
    }

    private static func name(_ checkpoint: StreamCheckpoint) -> String { "\(checkpoint.number) \(checkpoint.stream)" }

    private mutating func endWorker(failure: String?) {
        for span in self.checkpoints.values {
            span.end(failure: failure ?? "the program ended before the checkpoint was stored")
        }
        self.checkpoints = [:]
        self.worker?.end(failure: failure)
        self.worker = nil
    }

    mutating func end() {
        self.endWorker(failure: "the run ended")
        self.run["weir.state"] = .text(self.endsAs.map { "\($0)" } ?? "taken over by another node")
        self.run.end(failure: self.endsAs == .failed ? "it failed" : nil)
    }
}
