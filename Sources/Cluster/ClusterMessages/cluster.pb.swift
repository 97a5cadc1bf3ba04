// Generated from cluster.proto by scripts/generate-message-codecs. Do not edit.
// swift-format-ignore-file

package struct Weir_Cluster_ClusterMessage: ProtobufMessage {
    package enum OneOf_Payload: Equatable, Sendable {
        case gossip(Weir_Cluster_GossipUpdate)
        case raft(Weir_Cluster_RaftMessage)
        case call(Weir_Cluster_GroupCall)
        case reply(Weir_Cluster_GroupReply)
        case hello(Weir_Cluster_Hello)
        case join(Weir_Cluster_JoinRequest)
        case joined(Weir_Cluster_JoinReply)
        case workerOrder(Weir_Cluster_WorkerOrder)
        case workerEvent(Weir_Cluster_WorkerEvent)
        case nodeCall(Weir_Cluster_NodeCall)
        case nodeReply(Weir_Cluster_NodeReply)
        case serviceMessage(Weir_Cluster_ServiceMessage)
    }

    package var payload: OneOf_Payload?
    package var gossip: Weir_Cluster_GossipUpdate {
        get { if case .gossip(let value)? = self.payload { value } else { Weir_Cluster_GossipUpdate() } }
        set { self.payload = .gossip(newValue) }
    }
    package var raft: Weir_Cluster_RaftMessage {
        get { if case .raft(let value)? = self.payload { value } else { Weir_Cluster_RaftMessage() } }
        set { self.payload = .raft(newValue) }
    }
    package var call: Weir_Cluster_GroupCall {
        get { if case .call(let value)? = self.payload { value } else { Weir_Cluster_GroupCall() } }
        set { self.payload = .call(newValue) }
    }
    package var reply: Weir_Cluster_GroupReply {
        get { if case .reply(let value)? = self.payload { value } else { Weir_Cluster_GroupReply() } }
        set { self.payload = .reply(newValue) }
    }
    package var hello: Weir_Cluster_Hello {
        get { if case .hello(let value)? = self.payload { value } else { Weir_Cluster_Hello() } }
        set { self.payload = .hello(newValue) }
    }
    package var join: Weir_Cluster_JoinRequest {
        get { if case .join(let value)? = self.payload { value } else { Weir_Cluster_JoinRequest() } }
        set { self.payload = .join(newValue) }
    }
    private var storedSender: Weir_Cluster_NodeID?
    package var hasSender: Bool { self.storedSender != nil }
    package var sender: Weir_Cluster_NodeID {
        get { self.storedSender ?? Weir_Cluster_NodeID() }
        set { self.storedSender = newValue }
    }
    package var timestamp: UInt64 = 0
    package var signature: [UInt8] = []
    package var sequence: UInt64 = 0
    package var joined: Weir_Cluster_JoinReply {
        get { if case .joined(let value)? = self.payload { value } else { Weir_Cluster_JoinReply() } }
        set { self.payload = .joined(newValue) }
    }
    package var workerOrder: Weir_Cluster_WorkerOrder {
        get { if case .workerOrder(let value)? = self.payload { value } else { Weir_Cluster_WorkerOrder() } }
        set { self.payload = .workerOrder(newValue) }
    }
    package var workerEvent: Weir_Cluster_WorkerEvent {
        get { if case .workerEvent(let value)? = self.payload { value } else { Weir_Cluster_WorkerEvent() } }
        set { self.payload = .workerEvent(newValue) }
    }
    package var nodeCall: Weir_Cluster_NodeCall {
        get { if case .nodeCall(let value)? = self.payload { value } else { Weir_Cluster_NodeCall() } }
        set { self.payload = .nodeCall(newValue) }
    }
    package var nodeReply: Weir_Cluster_NodeReply {
        get { if case .nodeReply(let value)? = self.payload { value } else { Weir_Cluster_NodeReply() } }
        set { self.payload = .nodeReply(newValue) }
    }
    package var serviceMessage: Weir_Cluster_ServiceMessage {
        get { if case .serviceMessage(let value)? = self.payload { value } else { Weir_Cluster_ServiceMessage() } }
        set { self.payload = .serviceMessage(newValue) }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 18: self.gossip = try reader.readMessage(into: self.gossip)
        case 26: self.raft = try reader.readMessage(into: self.raft)
        case 50: self.call = try reader.readMessage(into: self.call)
        case 58: self.reply = try reader.readMessage(into: self.reply)
        case 66: self.hello = try reader.readMessage(into: self.hello)
        case 74: self.join = try reader.readMessage(into: self.join)
        case 82: self.sender = try reader.readMessage(into: self.sender)
        case 88: self.timestamp = try reader.readVarint()
        case 98: self.signature = try reader.readBytes()
        case 112: self.sequence = try reader.readVarint()
        case 122: self.joined = try reader.readMessage(into: self.joined)
        case 130: self.workerOrder = try reader.readMessage(into: self.workerOrder)
        case 138: self.workerEvent = try reader.readMessage(into: self.workerEvent)
        case 146: self.nodeCall = try reader.readMessage(into: self.nodeCall)
        case 154: self.nodeReply = try reader.readMessage(into: self.nodeReply)
        case 162: self.serviceMessage = try reader.readMessage(into: self.serviceMessage)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if case .gossip(let value)? = self.payload { writer.write(message: value, tag: 18) }
        if case .raft(let value)? = self.payload { writer.write(message: value, tag: 26) }
        if case .call(let value)? = self.payload { writer.write(message: value, tag: 50) }
        if case .reply(let value)? = self.payload { writer.write(message: value, tag: 58) }
        if case .hello(let value)? = self.payload { writer.write(message: value, tag: 66) }
        if case .join(let value)? = self.payload { writer.write(message: value, tag: 74) }
        if let value = self.storedSender { writer.write(message: value, tag: 82) }
        if self.timestamp != 0 { writer.write(varint: self.timestamp, tag: 88) }
        if self.signature != [] { writer.write(bytes: self.signature, tag: 98) }
        if self.sequence != 0 { writer.write(varint: self.sequence, tag: 112) }
        if case .joined(let value)? = self.payload { writer.write(message: value, tag: 122) }
        if case .workerOrder(let value)? = self.payload { writer.write(message: value, tag: 130) }
        if case .workerEvent(let value)? = self.payload { writer.write(message: value, tag: 138) }
        if case .nodeCall(let value)? = self.payload { writer.write(message: value, tag: 146) }
        if case .nodeReply(let value)? = self.payload { writer.write(message: value, tag: 154) }
        if case .serviceMessage(let value)? = self.payload { writer.write(message: value, tag: 162) }
    }
}

