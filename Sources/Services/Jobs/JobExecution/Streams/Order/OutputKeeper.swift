internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Storage
internal import WorkerService

/// The manager's record of the output that a stream keeps, from which it orders the division of each checkpoint.
struct OutputKeeper: Sendable {
    private let job: StreamJob
    private let restored: (any BlobStore)?
    private var cuts: [WrittenOutput.Sink: OutputCut] = [:]

    /// The time after which the output of the newest checkpoint waits for an operator, and not for a backlog.
    var heldAfter: Int64 = .max

    /// The kept output of the newest checkpoint, and that checkpoint's number, or 0 if an earlier run took it.
    private var previous: CheckpointManifest?
    private var committed: Int64 = 0

    /// A hash of the stream's graph and of the subtask that reads each split.
    private var layout: Int64

    init(_ job: StreamJob, restored: RestoredState?) {
        self.job = job
        self.restored = restored?.store
        self.previous = restored?.manifest.onlyKeptOutput
        let stages = job.stream.graph.stages.map(\.name) + job.stream.operatorShapes.values.sorted()
        self.layout = Self.hash("\(job.stream.parallelism) \(job.stream.graph.edges.count) \(stages)")
    }

    private static func hash(_ text: String) -> Int64 { Int64(bitPattern: CheckpointManifest.hash(text.utf8)) }

    var kept: [KeptOutput] { self.previous?.keptOutput ?? [] }

    /// Records the reader of a split that existed when the run started.
    mutating func noteAssigned(_ split: String, to subtask: Int) { self.layout &+= Self.hash("\(subtask) \(split)") }

    mutating func noteOutput(of deliveries: [OutboxDelivery], now: Int64) {
        for delivery in deliveries {
            let times = self.kept.filter { $0.sink == delivery.sink.rawValue }.map(\.newest)
            let newest = times.reduce(delivery.order?.newest ?? .min, max)
            let first = OutputCut(unmatchedDelay: self.job.stream.external?.unmatchedDelay ?? 0)
            self.cuts[delivery.sink, default: first].noteOutput(newest: newest, now: now)
        }
    }

    mutating func noteStored(_ manifest: CheckpointManifest) {
        (self.previous, self.committed) = (manifest.onlyKeptOutput, manifest.number)
        for sink in self.cuts.keys where !manifest.tokens(of: sink).isEmpty { self.cuts[sink]?.noteDelivery() }
    }

    /// Returns the event time up to which a checkpoint delivers a sink's output.
    mutating func cut(of delivery: OutboxDelivery, _ input: InputFrontier, barriers: ClosedRange<Int64>) -> Int64 {
        guard delivery.order?.sorts == true else { return .max }
        let byteCount = self.previous?.blobs.reduce(0) { $0 &+ $1.byteCount } ?? 0
        switch self.cuts[delivery.sink, default: OutputCut()].decide(input, barriers: barriers, keptBytes: byteCount) {
        case .deliverAll: return .max
        case .deliver(let cut):
            // Any writer may now have the keys of an earlier layout, so its records can only be delivered together.
            let earlier = self.kept.filter {
                $0.sink == delivery.sink.rawValue && ($0.age > 0 || $0.layout != self.layout)
            }
            return earlier.contains { $0.newest > cut } ? .min : cut
        case .deliverOutOfOrder:
            let text =
                "\(self.job.stream.name) cannot keep its output in order, because it has waited too long for earlier "
                + "records or 2 GiB are waiting; a job that reads the output may drop records as late"
            self.job.warnings.report(HealthWarning(.watermark, .warning, text))
            return .max
        }
    }

    /// Replaces a sink's pending output in a manifest with its due and its kept part, which every process writes.
    func divide(_ delivery: OutboxDelivery, at cut: Int64, in manifest: inout CheckpointManifest) throws {
        let sink = delivery.sink.rawValue
        guard let common = self.job.options.store, delivery.order != nil,
            cut < .max || self.kept.contains(where: { $0.sink == sink })
        else {
            return
        }
        let orders = self.orders(delivery, cut: cut, manifest)
        let members = self.job.members
        let calls = orders.enumerated().dropFirst().filter {
            !$1.pending.deliveries.isEmpty || !$1.previous.keptOutput.isEmpty
        }
        .compactMap { members?.start(.cut($1), at: $0) }
        let own = Result {
            try delivery.cutter.perform(orders[0], store: members?.files?.store ?? common, restored: self.restored)
        }
        manifest.deliveries.removeAll { $0.sink == sink }
        // No worker may still be writing when the files of a failed checkpoint are removed.
        for result in [own] + calls.map({ call in Result { try call.list() } }) {
            let part = try result.get()
            manifest.deliveries += part.deliveries
            manifest.addKeptOutput(of: part)
        }
    }

    private func orders(_ delivery: OutboxDelivery, cut: Int64, _ manifest: CheckpointManifest) -> [CutOrder] {
        let outputs = manifest.deliveries.filter { $0.sink == delivery.sink.rawValue }
        let places = Dictionary(outputs.map { ($0.subtask, DividedFileName($0.token)?.worker ?? 0) }) { $1 }
        let place = { (writer: Int) in places[writer] ?? 0 }
        let previous = self.previous ?? manifest.blank
        return (0..<(self.job.members?.share.counts.count ?? 1)).map { index in
            var order = CutOrder(sink: delivery.sink, cut: cut, pending: manifest.blank, previous: previous.blank)
            (order.layout, order.committed) = (self.layout, self.committed)
            order.pending.deliveries = outputs.filter { place($0.subtask) == index }
            order.previous.addKeptOutput(of: previous) {
                $0.sink == delivery.sink.rawValue && place($0.writer) == index
            }
            return order
        }
    }
}

extension CheckpointManifest {
    fileprivate var onlyKeptOutput: Self {
        var manifest = self.blank
        manifest.addKeptOutput(of: self)
        return manifest
    }
}
