internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import WireFormat
internal import WorkerService

/// The tests that a manager asks of a node.
struct ProbeRequest: Hashable, Sendable, MessageField {
    var peers: [UInt32] = []
    var addresses: [String] = []

    /// Whether to write a large file, because a failed write may have left a little space.
    var isThorough = true

    /// The maximum number of peers, and of addresses.
    static let limit = 32

    func write(to writer: inout MessageWriter) {
        writer.write(self.peers) { peer, writer in writer.write(peer) }
        writer.write(self.addresses) { address, writer in writer.write(address) }
        writer.write(self.isThorough)
    }

    static func read(from reader: inout MessageReader) throws(MessageError) -> Self {
        Self(
            peers: try reader.readArray { reader throws(MessageError) in try reader.read(UInt32.self) },
            addresses: try reader.readArray { reader throws(MessageError) in try reader.readText() },
            isThorough: try reader.readFlag()
        )
    }
}

/// The shell of ``NodeFitness``, which probes the nodes for this manager, and responds to the probes of others.
///
/// Isolation: any thread.
final class NodeMonitor: Sendable {
    private struct State {
        var fitness: NodeFitness
        var nodes: [ReplicaID] = []
        var voters: [ReplicaID] = []
        var isLeader = false

        /// The time of the next probe, which is never while one is in progress.
        var dueAt: Int64 = 0
        var isWriting = false
        var canWrite = true
    }

    let timeouts = ProbeTimeouts(scale: FailureTimeouts.scale)
    private let node: ClusterNode
    private let state: Mutex<State>

    /// The time for which a reply waits for the disk, so that a slow disk does not look like a broken link.
    private static let writeMilliseconds: Int64 = 100
    private static let fileBytes = (usual: 64 << 10, thorough: 1 << 20)

    init(node: ClusterNode, id: ReplicaID) {
        self.node = node
        self.state = Mutex(State(fitness: NodeFitness(manager: id, timeouts: self.timeouts)))
    }

    var fitness: NodeFitness { self.state.withLock { $0.fitness } }

    private var now: Int64 { Int64(SystemMonotonicClock().now / .milliseconds(1)) }

    var report: FitnessReport { self.state.withLock { $0.fitness.report(isLeader: $0.isLeader) } }

    var voters: [ReplicaID] { self.state.withLock { $0.voters } }

    func follow(_ catalog: JobCatalog, isLeader: Bool, voters: [ReplicaID]) {
        self.state.withLock { ($0.fitness.drained, $0.isLeader, $0.voters) = (catalog.drained, isLeader, voters) }
    }

    func present(_ nodes: [ReplicaID]) {
        SilentPeers.noteChange(from: self.state.withLock { $0.nodes }, to: nodes, of: self.node)
        self.state.withLock { state in
            state.nodes = nodes
            state.fitness.keep(nodes)
        }
    }

    // MARK: Asking

    /// Probes the nodes if that is due, and then calls `finish` on the event loop if there is or was a fault.
    ///
    /// `busy` lists the nodes that have workers of `runs`. A leader also probes for the jobs that it may take over.
    func probe(
        for runs: [any ManagedRun],
        busy: [ReplicaID],
        mayTakeOver: Bool,
        finish: @escaping @Sendable (isolated ClusterNode) -> Void
    ) {
        let (start, known) = (self.now, self.state.withLock { $0 })
        let (nodes, watched) = (known.nodes, known.fitness.watched)
        guard start >= known.dueAt, !watched.isEmpty || nodes.count > 1 && (mayTakeOver || !runs.isEmpty) else {
            return
        }
        self.state.withLock { $0.dueAt = .max }
        let doubts = runs.compactMap(\.doubtedAddresses)
        var addresses = Set(doubts.joined())
        for case .route(_, let address) in watched where !runs.isEmpty { addresses.insert(address) }
        let request = ProbeRequest(
            peers: Set(busy + watched.flatMap(\.nodes)).map(\.node).sorted(),
            addresses: addresses.sorted(),
            isThorough: !doubts.isEmpty || !known.fitness.fullDisks.isEmpty
        )
        self.ask(request, of: nodes, milliseconds: self.timeouts.reply) { probes in
            let active = self.state.withLock { state in
                state.dueAt = start + self.timeouts.interval
                state.fitness.note(probes, of: nodes, from: start, to: self.now)
                state.fitness.keep(state.nodes)
                return state.fitness.active
            }
            for fault in active where !known.fitness.active.contains(fault) { self.node.note("warning: \(fault)") }
            if !active.isEmpty || !watched.isEmpty { self.node.post(finish) }
        }
    }

