package import CoreTypes
internal import JobExecution
internal import WireFormat

/// Whether a node can see and read the files of an input.
enum InputVisibility: Hashable, Sendable, MessageField {
    case seen
    /// The node has no matching files, for the given reason.
    case unseen(String)
    /// The node has matching files but cannot read them.
    ///
    /// Omitting them would give a wrong result.
    case unreadable(String)

    private enum Tag: UInt8 { case seen, unseen, unreadable }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .seen: writer.write(tag: Tag.seen)
        case .unseen(let reason): writer.write(tag: Tag.unseen, reason)
        case .unreadable(let reason): writer.write(tag: Tag.unreadable, reason)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .seen: self = .seen
        case .unseen: self = .unseen(try reader.readText())
        case .unreadable: self = .unreadable(try reader.readText())
        case nil: throw .invalid("the visibility of an input", offset: reader.position - 1)
        }
    }
}

/// The nodes that can and cannot see a set of files.
struct FileLocality: Hashable, Sendable {
    /// The nodes that can see the files, each with its file fingerprints.
    ///
    /// Identical files have equal fingerprints.
    private(set) var seeing: [ReplicaID: [UInt64]] = [:]

    /// The nodes that cannot see the files, with the reasons.
    private(set) var blind: [ReplicaID: String] = [:]

    /// Collects the replies of the nodes that responded to ``NodeRequest/check(_:_:)``.
    init(_ replies: [ReplicaID: NodeReply]) {
        for (node, reply) in replies {
            switch reply {
            case .contents(let contents): self.seeing[node] = contents
            case .unseen(let reason), .problem(let reason): self.blind[node] = reason
            default: self.blind[node] = "it sent an unexpected response"
            }
        }
    }

    /// Returns whether a node has responded.
    func knows(_ node: ReplicaID) -> Bool { self.seeing[node] != nil || self.blind[node] != nil }

    /// Returns the nodes whose files have the given fingerprints.
    func agreeing(with contents: [UInt64]) -> Set<ReplicaID> {
        Set(self.seeing.filter { $0.value == contents }.keys)
    }
}

/// The visibility of all of a program's inputs on each node.
package struct InputLocality: Sendable {
    private let inputs: [FilePatterns]
    private var nodes: [ReplicaID]

    /// For each input, its visibility on the nodes that have responded.
    private var locality: [[ReplicaID: InputVisibility]]

    /// The nodes that have not responded.
    let silent: [ReplicaID]

    /// Collects the replies to ``NodeRequest/find(_:)``.
    ///
    /// A node that sends any other reply runs an older version and is assumed to see the inputs.
    init(_ inputs: [FilePatterns], nodes: [ReplicaID], replies: [ReplicaID: NodeReply]) {
        self.inputs = inputs
        self.nodes = nodes
        self.silent = inputs.isEmpty ? [] : nodes.filter { replies[$0] == nil }
        self.locality = inputs.indices.map { index in
            replies.mapValues { reply in
                guard case .locality(let locality) = reply, locality.count == inputs.count else { return .seen }
                return locality[index]
            }
        }
    }

    /// Returns a copy that excludes the given nodes.
    func without(_ gone: [ReplicaID]) -> InputLocality {
        var rest = self
        rest.nodes.removeAll { gone.contains($0) }
        for index in rest.locality.indices {
            rest.locality[index] = rest.locality[index].filter { !gone.contains($0.key) }
        }
        return rest
    }

    /// The nodes that are preferred for a stream, because they can see every input that is visible on any node.
    ///
    /// Nodes that have not responded are used only if no other node qualifies. If none qualifies, all nodes are
    /// returned.
    var seeingAll: [ReplicaID] {
        let somewhere = self.locality.filter { $0.values.contains(.seen) }
        let seeing = self.nodes.filter { node in somewhere.allSatisfy { $0[node] == .seen } }
        if !seeing.isEmpty { return seeing }
        let possible = self.nodes.filter { node in somewhere.allSatisfy { ($0[node] ?? .seen) == .seen } }
        return possible.isEmpty ? self.nodes : possible
    }

    /// The nodes that can see at least one input of a batch job, or all nodes if none can.
    package var seeingAny: [ReplicaID] {
        let seeing = self.nodes.filter { node in
            self.inputs.isEmpty || self.locality.contains { ($0[node] ?? .seen) == .seen }
        }
        return seeing.isEmpty ? self.nodes : seeing
    }

    /// The reason why the program cannot read all of its input, if any.
    var problem: String? { self.unreadable ?? self.locality.lazy.compactMap { self.reasonForNothing($0) }.first }

    /// The report of a node that has matching files and cannot read them, if any.
    var unreadable: String? {
        for locality in self.locality {
            for (node, visibility) in locality.sorted(by: { $0.key < $1.key }) {
                if case .unreadable(let reason) = visibility { return "node \(node) reports: \(reason)" }
            }
        }
        return nil
    }

    /// Returns the reason why no node can see an input, or nil if some node can or might see it.
    private func reasonForNothing(_ locality: [ReplicaID: InputVisibility]) -> String? {
        guard !self.nodes.isEmpty, locality.count == self.nodes.count else { return nil }
        let reasons = locality.sorted { $0.key < $1.key }.compactMap { _, visibility in
            if case .unseen(let reason) = visibility { reason } else { nil }
        }
        return reasons.count == self.nodes.count ? reasons.first : nil
    }

    /// Merges the patterns that match files on a node into one input, or returns nil if none match.
    ///
    /// The inputs must differ only in their patterns.
    func input(of node: ReplicaID) -> FilePatterns? {
        let seen = zip(self.inputs, self.locality).filter { $1[node] == .seen }.map(\.0)
        guard var input = seen.first else { return nil }
        input.patterns = seen.flatMap(\.patterns)
        return input
    }

    /// The warnings for the user who submits the program, one sentence each.
    package var remarks: [String] {
        zip(self.inputs, self.locality).flatMap { input, locality -> [String] in
            if let reason = self.reasonForNothing(locality) {
                let isRelative = input.patterns.contains { !$0.hasPrefix("/") }
                let advice =
                    isRelative
                    ? "; a relative path is resolved against the directory in which each node was started" : ""
                return ["no node can access the input: \(reason)\(advice)"]
            }
            var remarks: [String] = []
            var blind: [ReplicaID] = []
            for (node, visibility) in locality.sorted(by: { $0.key < $1.key }) {
                switch visibility {
                case .seen: continue
                case .unseen: blind.append(node)
                case .unreadable(let reason): remarks.append("node \(node) reports: \(reason)")
                }
            }
            if !blind.isEmpty {
                let who = blind.count == 1 ? "node \(blind[0]) does not" : "nodes \(blind.list) do not"
                remarks.append("\(who) have access to '\(input.summary)'; other nodes will read it")
            }
            return remarks
        }
    }
}

extension [ReplicaID] {
    /// The nodes as a comma-separated list for messages.
    var list: String { self.map { "\($0)" }.joined(separator: ", ") }
}