package struct Weir_Cluster_NodeID: ProtobufMessage {
    package var node: UInt32 = 0
    package var incarnation: UInt32 = 0

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.node = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 16: self.incarnation = UInt32(truncatingIfNeeded: try reader.readVarint())
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.node != 0 { writer.write(varint: UInt64(self.node), tag: 8) }
        if self.incarnation != 0 { writer.write(varint: UInt64(self.incarnation), tag: 16) }
    }
}

package struct Weir_Cluster_Hello: ProtobufMessage {
    package var version: UInt32 = 0
    package var cluster: String = ""
    package var address: String = ""

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.version = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 18: self.cluster = try reader.readString()
        case 26: self.address = try reader.readString()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.version != 0 { writer.write(varint: UInt64(self.version), tag: 8) }
        if self.cluster != "" { writer.write(string: self.cluster, tag: 18) }
        if self.address != "" { writer.write(string: self.address, tag: 26) }
    }
}

package struct Weir_Cluster_JoinRequest: ProtobufMessage {
    package var version: UInt32 = 0
    package var birth: [UInt8] = []
    package var address: String = ""
    package var httpAddress: String = ""
    package var roles: UInt32 = 0
    package var secret: [UInt8] = []
    package var certificateRequest: [UInt8] = []
    package var clusterName: String = ""
    package var labels: String = ""
    package var isProbe: Bool = false
    package var signature: [UInt8] = []

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.version = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 18: self.birth = try reader.readBytes()
        case 26: self.address = try reader.readString()
        case 34: self.httpAddress = try reader.readString()
        case 40: self.roles = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 50: self.secret = try reader.readBytes()
        case 58: self.certificateRequest = try reader.readBytes()
        case 66: self.clusterName = try reader.readString()
        case 74: self.labels = try reader.readString()
        case 80: self.isProbe = try reader.readVarint() != 0
        case 90: self.signature = try reader.readBytes()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.version != 0 { writer.write(varint: UInt64(self.version), tag: 8) }
        if self.birth != [] { writer.write(bytes: self.birth, tag: 18) }
        if self.address != "" { writer.write(string: self.address, tag: 26) }
        if self.httpAddress != "" { writer.write(string: self.httpAddress, tag: 34) }
        if self.roles != 0 { writer.write(varint: UInt64(self.roles), tag: 40) }
        if self.secret != [] { writer.write(bytes: self.secret, tag: 50) }
        if self.certificateRequest != [] { writer.write(bytes: self.certificateRequest, tag: 58) }
        if self.clusterName != "" { writer.write(string: self.clusterName, tag: 66) }
        if self.labels != "" { writer.write(string: self.labels, tag: 74) }
        if self.isProbe != false { writer.write(varint: self.isProbe ? 1 : 0, tag: 80) }
        if self.signature != [] { writer.write(bytes: self.signature, tag: 90) }
    }
}

package struct Weir_Cluster_JoinReply: ProtobufMessage {
    package var refusal: String = ""
    package var cluster: String = ""
    private var storedID: Weir_Cluster_NodeID?
    package var hasID: Bool { self.storedID != nil }
    package var id: Weir_Cluster_NodeID {
        get { self.storedID ?? Weir_Cluster_NodeID() }
        set { self.storedID = newValue }
    }
    package var nodes: [Weir_Cluster_NodeAddress] = []
    package var authority: [UInt8] = []
    package var certificate: [UInt8] = []
    package var clusterName: String = ""
    private var storedProbe: Weir_Cluster_ProbeReply?
    package var hasProbe: Bool { self.storedProbe != nil }
    package var probe: Weir_Cluster_ProbeReply {
        get { self.storedProbe ?? Weir_Cluster_ProbeReply() }
        set { self.storedProbe = newValue }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.refusal = try reader.readString()
        case 18: self.cluster = try reader.readString()
        case 26: self.id = try reader.readMessage(into: self.id)
        case 34: self.nodes.append(try reader.readMessage(into: Weir_Cluster_NodeAddress()))
        case 42: self.authority = try reader.readBytes()
        case 50: self.certificate = try reader.readBytes()
        case 58: self.clusterName = try reader.readString()
        case 66: self.probe = try reader.readMessage(into: self.probe)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.refusal != "" { writer.write(string: self.refusal, tag: 10) }
        if self.cluster != "" { writer.write(string: self.cluster, tag: 18) }
        if let value = self.storedID { writer.write(message: value, tag: 26) }
        for value in self.nodes { writer.write(message: value, tag: 34) }
        if self.authority != [] { writer.write(bytes: self.authority, tag: 42) }
        if self.certificate != [] { writer.write(bytes: self.certificate, tag: 50) }
        if self.clusterName != "" { writer.write(string: self.clusterName, tag: 58) }
        if let value = self.storedProbe { writer.write(message: value, tag: 66) }
    }
}

