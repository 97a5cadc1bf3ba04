import CoreTypes

/// The part of ``StreamSupervisor`` that decides where each checkpoint is copied, and when it may be committed.
///
/// The manifest and each worker's share are copied independently, each from the node that wrote it.
struct CheckpointReplicator: Sendable {
    typealias Effect = StreamSupervisor.Effect

    /// What follows from an input, apart from the effects.
    struct Outcome {
        var effects: [Effect] = []

        /// The reason why a checkpoint cannot be committed, so that the stream must restart from the previous one.
        var loss: (reason: String, node: ReplicaID)?

        mutating func add(_ other: Outcome) {
            (self.effects, self.loss) = (self.effects + other.effects, self.loss ?? other.loss)
        }
    }

    /// The target of a copy command, whose share is nil if it copies the manifest.
    private struct Copy {
        let node: ReplicaID
        let share: Int?
    }

    private struct Publication {
        var checkpoint: StreamCheckpoint
        var commands: [UInt64: Copy] = [:]
        let startedAt: Int64

        /// The shares of which a copy has failed, and whether their writers' nodes have since been asked to confirm them.
        var doubted: Set<Int> = []
        var isConfirming = false
        var problem: String?
    }

    private let configuration: StreamSupervisor.Configuration
    private var publications: [String: Publication] = [:]
    private var lastCommandNumber: UInt64 = 0
    private var pruner = SharePruner()
    private var faults: [NodeFault] = []

    /// The nodes that are up, in ascending order, and the greatest number of nodes that the run has known.
    private(set) var nodes: [ReplicaID] = []
    private var knownNodeCount: Int

    /// The `zone` labels; the nodes without one count as one zone.
    var zones: [ReplicaID: String] = [:]

    /// The nodes to which the last checkpoint copy failed, which are now chosen last as replicas.
    private var unfitNodes: Set<ReplicaID> = []
    private var unfitUntil: Int64 = 0

    /// The newest checkpoints in the log, by stream.
    private(set) var committed: [String: StreamCheckpoint]

    /// The warning of each stream whose newest checkpoint has too few copies.
    private(set) var shortages: [String: HealthWarning] = [:]

    init(_ checkpoints: [StreamCheckpoint], _ configuration: StreamSupervisor.Configuration) {
        self.configuration = configuration
        self.committed = Dictionary(checkpoints.map { ($0.stream, $0) }) { $1 }
        self.knownNodeCount = Set(checkpoints.flatMap(\.nodes)).count
    }

    var isIdle: Bool { self.publications.isEmpty }

    mutating func takeNumber() -> UInt64 {
        self.lastCommandNumber += 1
        return self.lastCommandNumber
    }

    /// Forgets the checkpoints of a worker that has ended.
    mutating func abandon() {
        self.publications = [:]
        self.pruner.forgetEmptyNodes()
    }

    mutating func present(_ nodes: [ReplicaID]) -> Outcome {
        if nodes != self.nodes {
            // A copy also fails if its source is lost, which is no reason to avoid its target.
            if self.committed.values.contains(where: { !$0.shares.isEmpty }) { self.unfitNodes = [] }
            self.pruner.forgetEmptyNodes()
        }
        (self.nodes, self.knownNodeCount) = (nodes, max(self.knownNodeCount, nodes.count))
        var outcome = self.fail("the node is down") { _, copy in !nodes.contains(copy.node) }
        // The stream cannot restart while its checkpoint waits for the timeouts of these copies.
        outcome.add(
            self.fail("the worker's node is down") { publication, copy in
                copy.share.map { !nodes.contains(publication.checkpoint.shares[$0].writer) } ?? false
            }
        )
        return outcome
    }

    /// Stops waiting for the replicas that have timed out, whose data still speeds up the next checkpoint.
    mutating func abandonLateCopies(now: Int64) -> Outcome {
        let timeout = self.configuration.copyTimeout
        return self.fail("the copy timed out") { publication, copy in
            now - publication.startedAt >= timeout
                && copy.node != copy.share.map { publication.checkpoint.shares[$0].writer }
        }
    }

