package import CoreTypes

/// Keeps a program with streams running on one node of a cluster, and what it has to remember on several.
///
/// One worker process runs the whole program. Each checkpoint that it writes is copied to other nodes, then committed in the log,
/// and only then does the worker go on to what can't be taken back. A worker that is lost begins again where it was, as everything
/// is there; when it is lost once more, or its node is, another one that has a copy runs the program from there. Lives are the
/// worker processes in their order: what is told of an earlier one is ignored.
package struct StreamSupervisor: Sendable {
    package struct Configuration: Hashable, Sendable {
        /// Nodes beside the worker's that get a copy of each checkpoint, where there are as many.
        package var copyCount = 2

        /// Workers in a row that may end without a new checkpoint before the job fails; lost nodes don't count.
        ///
        /// They last longer than the worker of a frozen manager, which holds what this one writes to.
        package var fruitlessLimit = 8

        /// Milliseconds in which only one lost worker begins again on its node: a second one may have ended for the same reason.
        package var returnInterval: Int64 = 600_000

        /// Milliseconds from the first such end to the next start: most that end so don't do it again, and nobody has to wait.
        package var firstPause: Int64 = 0

        /// The same from the second end on, doubled each time.
        package var pauseMinimum: Int64 = 400
        package var pauseMaximum: Int64 = 10_000

        /// Milliseconds for which a worker may say nothing: from its start to its first message, and from then on.
        package var startTimeout: Int64 = 30_000
        package var silenceTimeout: Int64 = 10_000

        /// Milliseconds after which a checkpoint does with the copies that there are; those under way go on.
        package var copyTimeout: Int64 = 60_000

        /// Milliseconds that a program stays on a node before it moves to one with more free slots: it does some of its work again then.
        package var stayInterval: Int64 = 600_000

        /// Milliseconds that a program may take to stop.
        package var stopTimeout: Int64 = 120_000

        package init() {}

        /// As whoever submitted the job wants it, where that says something.
        package init(_ policy: RestartPolicy) {
            if let limit = policy.limit { self.fruitlessLimit = Int(limit) + 1 }
            guard let delays = policy.delays else { return }
            self.firstPause = delays.lowerBound
            self.pauseMinimum = min(2 * delays.lowerBound, delays.upperBound)
            self.pauseMaximum = delays.upperBound
        }
    }

    /// What a node is to have on its disk.
    package struct CopyOrder: Hashable, Sendable {
        /// Names it in the answer.
        package let number: UInt64
        package let node: ReplicaID

        /// Those that must be there; what is missing is read from their holders.
        package let checkpoints: [StreamCheckpoint]

        /// Those that may stay; all others of the same streams are removed.
        package var spared: [StreamCheckpoint] = []

        /// Whether the node is about to run the program: then everything else that it has of the job is removed.
        package var isForWorker = false

        package init(number: UInt64, node: ReplicaID, checkpoints: [StreamCheckpoint]) {
            self.number = number
            self.node = node
            self.checkpoints = checkpoints
        }
    }

    package enum Input: Hashable, Sendable {
        /// Milliseconds of a clock that never goes back; the first input, and several times a second.
        case tick(now: Int64)
        /// The nodes that are up, in ascending order; those that lack its labels or input keep copies, and don't run the program.
        case present([ReplicaID], lacking: Set<ReplicaID> = [])
        /// The worker has said something.
        case heard(life: Int)
        /// The worker has written a checkpoint, and waits for the answer; it has no holders yet.
        case published(StreamCheckpoint, life: Int)
        /// What came of an order; nil where the node has everything.
        case copied(UInt64, problem: String?)
        /// What came of ``Effect/log(_:)``: false where another run counts, or nobody knows.
        case logged(StreamCheckpoint, isCommitted: Bool)
        /// The worker's process is gone.
        case workerEnded(life: Int, how: String, isNodeLost: Bool)
        /// The program has come to its end.
        case programEnded(life: Int, JobCatalog.Job.State, detail: String)
        case stopRequested
    }

    package enum Effect: Hashable, Sendable {
        case copy(CopyOrder)
        /// Start a worker.
        case launch(life: Int, node: ReplicaID)
        /// Propose that a checkpoint exists.
        case log(StreamCheckpoint)
        /// Tell the worker what became of its checkpoint.
        case answer(StreamCheckpoint, isStored: Bool)
        /// Ask the program to stop behind a last checkpoint.
        case stop
        /// End the worker's process by force.
        case endWorker(life: Int)
        /// The job has ended, as its program says.
        case end(JobCatalog.Job.State, detail: String)
        /// The job has failed, for this reason.
        case giveUp(String)
        /// Begin a new run from what the log says: this one doesn't know it.
        case abandon
        /// The program begins again, for this reason.
        case restart(Restart)
        /// For people.
        case note(String)
    }

    private enum Phase: Hashable {
        /// No node is chosen before then.
        case pausing(until: Int64)
        case preparing(ReplicaID, order: UInt64)
        case running(ReplicaID)
        case ended
    }

    private struct Publication {
        var checkpoint: StreamCheckpoint
        var orders: [UInt64: ReplicaID] = [:]
        let startedAt: Int64
    }

    private let configuration: Configuration

    /// Chooses among nodes that are as good as each other.
    private let seed: UInt64

    /// As they are when a step is made.
    package var freeSlots = FreeSlots()

    /// Whether the first failure is final although there are checkpoints, because a replaced job is waiting to resume.
    package var failsFast = false
    private var placedAt: Int64 = 0
    private var phase = Phase.pausing(until: 0)
    private var now: Int64 = 0
    private var nodes: [ReplicaID] = []
    private var lacking: Set<ReplicaID> = []

    /// The newest checkpoints in the log, by stream.
    private var committed: [String: StreamCheckpoint]
    private var publications: [String: Publication] = [:]

    /// Checkpoints that may be in the log: nothing begins before that is known.
    private var loggingCount = 0
    private var lastOrder: UInt64 = 0
    private var life = 0
    private var fruitlessCount = 0
    private var lastNode: ReplicaID?

    /// Whether only the worker was lost there, for the first time in a while.
    private var isLastNodeFit = false
    private var returnedAt: Int64?

    /// Nodes whose last copy failed: others are asked first.
    private var unfitNodes: Set<ReplicaID> = []

    /// What the program said when it failed last; nil where its worker was lost otherwise.
    private var failureDetail: String?
    private var heardAt: Int64 = 0
    private var hasConnected = false
    private var stoppingSince: Int64?

    /// Whether the program never ran before: what it fails with then, it fails with again.
    private let isNew: Bool

    /// `checkpoints` are those that the log has of the job when the run begins, and `isNew` says that it is the first.
    package init(
        job: UInt64,
        checkpoints: [StreamCheckpoint],
        isNew: Bool = true,
        configuration: Configuration = Configuration()
    ) {
        self.seed = job
        self.isNew = isNew
        self.configuration = configuration
        self.committed = Dictionary(checkpoints.map { ($0.stream, $0) }) { $1 }
    }

    /// Where the program runs, or why it doesn't, for people.
    package var situation: String {
        switch self.phase {
        case .running(let node): "runs on node \(node)"
        case .preparing(let node, _): "starts on node \(node)"
        case .pausing where self.places.isEmpty:
            self.lacking.isEmpty ? "waits for a node" : "waits for a node with its labels"
        case .pausing: self.missing.map { Self.text(ofMissing: $0) } ?? "starts again soon"
        case .ended: "has ended"
        }
    }

    package mutating func step(_ input: Input) -> [Effect] {
        guard self.phase != .ended else { return [] }
        switch input {
        case .tick(let now):
            self.now = now
            return self.checkTimes() + self.placeIfDue()
        case .present(let nodes, let lacking):
            self.nodes = nodes
            self.lacking = lacking
            return self.dropCopies(where: { !nodes.contains($0) }, "is gone") + self.leaveLackingPlace()
                + self.placeIfDue()
        case .heard(let life):
            guard life == self.life else { return [] }
            self.heardAt = self.now
            defer { self.hasConnected = true }
            // What it was told before there was a connection is lost.
            guard !self.hasConnected, self.stoppingSince != nil, case .running = self.phase else { return [] }
            return [.stop]
        case .published(let checkpoint, let life): return self.publish(checkpoint, life)
        case .copied(let order, let problem): return self.copied(order, problem)
        case .logged(let checkpoint, let isCommitted): return self.logged(checkpoint, isCommitted)
        case .workerEnded(let life, let how, let isNodeLost):
            guard life == self.life, case .running = self.phase else { return [] }
            let hasReturned = self.returnedAt.map { self.now - $0 < self.configuration.returnInterval } ?? false
            self.isLastNodeFit = !isNodeLost && self.fruitlessCount == 0 && !hasReturned
            if self.isLastNodeFit { self.returnedAt = self.now }
            return self.lose("its worker \(how)", isNodeLost: isNodeLost)
        case .programEnded(let life, let state, let detail): return self.ended(life, state, detail)
        case .stopRequested: return self.requestStop()
        }
    }

    /// The news of a program's end may come behind that of its worker's.
    private mutating func ended(_ life: Int, _ state: JobCatalog.Job.State, _ detail: String) -> [Effect] {
        guard life == self.life else { return [] }
        let isFirst = self.isNew && (self.committed.isEmpty || self.failsFast) && self.life == 1
        if state == .failed, !isFirst, self.stoppingSince == nil {
            guard case .running = self.phase else { return [] }
            // It may be the node's fault, or that moment's: a disk, a lock of whoever ran before.
            self.failureDetail = detail
            return self.lose("its program failed", detail, isNodeLost: false)
        }
        self.phase = .ended
        return [.end(state, detail: detail)]
    }

    // MARK: Places

    private mutating func placeIfDue() -> [Effect] {
        guard case .pausing(let end) = self.phase, self.now >= end, self.loggingCount == 0,
            let node = self.choosePlace()
        else { return [] }
        let order = self.order(for: node, self.committed.values.sorted { $0.stream < $1.stream }, isForWorker: true)
        self.phase = .preparing(node, order: order.number)
        return [.copy(order)]
    }

    /// Where the program may run.
    private var places: [ReplicaID] { self.nodes.filter { !self.lacking.contains($0) } }

    /// A node that was started again may have other labels, and be known by those of before for a moment.
    private mutating func leaveLackingPlace() -> [Effect] {
        switch self.phase {
        case .running(let node) where self.lacking.contains(node):
            [.endWorker(life: self.life)] + self.lose("node \(node) lacks its labels or input now", isNodeLost: true)
        case .preparing(let node, let order) where self.lacking.contains(node):
            self.copied(order, "it lacks the program's labels or input now", isNodeLost: true)
        default: []
        }
    }

    /// A node that has what the program goes on from: the last one while that is fit.
    ///
    /// Then it is another where there is one, as the last may be the reason.
    private func choosePlace() -> ReplicaID? {
        guard self.missing == nil else { return nil }
        var places = self.places.filter { node in self.committed.values.allSatisfy { $0.holders.contains(node) } }
        if places.isEmpty { places = self.places }
        if self.isLastNodeFit, let lastNode, places.contains(lastNode) { return lastNode }
        if places.count > 1 { places.removeAll { $0 == self.lastNode } }
        return self.freeSlots.best(of: places, seed: self.seed)
    }

    /// Where the program runs, or is about to.
    package var place: ReplicaID? {
        switch self.phase {
        case .preparing(let node, _), .running(let node): node
        case .pausing, .ended: nil
        }
    }

    /// Goes to a node with more free slots, as one that has come back: behind a checkpoint, when there is least to do again.
    private mutating func moveIfWorthwhile() -> [Effect] {
        guard case .running(let node) = self.phase, self.stoppingSince == nil, self.publications.isEmpty,
            self.now - self.placedAt >= self.configuration.stayInterval
        else { return [] }
        let others = self.places.filter { other in
            other != node && self.committed.values.allSatisfy { $0.holders.contains(other) }
        }
        guard self.freeSlots.isWorthLeaving(node, for: others) else { return [] }
        return [.endWorker(life: self.life)] + self.lose("another node has more free slots", isNodeLost: true)
    }

    /// A checkpoint that no node has which is up.
    private var missing: StreamCheckpoint? {
        self.committed.values.sorted { $0.stream < $1.stream }.first { checkpoint in
            !checkpoint.holders.contains { self.nodes.contains($0) }
        }
    }

    private static func text(ofMissing checkpoint: StreamCheckpoint) -> String {
        let holders = checkpoint.holders.map(\.description).joined(separator: ", ")
        return
            "waits for one of the nodes \(holders), which have checkpoint \(checkpoint.number) of \(checkpoint.stream)"
    }

    private mutating func order(
        for node: ReplicaID,
        _ checkpoints: [StreamCheckpoint],
        isForWorker: Bool = false
    ) -> CopyOrder {
        self.lastOrder += 1
        var order = CopyOrder(number: self.lastOrder, node: node, checkpoints: checkpoints)
        order.isForWorker = isForWorker
        return order
    }

    // MARK: Checkpoints

    private mutating func publish(_ checkpoint: StreamCheckpoint, _ life: Int) -> [Effect] {
        guard life == self.life, case .running(let node) = self.phase else { return [] }
        var checkpoint = checkpoint
        checkpoint.holders = [node]
        var publication = Publication(checkpoint: checkpoint, startedAt: self.now)
        var effects: [Effect] = []
        for peer in self.peers(of: node, for: checkpoint.stream) {
            var order = self.order(for: peer, [checkpoint])
            if let last = self.committed[checkpoint.stream] { order.spared = [last] }
            publication.orders[order.number] = peer
            effects.append(.copy(order))
        }
        self.publications[checkpoint.stream] = publication
        return effects + self.logIfCopied(checkpoint.stream)
    }

    /// Those first that have most of it from the last time.
    private func peers(of node: ReplicaID, for stream: String) -> [ReplicaID] {
        let known = self.committed[stream]?.holders ?? []
        let others = self.nodes.filter { $0 > node } + self.nodes.filter { $0 < node }
        let inOrder = others.filter(known.contains) + others.filter { !known.contains($0) }
        let isFit = { (node: ReplicaID) in !self.unfitNodes.contains(node) }
        return Array((inOrder.filter(isFit) + inOrder.filter { !isFit($0) }).prefix(self.configuration.copyCount))
    }

    private mutating func copied(_ order: UInt64, _ problem: String?, isNodeLost: Bool = false) -> [Effect] {
        if case .preparing(let node, order) = self.phase {
            guard let problem else { return self.launch(on: node) }
            self.lastNode = node
            self.isLastNodeFit = false
            return self.pause(isFruitless: !isNodeLost, because: "node \(node) can't begin: \(problem)")
        }
        guard let stream = self.publications.first(where: { $0.value.orders[order] != nil })?.key,
            let node = self.publications[stream]?.orders.removeValue(forKey: order)
        else { return [] }
        var effects: [Effect] = []
        if let problem {
            effects.append(.note("node \(node) has no copy of a checkpoint of \(stream): \(problem)"))
            self.unfitNodes.insert(node)
        } else {
            self.unfitNodes.remove(node)
            self.publications[stream]?.checkpoint.holders.append(node)
        }
        return effects + self.logIfCopied(stream)
    }

    private mutating func dropCopies(where isGone: (ReplicaID) -> Bool, _ reason: String) -> [Effect] {
        let orders = self.publications.values.flatMap(\.orders).filter { isGone($0.value) }.map(\.key).sorted()
        var effects = orders.flatMap { self.copied($0, reason) }
        if case .preparing(let node, let order) = self.phase, isGone(node) {
            effects += self.copied(order, reason, isNodeLost: true)
        }
        return effects
    }

    private mutating func logIfCopied(_ stream: String) -> [Effect] {
        guard let publication = self.publications[stream], publication.orders.isEmpty else { return [] }
        self.loggingCount += 1
        return [.log(publication.checkpoint)]
    }

    private mutating func logged(_ checkpoint: StreamCheckpoint, _ isCommitted: Bool) -> [Effect] {
        self.loggingCount -= 1
        guard isCommitted else {
            // It may have been committed all the same: the worker mustn't go on as if it hadn't.
            self.phase = .ended
            return [.endWorker(life: self.life), .abandon]
        }
        self.committed[checkpoint.stream] = checkpoint
        self.fruitlessCount = 0
        self.failureDetail = nil
        // Of a worker that is lost nobody waits for the answer.
        guard self.publications.removeValue(forKey: checkpoint.stream) != nil else { return self.placeIfDue() }
        return [.answer(checkpoint, isStored: true)] + self.moveIfWorthwhile()
    }

    // MARK: Workers

    private mutating func launch(on node: ReplicaID) -> [Effect] {
        self.life += 1
        self.phase = .running(node)
        self.placedAt = self.now
        self.lastNode = node
        self.isLastNodeFit = false
        self.heardAt = self.now
        self.hasConnected = false
        return [.launch(life: self.life, node: node)]
    }

    private mutating func lose(_ reason: String, _ detail: String? = nil, isNodeLost: Bool) -> [Effect] {
        self.publications = [:]
        return self.pause(isFruitless: !isNodeLost, because: reason, detail)
    }

    private mutating func pause(isFruitless: Bool, because reason: String, _ detail: String? = nil) -> [Effect] {
        if self.stoppingSince != nil {
            self.phase = .ended
            return [.end(.cancelled, detail: "")]
        }
        let restart = Effect.restart(
            Restart(reason: reason, detail: detail, node: self.lastNode, isFailure: isFruitless)
        )
        guard isFruitless else {
            self.phase = .pausing(until: self.now)
            return [restart] + self.placeIfDue()
        }
        self.fruitlessCount += 1
        guard self.fruitlessCount < self.configuration.fruitlessLimit else {
            self.phase = .ended
            if let detail = self.failureDetail { return [.end(.failed, detail: detail)] }
            let text =
                "it was begun \(self.fruitlessCount == 1 ? "once" : "\(self.fruitlessCount) times") without coming to a new checkpoint; the last time \(reason)"
            return [.giveUp(text)]
        }
        let doubled = self.configuration.pauseMinimum << Int64(max(0, min(self.fruitlessCount - 2, 16)))
        let pause =
            self.fruitlessCount == 1 ? self.configuration.firstPause : min(doubled, self.configuration.pauseMaximum)
        self.phase = .pausing(until: self.now + pause)
        return [restart] + self.placeIfDue()
    }

    private mutating func checkTimes() -> [Effect] {
        guard case .running = self.phase else { return [] }
        if let since = self.stoppingSince, self.now - since >= self.configuration.stopTimeout {
            self.phase = .ended
            return [.endWorker(life: self.life), .end(.cancelled, detail: "")]
        }
        let limit = self.hasConnected ? self.configuration.silenceTimeout : self.configuration.startTimeout
        guard self.now - self.heardAt >= limit else { return self.giveUpCopies() }
        return [.endWorker(life: self.life)]
            + self.lose("nothing was heard of its worker for \(limit / 1_000) s", isNodeLost: false)
    }

    /// Nobody waits for a slow disk: what it gets later helps the next checkpoint.
    private mutating func giveUpCopies() -> [Effect] {
        let late = self.publications.filter {
            !$0.value.orders.isEmpty && self.now - $0.value.startedAt >= self.configuration.copyTimeout
        }
        let orders = late.values.flatMap(\.orders.keys).sorted()
        return orders.flatMap { self.copied($0, "it takes too long") }
    }

    private mutating func requestStop() -> [Effect] {
        guard self.stoppingSince == nil else { return [] }
        self.stoppingSince = self.now
        if case .running = self.phase { return [.stop] }
        self.phase = .ended
        return [.end(.cancelled, detail: "")]
    }
}