package struct Weir_Cluster_ProbeReply: ProtobufMessage {
    package var address: String = ""
    package var peers: [Weir_Cluster_NodeAddress] = []
    package var isEmpty: Bool = false
    package var epoch: UInt64 = 0

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.address = try reader.readString()
        case 18: self.peers.append(try reader.readMessage(into: Weir_Cluster_NodeAddress()))
        case 24: self.isEmpty = try reader.readVarint() != 0
        case 32: self.epoch = try reader.readVarint()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.address != "" { writer.write(string: self.address, tag: 10) }
        for value in self.peers { writer.write(message: value, tag: 18) }
        if self.isEmpty != false { writer.write(varint: self.isEmpty ? 1 : 0, tag: 24) }
        if self.epoch != 0 { writer.write(varint: self.epoch, tag: 32) }
    }
}

package struct Weir_Cluster_NodeAddress: ProtobufMessage {
    private var storedID: Weir_Cluster_NodeID?
    package var hasID: Bool { self.storedID != nil }
    package var id: Weir_Cluster_NodeID {
        get { self.storedID ?? Weir_Cluster_NodeID() }
        set { self.storedID = newValue }
    }
    package var address: String = ""

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.id = try reader.readMessage(into: self.id)
        case 18: self.address = try reader.readString()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if let value = self.storedID { writer.write(message: value, tag: 10) }
        if self.address != "" { writer.write(string: self.address, tag: 18) }
    }
}

package struct Weir_Cluster_LogPosition: ProtobufMessage {
    package var term: UInt64 = 0
    package var index: UInt64 = 0

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.term = try reader.readVarint()
        case 16: self.index = try reader.readVarint()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.term != 0 { writer.write(varint: self.term, tag: 8) }
        if self.index != 0 { writer.write(varint: self.index, tag: 16) }
    }
}

package struct Weir_Cluster_Membership: ProtobufMessage {
    package var voters: [Weir_Cluster_NodeID] = []
    package var outgoingVoters: [Weir_Cluster_NodeID] = []
    package var learners: [Weir_Cluster_NodeID] = []

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.voters.append(try reader.readMessage(into: Weir_Cluster_NodeID()))
        case 18: self.outgoingVoters.append(try reader.readMessage(into: Weir_Cluster_NodeID()))
        case 26: self.learners.append(try reader.readMessage(into: Weir_Cluster_NodeID()))
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        for value in self.voters { writer.write(message: value, tag: 10) }
        for value in self.outgoingVoters { writer.write(message: value, tag: 18) }
        for value in self.learners { writer.write(message: value, tag: 26) }
    }
}

package struct Weir_Cluster_LogEntry: ProtobufMessage {
    package enum OneOf_Payload: Equatable, Sendable {
        case command([UInt8])
        case membership(Weir_Cluster_Membership)
    }

    package var payload: OneOf_Payload?
    private var storedPosition: Weir_Cluster_LogPosition?
    package var hasPosition: Bool { self.storedPosition != nil }
    package var position: Weir_Cluster_LogPosition {
        get { self.storedPosition ?? Weir_Cluster_LogPosition() }
        set { self.storedPosition = newValue }
    }
    package var command: [UInt8] {
        get { if case .command(let value)? = self.payload { value } else { [] } }
        set { self.payload = .command(newValue) }
    }
    package var membership: Weir_Cluster_Membership {
        get { if case .membership(let value)? = self.payload { value } else { Weir_Cluster_Membership() } }
        set { self.payload = .membership(newValue) }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.position = try reader.readMessage(into: self.position)
        case 18: self.command = try reader.readBytes()
        case 26: self.membership = try reader.readMessage(into: self.membership)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if let value = self.storedPosition { writer.write(message: value, tag: 10) }
        if case .command(let value)? = self.payload { writer.write(bytes: value, tag: 18) }
        if case .membership(let value)? = self.payload { writer.write(message: value, tag: 26) }
    }
}

