package import JobManagement

/// The load and capacity of each node that runs jobs and responds: `GET /v1/load`.
package struct LoadDocument: Codable, Sendable {
    package struct Node: Codable, Sendable {
        package let node: UInt32
        package let load: NodeLoad
    }

    package let nodes: [Node]

    package init(_ loads: [(node: UInt32, load: NodeLoad)]) {
        self.nodes = loads.map { Node(node: $0.node, load: $0.load) }
    }
}