    /// Stops copying over broken links, for whose timeouts every checkpoint would wait.
    mutating func avoid(_ faults: [NodeFault]) -> Outcome {
        guard exchange(&self.faults, with: faults) != faults else { return Outcome() }
        return self.fail("the link is broken") { publication, copy in
            let source =
                copy.share.map { publication.checkpoint.shares[$0].writer } ?? publication.checkpoint.holders[0]
            return faults.separate(source, copy.node)
        }
    }

    private mutating func fail(_ reason: String, where isFailed: (Publication, Copy) -> Bool) -> Outcome {
        let commands = self.publications.values.flatMap { known in known.commands.filter { isFailed(known, $1) }.keys }
        var outcome = Outcome()
        for number in commands.sorted() { outcome.add(self.copied(number, reason)) }
        return outcome
    }

    // MARK: Copies

    /// Starts copying a checkpoint whose manifest is on `node`.
    mutating func publish(_ checkpoint: StreamCheckpoint, on node: ReplicaID, now: Int64) -> Outcome {
        // A node that stayed unfit would leave its zone without a copy after it has recovered.
        if !self.zones.isEmpty, now >= self.unfitUntil {
            self.unfitNodes = []
            self.unfitUntil = now + self.configuration.returnInterval
        }
        let (stream, last) = (checkpoint.stream, self.committed[checkpoint.stream])
        var checkpoint = checkpoint
        checkpoint.holders = [node]
        var (publication, outcome) = (Publication(checkpoint: checkpoint, startedAt: now), Outcome())
        var manifest = checkpoint
        manifest.shares = []
        for peer in self.peers(of: node, preferring: last?.holders ?? []) {
            var order = StreamSupervisor.CopyCommand(number: self.takeNumber(), node: peer, checkpoints: [manifest])
            if let last { order.spared = [last] }
            publication.commands[order.number] = Copy(node: peer, share: nil)
            outcome.effects.append(.copy(order))
        }
        for (index, share) in checkpoint.shares.enumerated() {
            let peers = self.peers(of: share.writer, preferring: self.previousHolders(of: index, in: checkpoint))
            // A worker that has moved reuses files that its node must fetch too.
            for peer in (share.holders.isEmpty ? [share.writer] : []) + peers {
                outcome.effects.append(self.copy(share: index, to: peer, &publication))
            }
        }
        self.publications[stream] = publication
        outcome.add(self.logIfCopied(stream))
        return outcome
    }

    private func previousHolders(of share: Int, in checkpoint: StreamCheckpoint) -> [ReplicaID] {
        guard let last = self.committed[checkpoint.stream], last.shares.indices.contains(share) else { return [] }
        return last.shares[share].holders
    }

    private mutating func copy(share index: Int, to node: ReplicaID, _ publication: inout Publication) -> Effect {
        let (checkpoint, share) = (publication.checkpoint, publication.checkpoint.shares[index])
        let job = self.committed[checkpoint.stream]?.job ?? checkpoint.job
        let writer = ShareCommand.Source(job: checkpoint.job, node: share.writer)
        let earlier = self.previousHolders(of: index, in: checkpoint).filter(self.nodes.contains)
            .map { ShareCommand.Source(job: job, node: $0) }.filter { $0 != writer }
        let command = ShareCommand(
            number: self.takeNumber(),
            node: node,
            stream: checkpoint.stream,
            checkpoint: checkpoint.number,
            action: .copy(share: index, digest: share.digest, from: [writer] + earlier)
        )
        publication.commands[command.number] = Copy(node: node, share: index)
        return .share(command)
    }

    /// Returns the nodes to copy files to.
    ///
    /// Among the fit nodes, it prefers those in the zones with the fewest copies, and then those that have most files.
    private func peers(of node: ReplicaID, preferring known: [ReplicaID]) -> [ReplicaID] {
        let linked = self.nodes.filter { !self.faults.separate(node, $0) }
        let others = linked.filter { $0 > node } + linked.filter { $0 < node }
        var candidates = others.filter(known.contains) + others.filter { !known.contains($0) }
        var holders = [node]
        func rank(_ peer: ReplicaID) -> (Int, Int) {
            (self.unfitNodes.contains(peer) ? 1 : 0, holders.count { self.zones[$0] == self.zones[peer] })
        }
        while holders.count <= self.configuration.copyCount, let best = candidates.min(by: { rank($0) < rank($1) }) {
            holders.append(best)
            candidates.removeAll { $0 == best }
        }
        return Array(holders.dropFirst())
    }

