internal import ClusterCore
internal import ClusterService
internal import CoreTypes
internal import WireFormat

/// The members of a cluster, as one of them sees them.
struct NodeRoster: Sendable {
    struct Member: Sendable {
        let id: ReplicaID
        let host: String

        /// Whether the cluster considers the node up, and whether it also responds to this node.
        let isUp: Bool
        let isPresent: Bool

        /// Whether the node runs workers and has the job's labels, so that its files are input.
        var isEligible: Bool
    }

    let own: ReplicaID
    var members: [Member]

    var present: [ReplicaID] { self.members.filter { $0.isEligible && $0.isPresent }.map(\.id) }
    var absent: [UInt32] { self.members.filter { $0.isEligible && !$0.isPresent }.map(\.id.node) }

    subscript(node: UInt32) -> Member? { self.members.first { $0.id.node == node } }

    init(own: ReplicaID, _ members: [ClusterMember], labels: NodeLabels, silent: [UInt32] = []) {
        let role = members.workerRole
        self.own = own
        self.members = members.map { member in
            let isEligible = member.roles.contains(role) && member.labels.contains(labels)
            return Member(
                id: member.id,
                host: member.host,
                isUp: member.isPresent,
                isPresent: member.isPresent && !silent.contains(member.id.node) || member.id == own,
                isEligible: isEligible
            )
        }
        // A node that has just started does not know the members yet.
        if members.isEmpty {
            self.members = [Member(id: own, host: "", isUp: true, isPresent: true, isEligible: false)]
        }
    }

    var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.own.node)
        writer.write(self.own.incarnation)
        writer.write(self.members) { member, writer in
            writer.write(member.id.node)
            writer.write(member.id.incarnation)
            writer.write(member.host)
            writer.write(member.isUp)
            writer.write(member.isPresent)
            writer.write(member.isEligible)
        }
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.own = ReplicaID(node: try reader.read(), incarnation: try reader.read())
        self.members = try reader.readArray { reader throws(MessageError) in
            Member(
                id: ReplicaID(node: try reader.read(), incarnation: try reader.read()),
                host: try reader.readText(),
                isUp: try reader.readFlag(),
                isPresent: try reader.readFlag(),
                isEligible: try reader.readFlag()
            )
        }
    }
}