    /// Tests the disks and the routes to `addresses` now, and returns the faults that a batch job can escape.
    @discardableResult
    func check(addresses: [String] = []) -> [NodeFault] {
        let (nodes, done) = (self.state.withLock { $0.nodes }, Countdown(1))
        guard nodes.count > 1 else { return [] }
        let timeout = addresses.isEmpty ? 2 * Self.writeMilliseconds : self.timeouts.reply
        self.ask(ProbeRequest(addresses: addresses), of: nodes, milliseconds: timeout) { probes in
            self.state.withLock { state in
                state.fitness.noteDisks(probes, at: self.now)
                state.fitness.noteRoutes(probes, at: self.now)
            }
            done.countDown()
        }
        done.wait(milliseconds: timeout + Self.writeMilliseconds)
        return self.fitness.escapable(addresses: addresses)
    }

    private func ask(
        _ request: ProbeRequest,
        of nodes: [ReplicaID],
        milliseconds: Int64,
        finish: @escaping @Sendable ([ReplicaID: NodeProbe]) -> Void
    ) {
        let replies = Gathering([ReplicaID: NodeProbe](), count: nodes.count, finish)
        for target in nodes {
            self.node.post(.probe(request), to: target, milliseconds: milliseconds) { reply in
                replies.add { $0[target] = reply.map { $0.value(as: NodeProbe.self) ?? NodeProbe() } }
            }
        }
    }

    // MARK: Responding

    func respond(to request: ProbeRequest, _ give: @escaping @Sendable (NodeProbe) -> Void) {
        let peers = self.state.withLock { $0.nodes }.filter { request.peers.contains($0.node) }.prefix(
            ProbeRequest.limit
        )
        let (addresses, timeout) = (request.addresses.prefix(ProbeRequest.limit), self.timeouts.connection)
        let probe = Gathering(NodeProbe(), count: peers.count + addresses.count + 1, give)
        for peer in peers {
            self.node.post(.slots, to: peer, milliseconds: timeout) { reply in
                guard self.state.withLock({ $0.nodes.contains(peer) }) else { return probe.add { _ in } }
                let isSilent = reply == nil
                SilentPeers.note(peer, of: self.node, isSilent: isSilent, timeout: .milliseconds(timeout))
                probe.add { if isSilent { $0.silentPeers.insert(peer.node) } }
            }
        }
        for address in addresses {
            RouteProbe.connect(to: address, seconds: timeout / 1_000) { isReached in
                probe.add { $0.routes[address] = isReached }
            }
        }
        let write = Gathering((), count: 1) { _ in probe.add { $0.canWrite = self.state.withLock { $0.canWrite } } }
        self.node.post(afterMilliseconds: Self.writeMilliseconds) { _ in write.add { _ in } }
        guard !self.state.withLock({ exchange(&$0.isWriting, with: true) }) else { return }
        do {
            try DetachedThread.start(name: "weir-probe") {
                let canWrite = self.write(request.isThorough ? Self.fileBytes.thorough : Self.fileBytes.usual)
                self.state.withLock { ($0.canWrite, $0.isWriting) = (canWrite, false) }
                write.add { _ in }
            }
        } catch { self.state.withLock { $0.isWriting = false } }
    }

    private func write(_ byteCount: Int) -> Bool {
        let file = try? LocalDisk().createUnnamedFile(in: self.node.configuration.directory)
        return (try? file?.write([UInt8](repeating: 1, count: byteCount), at: 0)) != nil
    }
}

/// A value that is passed on after a number of callbacks have contributed to it; later ones are ignored.
private final class Gathering<Value: Sendable>: Sendable {
    private let state: Mutex<(value: Value, left: Int)>
    private let finish: @Sendable (Value) -> Void

    init(_ value: Value, count: Int, _ finish: @escaping @Sendable (Value) -> Void) {
        self.state = Mutex((value, count))
        self.finish = finish
        if count == 0 { finish(value) }
    }

    func add(_ change: (inout Value) -> Void) {
        let (value, left) = self.state.withLock { state in
            change(&state.value)
            state.left -= 1
            return state
        }
        if left == 0 { self.finish(value) }
    }
}
