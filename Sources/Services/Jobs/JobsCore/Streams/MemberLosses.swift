/// The pure decision why a stream asks for new workers.
///
/// The stream notices a loss before its manager knows whether the node was lost too, so the verdict waits until every
/// released worker is accounted for. Times are monotonic milliseconds.
package struct MemberLosses: Sendable {
    private var released: Set<UInt64> = []
    private var loss: (reason: String, isNodeLost: Bool)?
    private var askedAt: Int64?

    /// The last loss of a node, which several streams of the program may report one after another.
    private var lostNode: (reason: String, at: Int64)?

    package init() {}

    package mutating func release(_ worker: UInt64) { self.released.insert(worker) }

    /// Records the exit of a worker, whose reason is nil if the exit was orderly.
    package mutating func end(_ worker: UInt64, reason: String?, isNodeLost: Bool, at now: Int64) {
        if let reason, isNodeLost { self.lostNode = (reason, now) }
        self.released.remove(worker)
        if let reason, self.loss == nil || isNodeLost { self.loss = (reason, isNodeLost) }
    }

    /// Returns the supervisor's input for a stream that is asking, or nil if it is not known yet.
    package mutating func verdict(at now: Int64, timeout: Int64) -> StreamSupervisor.Input? {
        let since = self.askedAt ?? now
        self.askedAt = since
        guard self.released.isEmpty || now - since >= timeout else { return nil }
        defer { (self.released, self.loss, self.askedAt) = ([], nil, nil) }
        if self.loss == nil, let lostNode, now - lostNode.at < timeout {
            return .memberLost(lostNode.reason, isNodeLost: true)
        }
        let (reason, isNodeLost) = self.loss ?? ("one of its workers stopped responding or lost a connection", false)
        return .memberLost(reason, isNodeLost: isNodeLost)
    }
}
