/// The nodes of a cluster, on whose disks the local patterns of a source are matched.
///
/// Source: docs/decisions/0183-a-pattern-matches-the-files-of-all-nodes.md
package protocol FileCluster: Sendable {
    /// Lists the files of all nodes, and waits for an absent node if ``AbsentNodeRule`` requires it.
    ///
    /// `local` lists some of the patterns on this machine.
    func splits(
        of selection: FileSelection,
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void,
        local: ([String]) throws(ConnectorError) -> [Split]
    ) throws(ConnectorError) -> [Split]

    /// Opens a listed file through the node that has it, or returns nil if this process opens it directly.
    func open(_ resource: String) throws(ConnectorError) -> (any RandomAccessFile)?

    /// Records that the program replaces a path from this node, so that older output on other nodes is not its input.
    func noteOutput(_ path: String)

    /// Returns the node to which this process belongs.
    func ownNode() throws(ConnectorError) -> UInt32

    /// Examines the directories of the patterns on all nodes, except for those that the caller already knows.
    func survey(_ patterns: [String], except known: Set<UInt32>) throws(ConnectorError) -> DirectorySurvey

    /// Returns whether the nodes that have matching files have different ones.
    func isSpread(_ selection: FileSelection) throws(ConnectorError) -> Bool

    /// Shows why the job is waiting, and returns when another attempt is worthwhile.
    func wait(_ reason: String) throws(ConnectorError)

    /// Passes a request to ``FileService/follow(_:)`` on a node, or returns nil if the node is unavailable.
    func follow(_ request: [UInt8], on node: UInt32) -> [UInt8]?

    /// Replaces the totals of an input in the program's summary.
    func report(_ totals: [FileTotals], of input: String)
}

/// The cluster of the connectors that are now being created.
package enum FileClusterScope {
    private static let bound = TaskLocal<(any FileCluster)?>(wrappedValue: nil)

    package static var current: (any FileCluster)? { self.bound.get() }

    package static func run<Value>(in cluster: (any FileCluster)?, _ body: () -> Value) -> Value {
        self.bound.withValue(cluster) { body() }
    }
}

/// The local patterns of a source, with the options that decide what they match on a cluster.
package struct FileSelection: Hashable, Sendable {
    /// The parameter that sets ``allowsPartial`` for all sources of a program.
    package static let partialParameter: String = "files.allow-partial"

    package var patterns: [String]
    package var isRecursive: Bool?

    /// Whether one path is a different file on each node.
    package var isPerNode: Bool = false

    /// Whether the job may omit the files of nodes that are down.
    package var allowsPartial: Bool = false

    package init(patterns: [String], isRecursive: Bool?) {
        self.patterns = patterns
        self.isRecursive = isRecursive
    }

    package var summary: String { self.patterns.joined(separator: ", ") }

    package static let perNodeAdvice: String =
        "if each node has its own, set :per-node true (per_node = true in SQL), or else choose nodes with --on"

    /// Returns the error about two nodes that have different files under one path.
    package static func ambiguity(_ what: String) -> ConnectorError {
        let message = "nodes have different files under the same path, so the input is ambiguous: \(what); "
        return ConnectorError(.user, retry: .never, message + Self.perNodeAdvice)
    }
}

/// A path on one particular node, which is written as `node2:/var/log/app.log`.
package struct NodePath: Hashable, Sendable, CustomStringConvertible {
    package let node: UInt32
    package let path: String

    private static let prefix: String = "node"

    package init(node: UInt32, path: String) {
        self.node = node
        self.path = path
    }

    package init?(_ text: String) {
        guard text.utf8.starts(with: Self.prefix.utf8) else { return nil }
        let rest = text.utf8.dropFirst(Self.prefix.utf8.count)
        guard let colon = rest.firstIndex(of: UInt8(ascii: ":")),
            let node = UInt32(String(decoding: rest[..<colon], as: UTF8.self))
        else { return nil }
        self.init(node: node, path: String(decoding: rest[colon...].dropFirst(), as: UTF8.self))
    }

    package var description: String { "\(Self.prefix)\(self.node):\(self.path)" }

    /// Returns the path of a resource without its node, if it has one.
    package static func path(of resource: String) -> String { Self(resource)?.path ?? resource }
}

/// The files of an input that are on the same nodes.
package struct FileTotals: Hashable, Sendable {
    package let nodes: [UInt32]
    package let fileCount: Int
    package let byteCount: Int64

    package init(nodes: [UInt32], fileCount: Int, byteCount: Int64) {
        self.nodes = nodes
        self.fileCount = fileCount
        self.byteCount = byteCount
    }
}

/// What a job does about the nodes that are down when it lists its files.
package enum AbsentNodeRule: Hashable, Sendable {
    case proceed
    /// The job starts with a warning, because the evidence is that the nodes have no files of their own.
    case warn(String)
    /// The job starts with a warning, because the user accepts partial input.
    case omit(String)
    case wait(String)

    /// Where the files are on the nodes that are up.
    package enum Evidence: Hashable, Sendable {
        /// They are on a network file system, or on a disk that several nodes use.
        case shared
        /// At least two nodes have files, and not the same ones.
        case spread
        /// An earlier run has recorded which nodes had any, or several nodes have copies of all of them.
        case recorded
        case unknown
    }

    /// Applies the rule; `holders` are the absent nodes on which an earlier run found files.
    package init(_ selection: FileSelection, absent: [UInt32], holders: [UInt32], evidence: Evidence) {
        let needed: [UInt32] = selection.isPerNode || evidence == .spread || evidence == .unknown ? absent : holders
        let input = "'\(selection.summary)'"
        if needed.isEmpty {
            let text =
                "the job does not read files that exist only on \(Self.subject(absent)) down, if \(input) has any"
            self = absent.isEmpty || evidence == .shared ? .proceed : .warn(text)
        } else if selection.allowsPartial {
            self = .omit("the input is partial: it lacks the files of \(Self.subject(needed)) down, in \(input)")
        } else {
            self = .wait(
                "is waiting for \(Self.subject(needed)) down and may have files of \(input); start the node, remove it "
                    + "with 'weir nodes --remove \(needed[0])', or accept partial input with 'weir submit "
                    + "--allow-partial' or with the table option allow_partial = true"
            )
        }
    }

    private static func subject(_ nodes: [UInt32]) -> String {
        "\(nodes.nodeList), which \(nodes.count == 1 ? "is" : "are")"
    }
}

extension [UInt32] {
    /// The numbers as `node 2` or `nodes 2, 3`.
    package var nodeList: String {
        (self.count == 1 ? "node " : "nodes ") + self.sorted().map { "\($0)" }.joined(separator: ", ")
    }
}
