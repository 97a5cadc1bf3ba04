import ClusterMessages
package import ClusterCore
package import CoreTypes
import FoundationEssentials
internal import Platform

/// A pending request to a specific node.
struct NodeRequest {
    let node: ReplicaID
    let deadline: Int64
    let give: @Sendable (Result<[UInt8], ClusterError>) -> Void
}

/// The pending requests to specific nodes, by number.
struct NodeRequestTable {
    var open: [UInt64: NodeRequest] = [:]
    private var lastNumber: UInt64

    /// The maximum number of pending requests, in addition to one for each member.
    ///
    /// Further requests are rejected.
    static let limit = 1_024

    /// Creates an empty table whose request numbers are derived from `start`.
    ///
    /// `start` must be random, so that a late reply to a request made before a restart cannot match a new request.
    init(start: UInt64) { self.lastNumber = start >> 2 }

    mutating func add(_ request: NodeRequest) -> UInt64 {
        self.lastNumber += 1
        self.open[self.lastNumber] = request
        return self.lastNumber
    }
}

/// Requests to a specific node, which that node's ``NodeService`` handles.
///
/// Requests and replies can be lost and callers retry, so every request must be idempotent.
extension ClusterNode {
    /// Sends several requests concurrently to a node, which may be this one, and blocks until all have completed.
    ///
    /// This node must not be shut down during the call.
    package nonisolated func askAndWait(
        _ requests: [[UInt8]],
        of node: ReplicaID,
        _ service: ServiceKind,
        milliseconds: Int64
    ) -> [Result<[UInt8], ClusterError>] {
        let replies = requests.map { _ in AwaitedValue<Result<[UInt8], ClusterError>>() }
        self.post { own in
            for (request, reply) in zip(requests, replies) {
                own.ask(request, of: node, service, milliseconds: milliseconds, reply.give)
            }
        }
        return replies.map { $0.take() }
    }

    /// Sends the same request to several nodes, and returns the replies that arrive in time.
    package func ask(
        _ request: [UInt8],
        of nodes: [ReplicaID],
        _ service: ServiceKind,
        milliseconds: Int64
    ) async -> [ReplicaID: [UInt8]] {
        await withTaskGroup(of: (ReplicaID, [UInt8]?).self) { group in
            for node in nodes {
                group.addTask { (node, try? await self.ask(request, of: node, service, milliseconds: milliseconds)) }
            }
            var replies: [ReplicaID: [UInt8]] = [:]
            for await (node, reply) in group { replies[node] = reply }
            return replies
        }
    }

    /// Sends a request to a node, which may be this one, and returns the reply.
    package func ask(
        _ request: [UInt8],
        of node: ReplicaID,
        _ service: ServiceKind,
        milliseconds: Int64
    ) async throws(ClusterError) -> [UInt8] {
        let result: Result<[UInt8], ClusterError> = await withCheckedContinuation { continuation in
            self.ask(request, of: node, service, milliseconds: milliseconds) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Sends a request like ``ask(_:of:_:milliseconds:)``, but passes the result to a completion handler.
    ///
    /// `give` is called once, on the node's event loop.
    package func ask(
        _ request: [UInt8],
        of node: ReplicaID,
        _ service: ServiceKind,
        milliseconds: Int64,
        _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void
    ) {
        guard !self.isStopped else { return give(.failure(.node("this node is shutting down"))) }
        guard self.requests.open.count < NodeRequestTable.limit + self.addresses.count else {
            return give(.failure(.overloaded))
        }
        let number = self.requests.add(NodeRequest(node: node, deadline: self.now + milliseconds, give: give))
        guard node != self.id else {
            return self.reply(request, to: service.name, from: node) { result in
                self.post { $0.answered(number, by: node, .success(result)) }
            }
        }
        guard self.addresses[node] != nil else {
            return self.answered(number, by: node, .failure(.node("node \(node) is not a member of the cluster")))
        }
        var call = Weir_Cluster_NodeCall()
        call.id = number
        call.request = .init(request)
        call.service = service.name
        self.send(.nodeCall(call), to: node)
        self.flushLinks()
    }

    private func reply(
        _ request: [UInt8],
        to service: String,
        from node: ReplicaID,
        _ give: @escaping @Sendable ([UInt8]) -> Void
    ) {
        // During startup, the service may not be attached yet. The caller will retry.
        self.receivers[service]?.asked(request, by: node, reply: give)
    }

    func take(_ call: Weir_Cluster_NodeCall, from node: ReplicaID) {
        let number = call.id
        let service = call.service.isEmpty ? NamelessService.jobs : call.service
        self.reply(Array(call.request), to: service, from: node) { result in
            self.post { own in
                var reply = Weir_Cluster_NodeReply()
                reply.id = number
                reply.result = .init(result)
                own.send(.nodeReply(reply), to: node, isBulk: true)
                own.flushLinks()
            }
        }
    }

    func take(_ reply: Weir_Cluster_NodeReply, from node: ReplicaID) {
        self.answered(reply.id, by: node, .success(Array(reply.result)))
    }

    private func answered(_ number: UInt64, by node: ReplicaID, _ result: Result<[UInt8], ClusterError>) {
        guard let request = self.requests.open[number], request.node == node else { return }
        self.requests.open[number] = nil
        request.give(result)
    }

    func requestsLost(to node: ReplicaID) { self.failRequests { $0.node == node } }

    func failRequests(where isDue: (NodeRequest) -> Bool) {
        guard !self.requests.open.isEmpty else { return }
        for (number, request) in self.requests.open.sorted(by: { $0.key < $1.key }) where isDue(request) {
            self.requests.open[number] = nil
            request.give(.failure(.node("node \(request.node) did not respond")))
        }
    }
}