package struct Weir_Cluster_RaftMessage: ProtobufMessage {
    package struct RequestVote: ProtobufMessage {
        private var storedLastEntry: Weir_Cluster_LogPosition?
        package var hasLastEntry: Bool { self.storedLastEntry != nil }
        package var lastEntry: Weir_Cluster_LogPosition {
            get { self.storedLastEntry ?? Weir_Cluster_LogPosition() }
            set { self.storedLastEntry = newValue }
        }
        package var isTransfer: Bool = false

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 10: self.lastEntry = try reader.readMessage(into: self.lastEntry)
            case 16: self.isTransfer = try reader.readVarint() != 0
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if let value = self.storedLastEntry { writer.write(message: value, tag: 10) }
            if self.isTransfer != false { writer.write(varint: self.isTransfer ? 1 : 0, tag: 16) }
        }
    }

    package struct Append: ProtobufMessage {
        package var session: UInt64 = 0
        private var storedPrevious: Weir_Cluster_LogPosition?
        package var hasPrevious: Bool { self.storedPrevious != nil }
        package var previous: Weir_Cluster_LogPosition {
            get { self.storedPrevious ?? Weir_Cluster_LogPosition() }
            set { self.storedPrevious = newValue }
        }
        package var entries: [Weir_Cluster_LogEntry] = []
        package var commitIndex: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 18: self.previous = try reader.readMessage(into: self.previous)
            case 26: self.entries.append(try reader.readMessage(into: Weir_Cluster_LogEntry()))
            case 32: self.commitIndex = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if let value = self.storedPrevious { writer.write(message: value, tag: 18) }
            for value in self.entries { writer.write(message: value, tag: 26) }
            if self.commitIndex != 0 { writer.write(varint: self.commitIndex, tag: 32) }
        }
    }

    package struct AppendAccepted: ProtobufMessage {
        package var session: UInt64 = 0
        package var through: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 16: self.through = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if self.through != 0 { writer.write(varint: self.through, tag: 16) }
        }
    }

    package struct AppendRejected: ProtobufMessage {
        package var session: UInt64 = 0
        package var previous: UInt64 = 0
        private var storedHint: Weir_Cluster_LogPosition?
        package var hasHint: Bool { self.storedHint != nil }
        package var hint: Weir_Cluster_LogPosition {
            get { self.storedHint ?? Weir_Cluster_LogPosition() }
            set { self.storedHint = newValue }
        }
        package var hasLostEntries: Bool = false

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 16: self.previous = try reader.readVarint()
            case 26: self.hint = try reader.readMessage(into: self.hint)
            case 32: self.hasLostEntries = try reader.readVarint() != 0
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if self.previous != 0 { writer.write(varint: self.previous, tag: 16) }
            if let value = self.storedHint { writer.write(message: value, tag: 26) }
            if self.hasLostEntries != false { writer.write(varint: self.hasLostEntries ? 1 : 0, tag: 32) }
        }
    }

    package struct Heartbeat: ProtobufMessage {
        package var session: UInt64 = 0
        package var commitIndex: UInt64 = 0
        package var round: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 16: self.commitIndex = try reader.readVarint()
            case 24: self.round = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if self.commitIndex != 0 { writer.write(varint: self.commitIndex, tag: 16) }
            if self.round != 0 { writer.write(varint: self.round, tag: 24) }
        }
    }

    package struct HeartbeatReply: ProtobufMessage {
        package var session: UInt64 = 0
        package var round: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 16: self.round = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if self.round != 0 { writer.write(varint: self.round, tag: 16) }
        }
    }

    package struct SnapshotChunk: ProtobufMessage {
        package var session: UInt64 = 0
        private var storedPosition: Weir_Cluster_LogPosition?
        package var hasPosition: Bool { self.storedPosition != nil }
        package var position: Weir_Cluster_LogPosition {
            get { self.storedPosition ?? Weir_Cluster_LogPosition() }
            set { self.storedPosition = newValue }
        }
        private var storedMembership: Weir_Cluster_Membership?
        package var hasMembership: Bool { self.storedMembership != nil }
        package var membership: Weir_Cluster_Membership {
            get { self.storedMembership ?? Weir_Cluster_Membership() }
            set { self.storedMembership = newValue }
        }
        package var byteCount: UInt64 = 0
        package var offset: UInt64 = 0
        package var bytes: [UInt8] = []

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 18: self.position = try reader.readMessage(into: self.position)
            case 26: self.membership = try reader.readMessage(into: self.membership)
            case 32: self.byteCount = try reader.readVarint()
            case 40: self.offset = try reader.readVarint()
            case 50: self.bytes = try reader.readBytes()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if let value = self.storedPosition { writer.write(message: value, tag: 18) }
            if let value = self.storedMembership { writer.write(message: value, tag: 26) }
            if self.byteCount != 0 { writer.write(varint: self.byteCount, tag: 32) }
            if self.offset != 0 { writer.write(varint: self.offset, tag: 40) }
            if self.bytes != [] { writer.write(bytes: self.bytes, tag: 50) }
        }
    }

    package struct SnapshotProgress: ProtobufMessage {
        package var session: UInt64 = 0
        private var storedPosition: Weir_Cluster_LogPosition?
        package var hasPosition: Bool { self.storedPosition != nil }
        package var position: Weir_Cluster_LogPosition {
            get { self.storedPosition ?? Weir_Cluster_LogPosition() }
            set { self.storedPosition = newValue }
        }
        package var receivedBytes: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 8: self.session = try reader.readVarint()
            case 18: self.position = try reader.readMessage(into: self.position)
            case 24: self.receivedBytes = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if self.session != 0 { writer.write(varint: self.session, tag: 8) }
            if let value = self.storedPosition { writer.write(message: value, tag: 18) }
            if self.receivedBytes != 0 { writer.write(varint: self.receivedBytes, tag: 24) }
        }
    }

    package enum OneOf_Body: Equatable, Sendable {
        case requestPreVote(Weir_Cluster_LogPosition)
        case preVote(Bool)
        case requestVote(RequestVote)
        case vote(Bool)
        case append(Append)
        case appendAccepted(AppendAccepted)
        case appendRejected(AppendRejected)
        case heartbeat(Heartbeat)
        case heartbeatReply(HeartbeatReply)
        case snapshotChunk(SnapshotChunk)
        case snapshotProgress(SnapshotProgress)
        case newerTerm(Bool)
        case timeoutNow(Bool)
    }

    package var body: OneOf_Body?
    package var group: String = ""
    private var storedSender: Weir_Cluster_NodeID?
    package var hasSender: Bool { self.storedSender != nil }
    package var sender: Weir_Cluster_NodeID {
        get { self.storedSender ?? Weir_Cluster_NodeID() }
        set { self.storedSender = newValue }
    }
    private var storedReceiver: Weir_Cluster_NodeID?
    package var hasReceiver: Bool { self.storedReceiver != nil }
    package var receiver: Weir_Cluster_NodeID {
        get { self.storedReceiver ?? Weir_Cluster_NodeID() }
        set { self.storedReceiver = newValue }
    }
    package var term: UInt64 = 0
    package var requestPreVote: Weir_Cluster_LogPosition {
        get { if case .requestPreVote(let value)? = self.body { value } else { Weir_Cluster_LogPosition() } }
        set { self.body = .requestPreVote(newValue) }
    }
    package var preVote: Bool {
        get { if case .preVote(let value)? = self.body { value } else { false } }
        set { self.body = .preVote(newValue) }
    }
    package var requestVote: RequestVote {
        get { if case .requestVote(let value)? = self.body { value } else { RequestVote() } }
        set { self.body = .requestVote(newValue) }
    }
    package var vote: Bool {
        get { if case .vote(let value)? = self.body { value } else { false } }
        set { self.body = .vote(newValue) }
    }
    package var append: Append {
        get { if case .append(let value)? = self.body { value } else { Append() } }
        set { self.body = .append(newValue) }
    }
    package var appendAccepted: AppendAccepted {
        get { if case .appendAccepted(let value)? = self.body { value } else { AppendAccepted() } }
        set { self.body = .appendAccepted(newValue) }
    }
    package var appendRejected: AppendRejected {
        get { if case .appendRejected(let value)? = self.body { value } else { AppendRejected() } }
        set { self.body = .appendRejected(newValue) }
    }
    package var heartbeat: Heartbeat {
        get { if case .heartbeat(let value)? = self.body { value } else { Heartbeat() } }
        set { self.body = .heartbeat(newValue) }
    }
    package var heartbeatReply: HeartbeatReply {
        get { if case .heartbeatReply(let value)? = self.body { value } else { HeartbeatReply() } }
        set { self.body = .heartbeatReply(newValue) }
    }
    package var snapshotChunk: SnapshotChunk {
        get { if case .snapshotChunk(let value)? = self.body { value } else { SnapshotChunk() } }
        set { self.body = .snapshotChunk(newValue) }
    }
    package var snapshotProgress: SnapshotProgress {
        get { if case .snapshotProgress(let value)? = self.body { value } else { SnapshotProgress() } }
        set { self.body = .snapshotProgress(newValue) }
    }
    package var newerTerm: Bool {
        get { if case .newerTerm(let value)? = self.body { value } else { false } }
        set { self.body = .newerTerm(newValue) }
    }
    package var timeoutNow: Bool {
        get { if case .timeoutNow(let value)? = self.body { value } else { false } }
        set { self.body = .timeoutNow(newValue) }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.group = try reader.readString()
        case 18: self.sender = try reader.readMessage(into: self.sender)
        case 26: self.receiver = try reader.readMessage(into: self.receiver)
        case 32: self.term = try reader.readVarint()
        case 42: self.requestPreVote = try reader.readMessage(into: self.requestPreVote)
        case 48: self.preVote = try reader.readVarint() != 0
        case 58: self.requestVote = try reader.readMessage(into: self.requestVote)
        case 64: self.vote = try reader.readVarint() != 0
        case 74: self.append = try reader.readMessage(into: self.append)
        case 82: self.appendAccepted = try reader.readMessage(into: self.appendAccepted)
        case 90: self.appendRejected = try reader.readMessage(into: self.appendRejected)
        case 98: self.heartbeat = try reader.readMessage(into: self.heartbeat)
        case 106: self.heartbeatReply = try reader.readMessage(into: self.heartbeatReply)
        case 114: self.snapshotChunk = try reader.readMessage(into: self.snapshotChunk)
        case 122: self.snapshotProgress = try reader.readMessage(into: self.snapshotProgress)
        case 128: self.newerTerm = try reader.readVarint() != 0
        case 136: self.timeoutNow = try reader.readVarint() != 0
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.group != "" { writer.write(string: self.group, tag: 10) }
        if let value = self.storedSender { writer.write(message: value, tag: 18) }
        if let value = self.storedReceiver { writer.write(message: value, tag: 26) }
        if self.term != 0 { writer.write(varint: self.term, tag: 32) }
        if case .requestPreVote(let value)? = self.body { writer.write(message: value, tag: 42) }
        if case .preVote(let value)? = self.body { writer.write(varint: value ? 1 : 0, tag: 48) }
        if case .requestVote(let value)? = self.body { writer.write(message: value, tag: 58) }
        if case .vote(let value)? = self.body { writer.write(varint: value ? 1 : 0, tag: 64) }
        if case .append(let value)? = self.body { writer.write(message: value, tag: 74) }
        if case .appendAccepted(let value)? = self.body { writer.write(message: value, tag: 82) }
        if case .appendRejected(let value)? = self.body { writer.write(message: value, tag: 90) }
        if case .heartbeat(let value)? = self.body { writer.write(message: value, tag: 98) }
        if case .heartbeatReply(let value)? = self.body { writer.write(message: value, tag: 106) }
        if case .snapshotChunk(let value)? = self.body { writer.write(message: value, tag: 114) }
        if case .snapshotProgress(let value)? = self.body { writer.write(message: value, tag: 122) }
        if case .newerTerm(let value)? = self.body { writer.write(varint: value ? 1 : 0, tag: 128) }
        if case .timeoutNow(let value)? = self.body { writer.write(varint: value ? 1 : 0, tag: 136) }
    }
}

