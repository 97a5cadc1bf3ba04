package import ClusterCore
import ClusterMessages
package import CoreTypes
import FoundationEssentials
import NIOCore
import Platform
import RaftCore

/// Notifications to this node's services, and messages between services on different nodes.
extension ClusterNode {
    /// Attaches a service and subscribes it to the group changes and messages for the given ``ServiceKind``.
    package func attach(_ service: any NodeService, as kind: ServiceKind) {
        self.attach(service, observing: kind, receiving: kind)
    }

    /// Attaches a service.
    ///
    /// Every service receives ticks and membership changes, and contributes metrics.
    package func attach(_ service: any NodeService, observing groups: ServiceKind?, receiving messages: ServiceKind?) {
        for case let kind? in [groups, messages] {
            precondition(self.kinds[kind.name] != nil, "the node was created without the service '\(kind.name)'")
        }
        self.services.append(service)
        if let messages { self.receivers[messages.name] = service }
        service.changed(self.members)
        guard let groups else { return }
        self.groupObservers[groups.name] = service
        for host in self.sortedHosts where host.service == groups.name { self.notifyService(of: host) }
    }

    var sortedHosts: [ReplicaHost] { self.hosts.values.sorted { $0.group < $1.group } }

    /// Writes a message to the node's log.
    package nonisolated func note(_ text: String) { self.log(text) }

    /// Runs an action on this node's event loop.
    ///
    /// Actions run in the order in which they were posted.
    package nonisolated func post(_ action: @escaping @Sendable (isolated ClusterNode) -> Void) {
        self.loop.execute { self.assumeIsolated { action($0) } }
    }

    /// Runs an action on this node's event loop after a delay, unless the node has been shut down by then.
    package nonisolated func post(
        afterMilliseconds delay: Int64,
        _ action: @escaping @Sendable (isolated ClusterNode) -> Void
    ) {
        self.loop.scheduleTask(in: .milliseconds(delay)) { self.assumeIsolated { action($0) } }
    }

    /// Runs an action on this node's event loop, immediately if the caller is already on it.
    package nonisolated func runOrPost(_ action: @escaping @Sendable (isolated ClusterNode) -> Void) {
        if self.loop.inEventLoop { self.assumeIsolated(action) } else { self.post(action) }
    }

    // MARK: Groups

    func notifyService(of host: ReplicaHost) {
        guard !host.isCutOff, let service = host.service.flatMap({ self.groupObservers[$0] }),
            let view = self.view(of: host.group)
        else { return }
        service.changed(view)
    }

    /// Returns the local replica's view of a group, or nil if there is no replica or it is still loading.
    package func view(of group: String) -> GroupView? {
        guard let host = self.hosts[group], let voters = host.replica?.membership.voters else { return nil }
        let nodes = self.directory.nodes
        let present = voters.filter { voter in nodes[voter.node].map { $0.id == voter && $0.status == .up } ?? false }
        return GroupView(
            name: group,
            state: host.machine,
            itself: self.id,
            isLeader: host.isLeader,
            voters: present,
            allVoters: Array(voters),
            incarnation: self.incarnation
        )
    }

    /// Asks another voter to lead a group, if this node leads it.
    package func transferLeadership(of group: String, to target: ReplicaID) {
        guard let host = self.hosts[group] else { return }
        self.perform(host.step(.transferLeadership(to: target)), of: host)
        self.flushLinks()
    }

    /// The time in milliseconds for which a group may be leaderless before a node suspends its work for that group.
    ///
    /// This is longer than an election takes. A voter that cannot reach a majority stops earlier, before the other
    /// nodes take over its work.
    private static let cutOffMilliseconds: Int64 = FailureTimeouts.scaled(3_000)

    /// Checks which groups have lost or regained their leader, and notifies their services.
    func noteSilence() {
        for host in self.hosts.values {
            let isIsolated = self.isInMinority && host.replica?.leader == nil
            let isCutOff = isIsolated || self.now - host.ledAt >= Self.cutOffMilliseconds
            guard isCutOff != host.isCutOff else { continue }
            host.isCutOff = isCutOff
            if isCutOff {
                host.service.flatMap { self.groupObservers[$0] }?.lostLeader(of: host.group)
            } else {
                self.notifyService(of: host)
            }
        }
    }

    // MARK: Members

    func notifyMembersChanged() {
        let members = self.directory.sortedNodes.filter { $0.status != .left }.map { node in
            ClusterMember(
                id: node.id,
                address: node.address,
                host: NodeAddress(node.address)?.host ?? node.address,
                roles: node.roles,
                labels: node.labels.given,
                isPresent: node.status == .up && !self.unreachable.contains(node.id)
            )
        }
        guard members != self.members else { return }
        self.members = members
        for service in self.services { service.changed(members) }
    }

    // MARK: Messages

    /// Sends a message to a service on a node, which may be this one.
    ///
    /// The message can be lost.
    package func notify(_ message: [UInt8], to node: ReplicaID, of service: ServiceKind) {
        guard node != self.id else { return self.deliver(message, from: self.id, to: service.name) }
        self.send(Self.payload(message, of: service.name), to: node)
        self.flushLinks()
    }

    /// Wraps a service message in a cluster message payload.
    ///
    /// Job messages use dedicated protobuf fields, because versions that predate services expect them there.
    private static func payload(
        _ message: [UInt8],
        of service: String
    ) -> Weir_Cluster_ClusterMessage.OneOf_Payload {
        if service == NamelessService.jobs, let known = try? Weir_Cluster_ClusterMessage(serializedBytes: message),
            let payload = known.payload
        {
            return payload
        }
        return .serviceMessage(.with { ($0.service, $0.body) = (service, .init(message)) })
    }

    func take(_ message: Weir_Cluster_ServiceMessage, from node: ReplicaID) {
        self.deliver(Array(message.body), from: node, to: message.service)
    }

    /// Delivers a job message that arrived in a dedicated protobuf field instead of as a generic service message.
    func takeJobMessage(_ payload: Weir_Cluster_ClusterMessage.OneOf_Payload, from node: ReplicaID) {
        var message = Weir_Cluster_ClusterMessage()
        message.payload = payload
        self.deliver(message.serializedBytes(), from: node, to: NamelessService.jobs)
    }

    private func deliver(_ message: [UInt8], from node: ReplicaID, to service: String) {
        // A node that is starting has no services yet, and a node of another version may lack the service.
        guard let receiver = self.receivers[service] else { return }
        receiver.received(message, from: node)
        self.expectsNextMessage = receiver.expectsNextMessage
    }
}
