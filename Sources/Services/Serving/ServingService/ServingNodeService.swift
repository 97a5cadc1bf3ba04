package import ClusterCore
package import ClusterService
package import CoreTypes
internal import FoundationEssentials
internal import Locks
internal import Platform
package import ServingCore
internal import WireFormat

extension ServiceKind {
    /// The service kind for user-defined services.
    ///
    /// It has no Raft group and is used only to tag their messages.
    package static let serving = ServiceKind(name: "serving", machine: NoGroup.self)
}

/// A node service that connects this node's ``ServiceHost`` to the hosts on other nodes.
///
/// Isolation: any thread.
package final class ServingNodeService: NodeService {
    private enum Request: UInt8 {
        case document
        /// A drain request, whose tag is followed by the ID of the job that is being replaced and the program name.
        case drain
    }

    package let host: ServiceHost
    private let node: ClusterNode
    private let jobName: @Sendable (UInt64) -> String
    private let present = Mutex<[ReplicaID]>([])

    private static let documentMilliseconds: Int64 = 2_000

    package init(
        node: ClusterNode,
        id: ReplicaID,
        allowsInsecure: Bool,
        jobName: @escaping @Sendable (UInt64) -> String,
        builtins: @escaping ServiceHost.Builtins
    ) {
        let transmit: CallDispatcher.Transmit = { message, number, isWanted in
            node.runOrPost { node in
                if let id = node.directory.nodes[number]?.id, isWanted() { node.notify(message, to: id, of: .serving) }
            }
        }
        (self.node, self.jobName) = (node, jobName)
        self.host = ServiceHost(itself: id.node, allowsInsecure: allowsInsecure, transmit: transmit, builtins: builtins)
        self.host.reconcileSoon()
        node.post { $0.attach(self, observing: nil, receiving: .serving) }
    }

    package func stop() { self.host.close() }

    package func changed(_ members: [ClusterMember]) {
        let present = members.filter(\.isPresent).map(\.id)
        self.present.withLock { $0 = present }
        let own = members.first { $0.id.node == self.host.itself }
        self.host.setPeers(present.map(\.node).filter { $0 != self.host.itself }, advertisedHost: own?.host)
    }

    package func lostConnection(to node: ReplicaID, wereSent: Bool) {
        self.host.calls.take(.lost(node.node, wereSent: wereSent))
    }

    package func received(_ message: [UInt8], from node: ReplicaID) {
        if let message = ServiceMessage(message) { self.host.receive(message, from: node.node) }
    }

    /// Whether the event loop should busy-poll for the next message.
    ///
    /// Polling is wasteful if several calls are in flight.
    package var expectsNextMessage: Bool { self.host.calls.pendingCount <= 1 }

    package func asked(_ request: [UInt8], by node: ReplicaID, reply: @escaping @Sendable ([UInt8]) -> Void) {
        var reader = MessageReader(request)
        switch (try? reader.read(UInt8.self)).flatMap(Request.init) {
        case .document: reply((try? Array(JSONEncoder().encode(self.host.document(jobName: self.jobName)))) ?? [])
        case .drain:
            guard let job = try? reader.read(UInt64.self), let program = try? reader.readText() else {
                return reply([])
            }
            self.host.drain(program, job: job) { reply([]) }
        case nil: reply([])
        }
    }

    package func count(into metrics: inout NodeMetrics) { self.host.count(into: &metrics) }

    /// Describes the services of all nodes that respond in time.
    package static func document(askedThrough node: ClusterNode) async -> ServicesDocument {
        let present = await node.members.filter(\.isPresent).map(\.id)
        let replies = await node.ask(
            [Request.document.rawValue],
            of: present,
            .serving,
            milliseconds: Self.documentMilliseconds
        )
        return replies.values.reduce(into: ServicesDocument()) { all, reply in
            if let part = try? JSONDecoder().decode(ServicesDocument.self, from: Data(reply)) { all.add(part) }
        }
    }

    /// Blocks until every node has drained a program, that is, started queuing new requests and finished those in
    /// flight.
    package func drain(_ program: String, job: UInt64) {
        var writer = MessageWriter()
        writer.write(Request.drain.rawValue)
        writer.write(job)
        writer.write(program)
        let (request, nodes) = (writer.bytes, self.present.withLock { $0 })
        let left = Atomic(nodes.count)
        let done = Wakeup()
        self.node.post { own in
            for node in nodes {
                own.ask(request, of: node, .serving, milliseconds: ServiceHost.drainMilliseconds + 1_000) { _ in
                    if left.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { done.signal() }
                }
            }
        }
        if !nodes.isEmpty { done.wait(milliseconds: ServiceHost.drainMilliseconds + 2_000) }
    }
}