    mutating func copied(_ order: UInt64, _ problem: String?) -> Outcome {
        self.pruner.noteReply(to: order, isEmpty: problem == nil)
        guard let stream = self.publications.first(where: { $0.value.commands[order] != nil })?.key,
            var publication = self.publications[stream], let copy = publication.commands.removeValue(forKey: order)
        else { return Outcome() }
        var outcome = Outcome()
        if let problem {
            outcome.effects.append(.note("could not copy a checkpoint of \(stream) to node \(copy.node): \(problem)"))
            publication.problem = "the copy to node \(copy.node) failed: \(problem)"
            self.unfitNodes.insert(copy.node)
            // The first worker has written the manifest.
            if !publication.checkpoint.shares.isEmpty { publication.doubted.insert(copy.share ?? 0) }
            if publication.isConfirming, let share = copy.share { outcome.loss = Self.loss(of: share, publication) }
        } else {
            self.unfitNodes.remove(copy.node)
            if let share = copy.share {
                publication.checkpoint.shares[share].holders.append(copy.node)
            } else {
                publication.checkpoint.holders.append(copy.node)
            }
        }
        if publication.commands.isEmpty, !publication.isConfirming { outcome.add(self.confirm(&publication)) }
        self.publications[stream] = outcome.loss == nil ? publication : nil
        outcome.add(self.logIfCopied(stream))
        return outcome
    }

    /// Asks the writer's node for each share that lacks a copy.
    ///
    /// The copy may have failed because that node is lost, and the previous checkpoint is then the safer one to keep.
    private mutating func confirm(_ publication: inout Publication) -> Outcome {
        publication.isConfirming = true
        var outcome = Outcome()
        for index in publication.doubted.sorted() {
            let writer = publication.checkpoint.shares[index].writer
            guard self.nodes.contains(writer) else { return Outcome(loss: Self.loss(of: index, publication)) }
            publication.checkpoint.shares[index].holders.removeAll { $0 == writer }
            outcome.effects.append(self.copy(share: index, to: writer, &publication))
        }
        return outcome
    }

    private static func loss(of share: Int, _ publication: Publication) -> (reason: String, node: ReplicaID) {
        let reason =
            "the state of worker \(share) could not be stored, because \(publication.problem ?? "its node is down")"
        return (reason, publication.checkpoint.shares[share].writer)
    }

    private func logIfCopied(_ stream: String) -> Outcome {
        guard let publication = self.publications[stream], publication.commands.isEmpty else { return Outcome() }
        return Outcome(effects: [.log(publication.checkpoint)])
    }

    // MARK: Commits

    /// Records a commit, and returns whether its worker is still waiting, and the commands that remove obsolete files.
    mutating func commit(_ checkpoint: StreamCheckpoint) -> (isAwaited: Bool, effects: [Effect]) {
        let publication = self.publications.removeValue(forKey: checkpoint.stream)
        let previous = self.committed.updateValue(checkpoint, forKey: checkpoint.stream)
        self.shortages[checkpoint.stream] = self.shortage(
            of: checkpoint,
            problem: publication?.problem ?? self.faults.last?.description
        )
        guard let previous else { return (publication != nil, []) }
        let commands = self.pruner.prune(
            previous,
            before: checkpoint,
            on: self.nodes,
            lastNumber: &self.lastCommandNumber
        )
        return (publication != nil, commands.map { .share($0) })
    }

    private func shortage(of checkpoint: StreamCheckpoint, problem: String?) -> HealthWarning? {
        let count = checkpoint.holderSets.map(\.count).min() ?? 0
        let usual = min(1 + self.configuration.copyCount, self.knownNodeCount)
        guard count < usual else { return nil }
        let isAvoidable = count < self.nodes.count
        let cause = isAvoidable ? problem ?? "a node has joined since" : "no more nodes are up"
        let text =
            "checkpoint \(checkpoint.number) was committed with \(count == 1 ? "1 copy" : "\(count) copies") instead of "
            + "\(usual), so the loss of \(count == 1 ? "one disk" : "\(count) disks") can lose the stream's state: \(cause)"
        return HealthWarning(.replication, isAvoidable ? .warning : .note, text)
    }
}