package struct Weir_Cluster_GossipUpdate: ProtobufMessage {
    package struct PingRequest: ProtobufMessage {
        private var storedTarget: Weir_Cluster_NodeID?
        package var hasTarget: Bool { self.storedTarget != nil }
        package var target: Weir_Cluster_NodeID {
            get { self.storedTarget ?? Weir_Cluster_NodeID() }
            set { self.storedTarget = newValue }
        }
        package var sequence: UInt64 = 0

        package init() {}

        package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
            switch tag {
            case 10: self.target = try reader.readMessage(into: self.target)
            case 16: self.sequence = try reader.readVarint()
            default: return false
            }
            return true
        }

        package func write(to writer: inout ProtobufWriter) {
            if let value = self.storedTarget { writer.write(message: value, tag: 10) }
            if self.sequence != 0 { writer.write(varint: self.sequence, tag: 16) }
        }
    }

    package enum OneOf_Body: Equatable, Sendable {
        case ping(UInt64)
        case acknowledgement(UInt64)
        case pingRequest(PingRequest)
        case negativeAcknowledgement(UInt64)
        case sync(Bool)
    }

    package var body: OneOf_Body?
    private var storedReceiver: Weir_Cluster_NodeID?
    package var hasReceiver: Bool { self.storedReceiver != nil }
    package var receiver: Weir_Cluster_NodeID {
        get { self.storedReceiver ?? Weir_Cluster_NodeID() }
        set { self.storedReceiver = newValue }
    }
    package var ping: UInt64 {
        get { if case .ping(let value)? = self.body { value } else { 0 } }
        set { self.body = .ping(newValue) }
    }
    package var acknowledgement: UInt64 {
        get { if case .acknowledgement(let value)? = self.body { value } else { 0 } }
        set { self.body = .acknowledgement(newValue) }
    }
    package var pingRequest: PingRequest {
        get { if case .pingRequest(let value)? = self.body { value } else { PingRequest() } }
        set { self.body = .pingRequest(newValue) }
    }
    package var negativeAcknowledgement: UInt64 {
        get { if case .negativeAcknowledgement(let value)? = self.body { value } else { 0 } }
        set { self.body = .negativeAcknowledgement(newValue) }
    }
    package var sync: Bool {
        get { if case .sync(let value)? = self.body { value } else { false } }
        set { self.body = .sync(newValue) }
    }
    package var updates: [Weir_Cluster_MemberRecord] = []
    private var storedRelayed: Weir_Cluster_RelayedProbe?
    package var hasRelayed: Bool { self.storedRelayed != nil }
    package var relayed: Weir_Cluster_RelayedProbe {
        get { self.storedRelayed ?? Weir_Cluster_RelayedProbe() }
        set { self.storedRelayed = newValue }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.receiver = try reader.readMessage(into: self.receiver)
        case 16: self.ping = try reader.readVarint()
        case 24: self.acknowledgement = try reader.readVarint()
        case 34: self.pingRequest = try reader.readMessage(into: self.pingRequest)
        case 40: self.negativeAcknowledgement = try reader.readVarint()
        case 48: self.sync = try reader.readVarint() != 0
        case 58: self.updates.append(try reader.readMessage(into: Weir_Cluster_MemberRecord()))
        case 66: self.relayed = try reader.readMessage(into: self.relayed)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if let value = self.storedReceiver { writer.write(message: value, tag: 10) }
        if case .ping(let value)? = self.body { writer.write(varint: value, tag: 16) }
        if case .acknowledgement(let value)? = self.body { writer.write(varint: value, tag: 24) }
        if case .pingRequest(let value)? = self.body { writer.write(message: value, tag: 34) }
        if case .negativeAcknowledgement(let value)? = self.body { writer.write(varint: value, tag: 40) }
        if case .sync(let value)? = self.body { writer.write(varint: value ? 1 : 0, tag: 48) }
        for value in self.updates { writer.write(message: value, tag: 58) }
        if let value = self.storedRelayed { writer.write(message: value, tag: 66) }
    }
}

