import Testing

@testable import ClusterCore

@Suite struct NodeLabelsTests {
    @Test func `labels print in sorted order and parse back`() throws {
        let labels = try NodeLabels(["zone=eu-1/a", "gpu=yes"])

        #expect(labels.description == "gpu=yes,zone=eu-1/a")
        #expect(NodeLabels(text: labels.description) == labels)
        #expect(NodeLabels(text: "") == NodeLabels())
    }

    @Test func `a node matches if it has all the required labels`() throws {
        let node = try NodeLabels(["zone=a", "gpu=yes"])

        #expect(node.contains(NodeLabels()))
        #expect(node.contains(try NodeLabels(["gpu=yes"])))
        #expect(!node.contains(try NodeLabels(["gpu=no"])))
        #expect(!node.contains(try NodeLabels(["gpu=yes", "disk=fast"])))
        #expect(!NodeLabels().contains(node))
    }

    @Test(arguments: [
        "zone", "zone=", "=a", "zone=a b", "zone=a,b", "zone=ä", "zone=a=b", String(repeating: "n", count: 64) + "=a",
    ])
    func `an invalid label is refused with an error that quotes it`(text: String) throws {
        let problem = try #require(throws: NodeLabels.Problem.self) { try NodeLabels([text]) }

        #expect(problem.description.contains("'\(text)'"))
    }

    @Test func `duplicate names and too many labels are refused`() {
        #expect(throws: NodeLabels.Problem.self) { try NodeLabels(["zone=a", "zone=b"]) }
        #expect(throws: NodeLabels.Problem.self) {
            try NodeLabels((0...NodeLabels.countLimit).map { "n\($0)=a" })
        }
    }
}
