package import CoreTypes
internal import JobExecution
internal import WireFormat

/// What a node sees of an input.
enum InputVisibility: Hashable, Sendable {
    case seen
    /// It has nothing of the kind, for this reason.
    case unseen(String)
    /// It has something, and can't read it: whoever left that out would have a wrong result.
    case unreadable(String)

    private enum Tag {
        static let seen: UInt8 = 0
        static let unseen: UInt8 = 1
        static let unreadable: UInt8 = 2
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .seen: writer.write(Tag.seen)
        case .unseen(let reason):
            writer.write(Tag.unseen)
            writer.write(reason)
        case .unreadable(let reason):
            writer.write(Tag.unreadable)
            writer.write(reason)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch try reader.read(UInt8.self) {
        case Tag.seen: self = .seen
        case Tag.unseen: self = .unseen(try reader.readText())
        case Tag.unreadable: self = .unreadable(try reader.readText())
        default: throw .invalid("what a node sees", offset: reader.position - 1)
        }
    }
}

/// What nodes see of certain files.
struct FileLocality: Hashable, Sendable {
    /// Those that said that they see them, and what they find in each: the same in the same files.
    private(set) var seeing: [ReplicaID: [UInt64]] = [:]

    /// Why others don't.
    private(set) var blind: [ReplicaID: String] = [:]

    /// `replies`: Of those that have answered, to ``NodeQuestion/check(_:_:)``.
    init(_ replies: [ReplicaID: NodeReply]) {
        for (node, reply) in replies {
            switch reply {
            case .contents(let contents): self.seeing[node] = contents
            case .unseen(let reason), .problem(let reason): self.blind[node] = reason
            default: self.blind[node] = "its answer is another's"
            }
        }
    }

    mutating func add(_ other: FileLocality) {
        self.seeing.merge(other.seeing) { $1 }
        self.blind.merge(other.blind) { $1 }
    }

    /// Whether somebody has answered for a node.
    func knows(_ node: ReplicaID) -> Bool { self.seeing[node] != nil || self.blind[node] != nil }

    /// Nodes that have other files under the same paths don't see those that are meant; nil: it isn't known what is in one.
    mutating func refuse(othersThan contents: [UInt64?]) {
        for (node, found) in self.seeing
        where found.count != contents.count || zip(found, contents).contains(where: { $1 != nil && $0 != $1 }) {
            self.seeing[node] = nil
            self.blind[node] = "it has others"
        }
    }

    /// The nodes that find the same in the files as one of them does.
    func agreeing(with contents: [UInt64]) -> Set<ReplicaID> {
        Set(self.seeing.filter { $0.value == contents }.keys)
    }
}

/// What nodes see of all that a program reads.
package struct InputLocality: Sendable {
    private let inputs: [FilePatterns]
    private var nodes: [ReplicaID]

    /// For each input what nodes see of it; nothing of those that haven't answered.
    private var locality: [[ReplicaID: InputVisibility]]

    /// The nodes that haven't said anything.
    let silent: [ReplicaID]

    /// `replies`: To ``NodeQuestion/find(_:)``; whoever answers something else is too old to know, and counts as one that sees it.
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

    /// As it is when some nodes are gone.
    func without(_ gone: [ReplicaID]) -> InputLocality {
        var rest = self
        rest.nodes.removeAll { gone.contains($0) }
        for index in rest.locality.indices {
            rest.locality[index] = rest.locality[index].filter { !gone.contains($0.key) }
        }
        return rest
    }

    /// The nodes that see each input which any node sees; all where no node does.
    ///
    /// A stream runs there. Those that haven't answered are taken only where no other is left.
    var seeingAll: [ReplicaID] {
        let somewhere = self.locality.filter { $0.values.contains(.seen) }
        let seeing = self.nodes.filter { node in somewhere.allSatisfy { $0[node] == .seen } }
        if !seeing.isEmpty { return seeing }
        let possible = self.nodes.filter { node in somewhere.allSatisfy { ($0[node] ?? .seen) == .seen } }
        return possible.isEmpty ? self.nodes : possible
    }

    /// The nodes that see some input; all where no node does.
    ///
    /// They have something to do for a batch job.
    package var seeingAny: [ReplicaID] {
        let seeing = self.nodes.filter { node in
            self.inputs.isEmpty || self.locality.contains { ($0[node] ?? .seen) == .seen }
        }
        return seeing.isEmpty ? self.nodes : seeing
    }

    /// Why the program can't read all that it should; nil where it can.
    var problem: String? {
        for locality in self.locality {
            for (node, visibility) in locality.sorted(by: { $0.key < $1.key }) {
                if case .unreadable(let reason) = visibility { return "node \(node) says: \(reason)" }
            }
        }
        return self.locality.lazy.compactMap { self.reasonForNothing($0) }.first
    }

    /// Why no node sees an input; nil where one does, or may.
    private func reasonForNothing(_ locality: [ReplicaID: InputVisibility]) -> String? {
        guard !self.nodes.isEmpty, locality.count == self.nodes.count else { return nil }
        let reasons = locality.sorted { $0.key < $1.key }.compactMap { _, visibility in
            if case .unseen(let reason) = visibility { reason } else { nil }
        }
        return reasons.count == self.nodes.count ? reasons.first : nil
    }

    /// What a node sees of inputs that are one but for their patterns; nil where it sees nothing.
    func input(of node: ReplicaID) -> FilePatterns? {
        let seen = zip(self.inputs, self.locality).filter { $1[node] == .seen }.map(\.0)
        guard var input = seen.first else { return nil }
        input.patterns = seen.flatMap(\.patterns)
        return input
    }

    /// What whoever submits the program should know, a sentence each.
    package var remarks: [String] {
        zip(self.inputs, self.locality).flatMap { input, locality -> [String] in
            if let reason = self.reasonForNothing(locality) {
                let isRelative = input.patterns.contains { !$0.hasPrefix("/") }
                let advice =
                    isRelative ? "; a path without / at its beginning counts from where each node was started" : ""
                return ["no node sees the input: \(reason)\(advice)"]
            }
            var remarks: [String] = []
            var blind: [ReplicaID] = []
            for (node, visibility) in locality.sorted(by: { $0.key < $1.key }) {
                switch visibility {
                case .seen: continue
                case .unseen: blind.append(node)
                case .unreadable(let reason): remarks.append("node \(node) says: \(reason)")
                }
            }
            if !blind.isEmpty {
                let who = blind.count == 1 ? "node \(blind[0]) doesn't" : "nodes \(blind.list) don't"
                remarks.append("\(who) see '\(input.summary)'; others read it")
            }
            return remarks
        }
    }
}

extension [ReplicaID] {
    /// For people.
    var list: String { self.map { "\($0)" }.joined(separator: ", ") }
}