package struct Weir_Cluster_OriginSignature: ProtobufMessage {
    package var certificate: [UInt8] = []
    package var signature: [UInt8] = []

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.certificate = try reader.readBytes()
        case 18: self.signature = try reader.readBytes()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.certificate != [] { writer.write(bytes: self.certificate, tag: 10) }
        if self.signature != [] { writer.write(bytes: self.signature, tag: 18) }
    }
}

package struct Weir_Cluster_RelayedProbe: ProtobufMessage {
    private var storedRequester: Weir_Cluster_NodeID?
    package var hasRequester: Bool { self.storedRequester != nil }
    package var requester: Weir_Cluster_NodeID {
        get { self.storedRequester ?? Weir_Cluster_NodeID() }
        set { self.storedRequester = newValue }
    }
    private var storedTarget: Weir_Cluster_NodeID?
    package var hasTarget: Bool { self.storedTarget != nil }
    package var target: Weir_Cluster_NodeID {
        get { self.storedTarget ?? Weir_Cluster_NodeID() }
        set { self.storedTarget = newValue }
    }
    package var sequence: UInt64 = 0
    private var storedOrigin: Weir_Cluster_OriginSignature?
    package var hasOrigin: Bool { self.storedOrigin != nil }
    package var origin: Weir_Cluster_OriginSignature {
        get { self.storedOrigin ?? Weir_Cluster_OriginSignature() }
        set { self.storedOrigin = newValue }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.requester = try reader.readMessage(into: self.requester)
        case 18: self.target = try reader.readMessage(into: self.target)
        case 24: self.sequence = try reader.readVarint()
        case 34: self.origin = try reader.readMessage(into: self.origin)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if let value = self.storedRequester { writer.write(message: value, tag: 10) }
        if let value = self.storedTarget { writer.write(message: value, tag: 18) }
        if self.sequence != 0 { writer.write(varint: self.sequence, tag: 24) }
        if let value = self.storedOrigin { writer.write(message: value, tag: 34) }
    }
}

