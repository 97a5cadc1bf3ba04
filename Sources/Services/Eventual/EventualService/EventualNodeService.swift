package import ClusterCore
package import ClusterService
package import CoreTypes
package import Engine
package import Environment
internal import EventualCore
internal import FluentSyntax
internal import Locks
internal import Platform

extension ServiceKind {
    /// The service for eventually consistent data.
    ///
    /// It has no Raft group, so this service kind only tags its messages and identifies the nodes that can store its
    /// data.
    package static let eventual = ServiceKind(name: "eventual", machine: NoGroup.self)
}

/// A service that connects a node's eventually consistent data to the other nodes and to remote programs.
///
/// Isolation: any thread.
package final class EventualNodeService: NodeService {
    private struct State {
        var store: LocalEventualStore?
        var server: WorkerEventualServer?

        /// The threads for remote programs, which are created on first use.
        var threads: [WorkThread] = []
        var callCount = 0
        var tickCount = 0
        var members: EventualMembers?
    }

    private static let ticksPerPoll = 20
    private static let threadCount = 4
    private static let handoffMilliseconds: Int64 = 5_000
    private static let pollMilliseconds: Int64 = 20

    private let node: ClusterNode
    private let state = Mutex(State())

    package init(_ node: ClusterNode) { self.node = node }

    /// The node's store, or nil until the service has started.
    package var store: (any EventualStore)? { self.local }

    package var local: LocalEventualStore? { self.state.withLock { $0.store } }

    /// Reads the stored data.
    ///
    /// The node must already have been started.
    package func start(as id: ReplicaID) throws(EnvironmentError) {
        let node = self.node
        var configuration = LocalEventualStore.Configuration(directory: "\(node.configuration.directory)/eventual") {
            node.note($0)
        }
        let send: @Sendable ([UInt8], UInt32) -> Void = { message, number in
            // After a restart without a leader, the cluster directory is empty, but the node still knows its peers'
            // addresses.
            node.post {
                $0.notify(message, to: $0.directory.nodes[number]?.id ?? ReplicaID(node: number), of: .eventual)
            }
        }
        configuration.link = (id.node, send)
        let store = try LocalEventualStore(configuration)
        // If the server cannot start, workers get an error when they try to call it.
        let server = try? WorkerEventualServer(store)
        self.state.withLock { ($0.store, $0.server) = (store, server) }
        node.post { $0.attach(self, observing: nil, receiving: .eventual) }
    }

    /// Waits briefly for hinted handoff, in which the replicas receive the writes that this node buffered for them.
    ///
    /// A node calls this before it leaves the cluster permanently.
    package func handOver() {
        guard let store = self.local else { return }
        let end = store.now + Self.handoffMilliseconds
        while store.hasHandoffs {
            guard store.now < end else {
                return self.node.note("warning: some writes to eventually consistent data have not reached any replica")
            }
            Wakeup().wait(milliseconds: Self.pollMilliseconds)
        }
    }

    package var isHandingOver: Bool { self.local?.state.withLock { $0.replica.isNeeded } ?? false }

    package func stop() {
        let (store, server, threads) = self.state.withLock { ($0.store, $0.server.take(), $0.threads) }
        store?.close()
        server?.close()
        for thread in threads { thread.drain() }
    }

    package func received(_ message: [UInt8], from node: ReplicaID) { self.local?.receive(message, from: node.node) }

    package func ticked(_ node: isolated ClusterNode) {
        let isDue = self.state.withLock { state in
            state.tickCount += 1
            return state.members == nil || state.tickCount.isMultiple(of: Self.ticksPerPoll)
        }
        guard isDue, let members = Self.members(of: node) else { return }
        if self.state.withLock({ exchange(&$0.members, with: members) }) != members { self.local?.use(members) }
    }

    /// Returns the cluster members, or nil while the node's cluster directory may be out of date, in which case the
    /// store keeps its current members.
    private static func members(of node: isolated ClusterNode) -> EventualMembers? {
        guard let group = node.status.groups.first(where: { $0.name == ClusterNode.metadataGroup }),
            group.leader != nil, group.applied >= group.committed, node.directory.nodes[node.id.node] != nil
        else { return nil }
        let members = node.directory.sortedNodes.filter { $0.status != .left }
        let replicas = members.filter { member in
            let hasService = member.id == node.id || member.labels.versions[ServiceKind.eventual.name] > 0
            return hasService && member.status != .leaving && !member.roles.isEmpty
        }.map(\.id.node)
        return EventualMembers(replicas: replicas, clients: members.map(\.id.node).filter { !replicas.contains($0) })
    }

    package func count(into metrics: inout NodeMetrics) {
        guard let store = self.local else { return }
        let (entries, bytes, handoffs) = store.state.withLock {
            ($0.replica.entryCount, $0.replica.byteCount, $0.replica.handoffCount)
        }
        let sent = store.sentBytes.load(ordering: .relaxed)
        metrics.add("eventual_entries", "Keys of eventually consistent data on this node.", .gauge, [("", entries)])
        metrics.add("eventual_bytes", "Estimated memory used by eventually consistent data.", .gauge, [("", bytes)])
        metrics.add("eventual_handoffs", "Buckets waiting to be handed over to a replica.", .gauge, [("", handoffs)])
        metrics.add(
            "eventual_sent_bytes_total",
            "Replication traffic sent to other nodes, in bytes.",
            .counter,
            [("", sent)]
        )
    }

    /// Serves a call from a ``RemoteEventualStore``, and passes the encoded reply to `reply` on another thread.
    ///
    /// - Returns: False, without calling `reply`, if the bytes are not a valid call.
    package func serve(_ bytes: [UInt8], reply: @escaping @Sendable ([UInt8]) -> Void) -> Bool {
        guard let call = try? RemoteCall(bytes) else { return false }
        let worker = self.state.withLock { state -> (store: LocalEventualStore, thread: WorkThread)? in
            if state.threads.count < Self.threadCount, let thread = try? WorkThread(name: "weir-crdt") {
                state.threads.append(thread)
            }
            state.callCount += 1
            guard let store = state.store, !state.threads.isEmpty else { return nil }
            return (store, state.threads[state.callCount % state.threads.count])
        }
        guard let (store, thread) = worker else {
            reply(RemoteCall.encoded(.failure(.unavailable("the node is starting; retry later"))))
            return true
        }
        thread.post {
            reply(RemoteCall.encoded(Result { () throws(EvaluationError.Code) in try call.perform(on: store) }))
        }
        return true
    }
}
