package import ConnectorKit
package import CoreTypes
package import WireFormat
package import WorkerService

/// The knowledge of which nodes have the files that a program has listed.
package protocol InputLocator: Sendable {
    /// Assigns a batch job's workers to the nodes that have its files, or returns nil if all nodes are equally good.
    ///
    /// The first `readerCount` workers read input.
    func place(_ splits: [Split], workerCount: Int, readerCount: Int) -> InputPlacement?

    /// Returns a scanner that infers the types of each file on a node that has it.
    func scanner(of input: FilePatterns) -> any SpreadScanner
}

/// The nodes of the workers of a batch job.
package struct InputPlacement: Sendable {
    /// The node of each worker.
    package let nodes: [ReplicaID]

    /// For each worker, the nodes that have all of its files.
    package let allowed: [Set<ReplicaID>]

    /// Returns the workers whose nodes have a split's file, or nil if no worker is better than another.
    package var places: @Sendable (Split) -> Set<Int>? = { _ in nil }

    /// Returns those of the given nodes that have all of the job's files by now.
    package var findReaders: @Sendable ([ReplicaID]) -> Set<ReplicaID> = { _ in [] }

    package init(nodes: [ReplicaID], allowed: [Set<ReplicaID>]) {
        self.nodes = nodes
        self.allowed = allowed
    }

    /// Returns the form in which a program's process sends a placement to its manager.
    ///
    /// Release 0.5.0 sends and expects a list of patterns instead, so an empty list comes first.
    package static func bytes(of placement: InputPlacement?) -> [UInt8] {
        var writer = MessageWriter()
        writer.write([UInt8]())
        let rows: [[ReplicaID]] = placement.map { zip($0.nodes, $0.allowed).map { [$0] + $1.sorted() } } ?? []
        writer.write(rows) { row, writer in
            writer.write(row) { node, writer in
                writer.write(node.node)
                writer.write(node.incarnation)
            }
        }
        return writer.bytes
    }

    /// Decodes a placement, which has no workers if all nodes are equally good, and throws if it is a list of patterns.
    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        guard try reader.readBytes().isEmpty else { throw .invalid("a placement", offset: 0) }
        var rows: [[ReplicaID]] = []
        if reader.count > 0 {
            rows = try reader.readArray { reader throws(MessageError) in
                try reader.readArray { reader throws(MessageError) in
                    ReplicaID(node: try reader.read(), incarnation: try reader.read())
                }
            }
        }
        self.init(nodes: rows.compactMap(\.first), allowed: rows.map { Set($0) })
    }
}