package struct Weir_Cluster_MemberRecord: ProtobufMessage {
    package struct Status: Equatable, Sendable {
        let rawValue: UInt64
        package static let alive = Self(rawValue: 0)
        package static let suspect = Self(rawValue: 1)
        package static let unreachable = Self(rawValue: 2)
        package static let left = Self(rawValue: 3)
    }

    private var storedID: Weir_Cluster_NodeID?
    package var hasID: Bool { self.storedID != nil }
    package var id: Weir_Cluster_NodeID {
        get { self.storedID ?? Weir_Cluster_NodeID() }
        set { self.storedID = newValue }
    }
    package var status: Status = Status(rawValue: 0)
    package var refutation: UInt64 = 0
    private var storedAccuser: Weir_Cluster_NodeID?
    package var hasAccuser: Bool { self.storedAccuser != nil }
    package var accuser: Weir_Cluster_NodeID {
        get { self.storedAccuser ?? Weir_Cluster_NodeID() }
        set { self.storedAccuser = newValue }
    }
    private var storedOrigin: Weir_Cluster_OriginSignature?
    package var hasOrigin: Bool { self.storedOrigin != nil }
    package var origin: Weir_Cluster_OriginSignature {
        get { self.storedOrigin ?? Weir_Cluster_OriginSignature() }
        set { self.storedOrigin = newValue }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.id = try reader.readMessage(into: self.id)
        case 16: self.status = Status(rawValue: try reader.readVarint())
        case 24: self.refutation = try reader.readVarint()
        case 34: self.accuser = try reader.readMessage(into: self.accuser)
        case 42: self.origin = try reader.readMessage(into: self.origin)
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if let value = self.storedID { writer.write(message: value, tag: 10) }
        if self.status != Status(rawValue: 0) { writer.write(varint: self.status.rawValue, tag: 16) }
        if self.refutation != 0 { writer.write(varint: self.refutation, tag: 24) }
        if let value = self.storedAccuser { writer.write(message: value, tag: 34) }
        if let value = self.storedOrigin { writer.write(message: value, tag: 42) }
    }
}

package struct Weir_Cluster_GroupCall: ProtobufMessage {
    package enum OneOf_Request: Equatable, Sendable {
        case command([UInt8])
        case query([UInt8])
    }

    package var request: OneOf_Request?
    package var id: UInt64 = 0
    package var group: String = ""
    package var command: [UInt8] {
        get { if case .command(let value)? = self.request { value } else { [] } }
        set { self.request = .command(newValue) }
    }
    package var query: [UInt8] {
        get { if case .query(let value)? = self.request { value } else { [] } }
        set { self.request = .query(newValue) }
    }
    package var needsRelay: Bool = false

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.id = try reader.readVarint()
        case 18: self.group = try reader.readString()
        case 26: self.command = try reader.readBytes()
        case 34: self.query = try reader.readBytes()
        case 40: self.needsRelay = try reader.readVarint() != 0
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.id != 0 { writer.write(varint: self.id, tag: 8) }
        if self.group != "" { writer.write(string: self.group, tag: 18) }
        if case .command(let value)? = self.request { writer.write(bytes: value, tag: 26) }
        if case .query(let value)? = self.request { writer.write(bytes: value, tag: 34) }
        if self.needsRelay != false { writer.write(varint: self.needsRelay ? 1 : 0, tag: 40) }
    }
}

package struct Weir_Cluster_GroupReply: ProtobufMessage {
    package enum OneOf_Outcome: Equatable, Sendable {
        case result([UInt8])
        case notLeader(Weir_Cluster_NodeID)
        case overloaded(Bool)
        case unknown(Bool)
    }

    package var outcome: OneOf_Outcome?
    package var id: UInt64 = 0
    package var result: [UInt8] {
        get { if case .result(let value)? = self.outcome { value } else { [] } }
        set { self.outcome = .result(newValue) }
    }
    package var notLeader: Weir_Cluster_NodeID {
        get { if case .notLeader(let value)? = self.outcome { value } else { Weir_Cluster_NodeID() } }
        set { self.outcome = .notLeader(newValue) }
    }
    package var overloaded: Bool {
        get { if case .overloaded(let value)? = self.outcome { value } else { false } }
        set { self.outcome = .overloaded(newValue) }
    }
    package var unknown: Bool {
        get { if case .unknown(let value)? = self.outcome { value } else { false } }
        set { self.outcome = .unknown(newValue) }
    }

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.id = try reader.readVarint()
        case 18: self.result = try reader.readBytes()
        case 26: self.notLeader = try reader.readMessage(into: self.notLeader)
        case 32: self.overloaded = try reader.readVarint() != 0
        case 40: self.unknown = try reader.readVarint() != 0
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.id != 0 { writer.write(varint: self.id, tag: 8) }
        if case .result(let value)? = self.outcome { writer.write(bytes: value, tag: 18) }
        if case .notLeader(let value)? = self.outcome { writer.write(message: value, tag: 26) }
        if case .overloaded(let value)? = self.outcome { writer.write(varint: value ? 1 : 0, tag: 32) }
        if case .unknown(let value)? = self.outcome { writer.write(varint: value ? 1 : 0, tag: 40) }
    }
}

