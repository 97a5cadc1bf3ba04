package import CoreTypes
package import WireFormat

/// A change to the ``ClusterDirectory``.
package enum DirectoryCommand: Hashable, Sendable {
    /// Assigns a node number to a joining node.
    ///
    /// `birth` identifies the join request, and is the same for every retry. `labels` must be nil if any member has not
    /// reported its versions, because such members cannot read a command with labels.
    case admit(birth: IdempotencyKey, address: String, httpAddress: String, roles: NodeRoles, labels: NodeLabels? = nil)
    /// Changes the addresses of a node.
    case move(ReplicaID, address: String, httpAddress: String)
    /// Sets the labels of a node, including the versions that it can read.
    ///
    /// Versions that predate labels cannot read this command, so a node without labels never proposes it.
    case label(ReplicaID, NodeLabels)
    case judge(ReplicaID, ClusterDirectory.Node.Status)
    /// Creates a group for the ``ServiceKind`` named `service`.
    ///
    /// `times` is nil for the default timeouts.
    case createGroup(name: String, service: String, founders: [ReplicaID], times: GroupTimes?)

    private enum Tag {
        static let admit: UInt8 = 1
        static let move: UInt8 = 2
        static let judge: UInt8 = 3
        static let createGroup: UInt8 = 4
        static let label: UInt8 = 5
        static let createGroupOfService: UInt8 = 6
        static let admitWithLabels: UInt8 = 7
    }

    /// The highest command tag that this version supports.
    static let newestKind = Tag.admitWithLabels

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .admit(let birth, let address, let httpAddress, let roles, let labels):
            writer.append(labels == nil ? Tag.admit : Tag.admitWithLabels)
            birth.append(to: &writer)
            writer.append(counted: address.utf8)
            writer.append(counted: httpAddress.utf8)
            writer.append(roles.rawValue)
            if let labels { writer.append(counted: labels.description.utf8) }
        case .move(let id, let address, let httpAddress):
            writer.append(Tag.move)
            writer.append(id)
            writer.append(counted: address.utf8)
            writer.append(counted: httpAddress.utf8)
        case .label(let id, let labels):
            writer.append(Tag.label)
            writer.append(id)
            writer.append(counted: labels.description.utf8)
        case .judge(let id, let status):
            writer.append(Tag.judge)
            writer.append(id)
            writer.append(status.rawValue)
        case .createGroup(let name, let service, let founders, let times):
            let isNameless = service == NamelessService.ofGroup(name)
            writer.append(isNameless ? Tag.createGroup : Tag.createGroupOfService)
            if !isNameless { writer.append(counted: service.utf8) }
            writer.append(counted: name.utf8)
            writer.append(founders, limit: ClusterDirectory.foundersLimit)
            writer.append(times)
        }
        return writer.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        let limit = ClusterDirectory.textBytesLimit
        let tag = reader.read(UInt8.self)
        switch tag {
        case Tag.admit, Tag.admitWithLabels:
            guard let birth = IdempotencyKey(&reader), let address = reader.readText(limit: limit),
                let httpAddress = reader.readText(limit: limit), let roles = reader.read(UInt8.self)
            else { return nil }
            let labels = tag == Tag.admitWithLabels ? reader.readLabels() : nil
            guard tag == Tag.admit || labels != nil else { return nil }
            self = .admit(
                birth: birth,
                address: address,
                httpAddress: httpAddress,
                roles: NodeRoles(rawValue: roles),
                labels: labels
            )
        case Tag.move:
            guard let id = reader.readReplica(), let address = reader.readText(limit: limit),
                let httpAddress = reader.readText(limit: limit)
            else { return nil }
            self = .move(id, address: address, httpAddress: httpAddress)
        case Tag.label:
            guard let id = reader.readReplica(), let labels = reader.readLabels() else { return nil }
            self = .label(id, labels)
        case Tag.judge:
            guard let id = reader.readReplica(),
                let status = reader.read(UInt8.self).flatMap({ ClusterDirectory.Node.Status(rawValue: $0) })
            else { return nil }
            self = .judge(id, status)
        case Tag.createGroup, Tag.createGroupOfService:
            let service = tag == Tag.createGroup ? "" : reader.readService()
            guard let service, let name = reader.readText(limit: limit),
                let founders = reader.readReplicas(limit: ClusterDirectory.foundersLimit),
                let times = reader.readTimes()
            else { return nil }
            self = .createGroup(
                name: name,
                service: service.isEmpty ? NamelessService.ofGroup(name) : service,
                founders: founders,
                times: times
            )
        default: return nil
        }
        guard reader.count == 0 else { return nil }
    }
}

/// The result of a ``DirectoryCommand``.
package enum DirectoryOutcome: Hashable, Sendable {
    /// The command succeeded.
    ///
    /// `number` is the affected node, or 0 if there is none.
    case done(number: UInt32)
    /// The node does not exist, or a limit has been reached.
    case refused
    /// The command was written by another version and cannot be read.
    case unreadable
    /// Node `number` runs a version that is too old for the requested change.
    ///
    /// The number 0 denotes the joining node.
    case outdated(number: UInt32)

    package var encoded: [UInt8] {
        let (tag, number): (UInt8, UInt32) =
            switch self {
            case .done(let number): (0, number)
            case .refused: (1, 0)
            case .unreadable: (2, 0)
            case .outdated(let number): (3, number)
            }
        var writer = ByteWriter()
        writer.append(tag)
        writer.append(number)
        return writer.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        guard let tag = reader.read(UInt8.self), let number = reader.read(UInt32.self) else { return nil }
        switch tag {
        case 0: self = .done(number: number)
        case 1: self = .refused
        case 2: self = .unreadable
        case 3: self = .outdated(number: number)
        default: return nil
        }
    }
}

extension ByteWriter {
    package mutating func append(_ replica: ReplicaID) {
        self.append(replica.node)
        self.append(replica.incarnation)
    }

    package mutating func append(_ replicas: [ReplicaID], limit: Int) {
        precondition(replicas.count <= limit, "a longer list could not be decoded")
        self.append(UInt32(replicas.count))
        for replica in replicas { self.append(replica) }
    }
}

extension ByteReader {
    package mutating func readLabels() -> NodeLabels? {
        self.readText(limit: NodeLabels.textBytesLimit).flatMap { NodeLabels(text: $0) }
    }

    mutating func readService() -> String? {
        self.readText(limit: ServiceKind.nameBytesLimit).flatMap { ServiceKind.isName($0) ? $0 : nil }
    }

    package mutating func readReplica() -> ReplicaID? {
        guard let node = self.read(UInt32.self), let incarnation = self.read(UInt32.self) else { return nil }
        return ReplicaID(node: node, incarnation: incarnation)
    }

    package mutating func readReplicas(limit: Int) -> [ReplicaID]? {
        guard let count = self.read(UInt32.self), count <= limit else { return nil }
        var replicas: [ReplicaID] = []
        for _ in 0..<count {
            guard let replica = self.readReplica() else { return nil }
            replicas.append(replica)
        }
        return replicas
    }
}
