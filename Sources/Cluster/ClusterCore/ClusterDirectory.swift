package import CoreTypes
import WireFormat

/// The replicated record of a cluster's nodes and Raft groups, as committed by the voters.
package struct ClusterDirectory: StateMachine {
    package struct Node: Hashable, Sendable {
        package enum Status: UInt8, Hashable, Sendable {
            case up
            /// The voters have declared the node dead, so anything that it does afterwards has no effect.
            case down
            /// The node left gracefully, and this incarnation will not return.
            case left
            /// The node was asked to leave.
            ///
            /// It is assigned no new work, and stops voting as soon as other nodes can take over its voting role.
            case leaving
        }

        package var id: ReplicaID

        /// The address to which other nodes connect, as HOST:PORT.
        ///
        /// Clients connect to `httpAddress`.
        package var address: String
        package var httpAddress: String
        package var roles: NodeRoles
        package var status: Status

        /// The log index of the node's last status change, which is the fencing epoch for work assigned to the node.
        package var since: LogIndex

        /// The labels that the node reported, including the versions that it can read.
        package var labels = NodeLabels()

        package init(
            id: ReplicaID,
            address: String,
            httpAddress: String,
            roles: NodeRoles,
            status: Status,
            since: LogIndex
        ) {
            self.id = id
            self.address = address
            self.httpAddress = httpAddress
            self.roles = roles
            self.status = status
            self.since = since
        }
    }

    package struct Group: Hashable, Sendable {
        /// The initial replicas of the group.
        ///
        /// The group's own log records later membership changes.
        package var founders: [ReplicaID]
        package var createdAt: LogIndex

        /// The group's Raft timeouts, or nil for the defaults.
        package var times: GroupTimes?

        /// The name of the ``ServiceKind`` that owns the group.
        package var service: String
    }

    package static let textBytesLimit = 256
    package static let nodesLimit = 4_096
    package static let groupsLimit = 64
    package static let foundersLimit = 31

    /// The nodes by node number.
    package private(set) var nodes: [UInt32: Node] = [:]
    package private(set) var groups: [String: Group] = [:]

    /// The node number assigned to each join request, so that a retry gets the same number.
    private var joinRequests: [IdempotencyKey: UInt32] = [:]
    private var lastNumber: UInt32 = 0

    package init() {}

    /// Returns whether the given node has left the cluster, even if its record has since been dropped.
    package func hasLeft(_ number: UInt32) -> Bool {
        self.nodes[number].map { $0.status == .left } ?? (number <= self.lastNumber)
    }

    package var sortedNodes: [Node] { self.nodes.values.sorted { $0.id < $1.id } }
    package var sortedGroups: [(name: String, group: Group)] {
        self.groups.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// The members that have the same address as a newer member that is up.
    package var supersededNodes: [Node] {
        let nodes = self.sortedNodes
        var newest: [String: ReplicaID] = [:]
        for node in nodes where node.status == .up { newest[node.address] = node.id }
        return nodes.filter { $0.status != .left && $0.id < newest[$0.address, default: $0.id] }
    }

    // MARK: Commands

    package mutating func apply(_ bytes: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        guard let command = DirectoryCommand(bytes) else {
            try UnreadableCommand.check(bytes, newest: DirectoryCommand.newestKind)
            return DirectoryOutcome.unreadable.encoded
        }
        return self.perform(command, at: index).encoded
    }

    private mutating func perform(_ command: DirectoryCommand, at index: LogIndex) -> DirectoryOutcome {
        switch command {
        case .admit(let birth, let address, let httpAddress, let roles, let labels):
            if let number = self.joinRequests[birth] { return .done(number: number) }
            if let refusal = self.refusal(ofJoiningNodeWith: labels) { return refusal }
            let outcome = self.admit(birth, address, httpAddress, roles, index)
            if let labels, case .done(let number) = outcome { self.nodes[number]?.labels = labels }
            return outcome
        case .move(let id, let address, let httpAddress):
            guard var node = self.nodes[id.node], node.id == id else { return .refused }
            node.address = address
            node.httpAddress = httpAddress
            self.nodes[id.node] = node
            return .done(number: id.node)
        case .label(let id, let labels):
            guard self.nodes[id.node]?.id == id else { return .refused }
            self.nodes[id.node]?.labels = labels
            return .done(number: id.node)
        case .judge(let id, let status):
            guard var node = self.nodes[id.node], node.id == id, node.status != .left else { return .refused }
            // A proposal made before the node was asked to leave must not cancel its departure.
            guard node.status != status, node.status != .leaving || status == .left else {
                return .done(number: id.node)
            }
            node.status = status
            node.since = index
            self.nodes[id.node] = node
            return .done(number: id.node)
        case .createGroup(let name, let service, let founders, let times):
            if let group = self.groups[name] { return group.service == service ? .done(number: 0) : .refused }
            if let node = self.nodes(without: service).first { return .outdated(number: node.id.node) }
            guard self.groups.count < Self.groupsLimit else { return .refused }
            self.groups[name] = Group(founders: founders, createdAt: index, times: times, service: service)
            return .done(number: 0)
        }
    }

    private mutating func admit(
        _ birth: IdempotencyKey,
        _ address: String,
        _ httpAddress: String,
        _ roles: NodeRoles,
        _ index: LogIndex
    ) -> DirectoryOutcome {
        if self.nodes.count >= Self.nodesLimit {
            guard let oldest = self.nodes.values.filter({ $0.status == .left }).map(\.id.node).min() else {
                return .refused
            }
            self.nodes[oldest] = nil
            self.joinRequests = self.joinRequests.filter { $0.value != oldest }
        }
        self.lastNumber += 1
        self.joinRequests[birth] = self.lastNumber
        self.nodes[self.lastNumber] = Node(
            id: ReplicaID(node: self.lastNumber),
            address: address,
            httpAddress: httpAddress,
            roles: roles,
            status: .up,
            since: index
        )
        return .done(number: self.lastNumber)
    }

    /// Returns one byte if the group named in `query` exists, or an empty reply otherwise.
    ///
    /// The reply to ``versionsQuery`` holds the versions that all members can read.
    package func reply(_ query: [UInt8]) -> [UInt8] {
        guard query != Self.versionsQuery else { return Array(self.commonVersions.text.utf8) }
        if let number = UInt32(String(decoding: query.dropFirst(), as: UTF8.self)), query == Self.statusQuery(number) {
            return Array(String(self.nodes[number]?.since.rawValue ?? 0).utf8)
        }
        return self.groups[String(decoding: query, as: UTF8.self)] == nil ? [] : [1]
    }

    /// Returns the query for the index of a node's last status change, to which older releases send an empty reply.
    package static func statusQuery(_ number: UInt32) -> [UInt8] { [0xFE] + String(number).utf8 }

    // MARK: Snapshots

    package func part(_ number: Int) -> [UInt8]? {
        guard number == 0 else { return nil }
        var writer = ByteWriter()
        writer.append(self.lastNumber)
        writer.append(UInt32(self.nodes.count))
        for node in self.sortedNodes { Self.append(node, to: &writer) }
        writer.append(UInt32(self.groups.count))
        for (name, group) in self.sortedGroups {
            writer.append(counted: name.utf8)
            writer.append(group.createdAt.rawValue)
            writer.append(group.founders, limit: Self.foundersLimit)
            writer.append(group.times)
        }
        writer.append(UInt32(self.joinRequests.count))
        for (birth, number) in self.joinRequests.sorted(by: { $0.value < $1.value }) {
            birth.append(to: &writer)
            writer.append(number)
        }
        self.appendLabels(to: &writer)
        self.appendServices(to: &writer)
        return writer.bytes
    }

    /// Appends the nodes' labels to a snapshot.
    ///
    /// For compatibility with older versions, writes nothing if there are no labels or service names to store.
    private func appendLabels(to writer: inout ByteWriter) {
        let labelled = self.sortedNodes.filter { !$0.labels.isEmpty }
        guard !labelled.isEmpty || !self.groupsWithServices.isEmpty else { return }
        writer.append(UInt32(labelled.count))
        for node in labelled {
            writer.append(node.id.node)
            writer.append(counted: node.labels.description.utf8)
        }
    }

    /// The Raft groups whose owning service cannot be inferred from the group name.
    private var groupsWithServices: [(name: String, group: Group)] {
        self.sortedGroups.filter { $0.group.service != NamelessService.ofGroup($0.name) }
    }

    /// Appends the name of each group's service to a snapshot.
    ///
    /// For compatibility with older versions, writes nothing if every service can be derived from its group's name.
    private func appendServices(to writer: inout ByteWriter) {
        let groups = self.groupsWithServices
        guard !groups.isEmpty else { return }
        writer.append(UInt32(groups.count))
        for (name, group) in groups {
            writer.append(counted: name.utf8)
            writer.append(counted: group.service.utf8)
        }
    }

    private static func append(_ node: Node, to writer: inout ByteWriter) {
        writer.append(node.id)
        writer.append(counted: node.address.utf8)
        writer.append(counted: node.httpAddress.utf8)
        writer.append(node.roles.rawValue)
        writer.append(node.status.rawValue)
        writer.append(node.since.rawValue)
    }

    package mutating func restore(_ part: ArraySlice<UInt8>) -> Bool {
        var reader = ByteReader(part)
        var restored = ClusterDirectory()
        guard let lastNumber = reader.read(UInt32.self) else { return false }
        restored.lastNumber = lastNumber
        guard restored.restoreNodes(&reader), restored.restoreGroups(&reader), restored.restoreJoinRequests(&reader),
            reader.count == 0 || restored.restoreLabels(&reader),
            reader.count == 0 || restored.restoreServices(&reader), reader.count == 0
        else { return false }
        self = restored
        return true
    }

    private mutating func restoreNodes(_ reader: inout ByteReader) -> Bool {
        guard let count = reader.read(UInt32.self), count <= Self.nodesLimit else { return false }
        for _ in 0..<count {
            guard let id = reader.readReplica(), let address = reader.readText(limit: Self.textBytesLimit),
                let httpAddress = reader.readText(limit: Self.textBytesLimit), let roles = reader.read(UInt8.self),
                let status = reader.read(UInt8.self).flatMap({ Node.Status(rawValue: $0) }),
                let since = reader.read(UInt64.self)
            else { return false }
            self.nodes[id.node] = Node(
                id: id,
                address: address,
                httpAddress: httpAddress,
                roles: NodeRoles(rawValue: roles),
                status: status,
                since: LogIndex(rawValue: since)
            )
        }
        return true
    }

    private mutating func restoreGroups(_ reader: inout ByteReader) -> Bool {
        guard let count = reader.read(UInt32.self), count <= Self.groupsLimit else { return false }
        for _ in 0..<count {
            guard let name = reader.readText(limit: Self.textBytesLimit), let createdAt = reader.read(UInt64.self),
                let founders = reader.readReplicas(limit: Self.foundersLimit), let times = reader.readTimes()
            else { return false }
            let index = LogIndex(rawValue: createdAt)
            let service = NamelessService.ofGroup(name)
            self.groups[name] = Group(founders: founders, createdAt: index, times: times, service: service)
        }
        return true
    }

    private mutating func restoreServices(_ reader: inout ByteReader) -> Bool {
        guard let count = reader.read(UInt32.self), count <= Self.groupsLimit else { return false }
        for _ in 0..<count {
            guard let name = reader.readText(limit: Self.textBytesLimit), self.groups[name] != nil,
                let service = reader.readService()
            else { return false }
            self.groups[name]?.service = service
        }
        return true
    }

    private mutating func restoreLabels(_ reader: inout ByteReader) -> Bool {
        guard let count = reader.read(UInt32.self), count <= Self.nodesLimit else { return false }
        for _ in 0..<count {
            guard let number = reader.read(UInt32.self), let labels = reader.readLabels() else { return false }
            self.nodes[number]?.labels = labels
        }
        return true
    }

    private mutating func restoreJoinRequests(_ reader: inout ByteReader) -> Bool {
        guard let count = reader.read(UInt32.self), count <= Self.nodesLimit else { return false }
        for _ in 0..<count {
            guard let birth = IdempotencyKey(&reader), let number = reader.read(UInt32.self) else { return false }
            self.joinRequests[birth] = number
        }
        return true
    }
}