package struct Weir_Cluster_WorkerOrder: ProtobufMessage {
    package var number: UInt64 = 0
    package var isEnd: Bool = false
    package var place: UInt32 = 0
    package var incarnation: UInt32 = 0
    package var host: String = ""
    package var port: UInt32 = 0
    package var token: String = ""
    package var job: UInt64 = 0
    package var isProgram: Bool = false
    package var mayShare: Bool = false

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.number = try reader.readVarint()
        case 16: self.isEnd = try reader.readVarint() != 0
        case 24: self.place = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 32: self.incarnation = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 42: self.host = try reader.readString()
        case 48: self.port = UInt32(truncatingIfNeeded: try reader.readVarint())
        case 58: self.token = try reader.readString()
        case 64: self.job = try reader.readVarint()
        case 72: self.isProgram = try reader.readVarint() != 0
        case 80: self.mayShare = try reader.readVarint() != 0
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.number != 0 { writer.write(varint: self.number, tag: 8) }
        if self.isEnd != false { writer.write(varint: self.isEnd ? 1 : 0, tag: 16) }
        if self.place != 0 { writer.write(varint: UInt64(self.place), tag: 24) }
        if self.incarnation != 0 { writer.write(varint: UInt64(self.incarnation), tag: 32) }
        if self.host != "" { writer.write(string: self.host, tag: 42) }
        if self.port != 0 { writer.write(varint: UInt64(self.port), tag: 48) }
        if self.token != "" { writer.write(string: self.token, tag: 58) }
        if self.job != 0 { writer.write(varint: self.job, tag: 64) }
        if self.isProgram != false { writer.write(varint: self.isProgram ? 1 : 0, tag: 72) }
        if self.mayShare != false { writer.write(varint: self.mayShare ? 1 : 0, tag: 80) }
    }
}

package struct Weir_Cluster_WorkerEvent: ProtobufMessage {
    package var number: UInt64 = 0
    package var isRunning: Bool = false
    package var end: String = ""

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.number = try reader.readVarint()
        case 16: self.isRunning = try reader.readVarint() != 0
        case 26: self.end = try reader.readString()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.number != 0 { writer.write(varint: self.number, tag: 8) }
        if self.isRunning != false { writer.write(varint: self.isRunning ? 1 : 0, tag: 16) }
        if self.end != "" { writer.write(string: self.end, tag: 26) }
    }
}

package struct Weir_Cluster_ServiceMessage: ProtobufMessage {
    package var service: String = ""
    package var body: [UInt8] = []

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.service = try reader.readString()
        case 18: self.body = try reader.readBytes()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.service != "" { writer.write(string: self.service, tag: 10) }
        if self.body != [] { writer.write(bytes: self.body, tag: 18) }
    }
}

package struct Weir_Cluster_NodeCall: ProtobufMessage {
    package var id: UInt64 = 0
    package var request: [UInt8] = []
    package var service: String = ""

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.id = try reader.readVarint()
        case 18: self.request = try reader.readBytes()
        case 26: self.service = try reader.readString()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.id != 0 { writer.write(varint: self.id, tag: 8) }
        if self.request != [] { writer.write(bytes: self.request, tag: 18) }
        if self.service != "" { writer.write(string: self.service, tag: 26) }
    }
}

package struct Weir_Cluster_NodeReply: ProtobufMessage {
    package var id: UInt64 = 0
    package var result: [UInt8] = []

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 8: self.id = try reader.readVarint()
        case 18: self.result = try reader.readBytes()
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.id != 0 { writer.write(varint: self.id, tag: 8) }
        if self.result != [] { writer.write(bytes: self.result, tag: 18) }
    }
}

package struct Weir_Cluster_NodeIdentity: ProtobufMessage {
    package var cluster: String = ""
    private var storedID: Weir_Cluster_NodeID?
    package var hasID: Bool { self.storedID != nil }
    package var id: Weir_Cluster_NodeID {
        get { self.storedID ?? Weir_Cluster_NodeID() }
        set { self.storedID = newValue }
    }
    package var nodes: [Weir_Cluster_NodeAddress] = []
    package var birth: [UInt8] = []
    package var clusterName: String = ""
    package var hasLeft: Bool = false

    package init() {}

    package mutating func read(tag: UInt64, from reader: inout ProtobufReader) throws(ProtobufError) -> Bool {
        switch tag {
        case 10: self.cluster = try reader.readString()
        case 18: self.id = try reader.readMessage(into: self.id)
        case 26: self.nodes.append(try reader.readMessage(into: Weir_Cluster_NodeAddress()))
        case 34: self.birth = try reader.readBytes()
        case 42: self.clusterName = try reader.readString()
        case 48: self.hasLeft = try reader.readVarint() != 0
        default: return false
        }
        return true
    }

    package func write(to writer: inout ProtobufWriter) {
        if self.cluster != "" { writer.write(string: self.cluster, tag: 10) }
        if let value = self.storedID { writer.write(message: value, tag: 18) }
        for value in self.nodes { writer.write(message: value, tag: 26) }
        if self.birth != [] { writer.write(bytes: self.birth, tag: 34) }
        if self.clusterName != "" { writer.write(string: self.clusterName, tag: 42) }
        if self.hasLeft != false { writer.write(varint: self.hasLeft ? 1 : 0, tag: 48) }
    }
}
