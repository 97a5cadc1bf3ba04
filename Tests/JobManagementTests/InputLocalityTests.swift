import CoreTypes
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct InputLocalityTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }
    private static let inputs = [
        FilePatterns(patterns: ["/a"], isRecursive: nil), FilePatterns(patterns: ["b", "/c"], isRecursive: nil),
    ]

    /// Returns the locality for each node's reasons for not seeing the inputs.
    ///
    /// A reason that starts with "cannot" marks an input as unreadable, and nil means that the node does not respond.
    private static func locality(_ reasons: [[String]?]) -> InputLocality {
        let pairs = zip(Self.nodes, reasons).compactMap { node, reasons in
            reasons.map { reasons in
                (
                    node,
                    NodeReply.locality(
                        reasons.map { $0 == "" ? .seen : $0.hasPrefix("cannot") ? .unreadable($0) : .unseen($0) }
                    )
                )
            }
        }
        return InputLocality(Self.inputs, nodes: Self.nodes, replies: Dictionary(pairs) { $1 })
    }

    @Test func `there are no remarks if every node sees every input`() {
        let locality = Self.locality([["", ""], ["", ""], ["", ""]])

        #expect(locality.seeingAll == Self.nodes && locality.seeingAny == Self.nodes)
        #expect(locality.remarks.isEmpty && locality.problem == nil && locality.silent.isEmpty)
    }

    @Test func `an unresponsive node gets a stream only if no other node sees its input`() {
        let known = Self.locality([["", ""], ["no /a", ""], nil])
        let unknown = Self.locality([["no /a", ""], ["no /a", ""], nil])

        #expect(known.seeingAll == [Self.nodes[0]] && known.silent == [Self.nodes[2]])
        #expect(unknown.seeingAll == [Self.nodes[0], Self.nodes[1]] && unknown.problem == nil)
    }

    @Test func `files that a node has but cannot read are reported as a problem, not as missing`() {
        let locality = Self.locality([["", ""], ["cannot read /a/1", ""], ["no /a", ""]])

        #expect(locality.problem == "node 2 reports: cannot read /a/1")
        #expect(
            locality.remarks == [
                "node 2 reports: cannot read /a/1", "node 3 does not have access to '/a'; other nodes will read it",
            ]
        )
    }

    @Test func `a stream runs on nodes that see every input that any node sees`() {
        let locality = Self.locality([["no /a", "no b"], ["", "no b"], ["", "no b"]])

        #expect(locality.seeingAll == [Self.nodes[1], Self.nodes[2]])
        #expect(locality.seeingAny == [Self.nodes[1], Self.nodes[2]])
        #expect(locality.remarks[0] == "node 1 does not have access to '/a'; other nodes will read it")
        #expect(locality.remarks[1].hasPrefix("no node can access the input: no b; a relative path"))
    }

    @Test func `input that only a lost node had is reported as missing`() {
        let locality = Self.locality([["", "no b"], ["no /a", "no b"], ["no /a", ""]])

        #expect(locality.problem == nil)
        #expect(locality.without([Self.nodes[2]]).problem == "no b")
    }

    @Test func `every node that sees some input takes part in a batch job`() {
        let locality = Self.locality([["no /a", ""], ["", "no b"], ["no /a", "no b"]])

        #expect(locality.seeingAll == Self.nodes)
        #expect(locality.seeingAny == [Self.nodes[0], Self.nodes[1]])
        #expect(locality.remarks.count == 2)
    }
}
