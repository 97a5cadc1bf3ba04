import CoreTypes
import Testing

@testable import ClusterCore

@Suite struct ServiceVersionsTests {
    private static let shops = ServiceKind(name: "shops", version: 3, machine: ClusterDirectory.self)
    private static let maps = ServiceKind(name: "maps", machine: ClusterDirectory.self)

    @Test func `a node that reports no versions supports the baseline versions`() {
        let versions = NodeLabels().versions

        #expect((versions["jobs"], versions["maps"], versions["shops"]) == (1, 1, 0))
    }

    @Test func `a node that supports only the baseline versions reports nothing`() throws {
        let labels = try NodeLabels(["zone=a"])

        #expect(labels.saying(ServiceVersions(of: [Self.maps])) == labels)
    }

    @Test func `supported versions are stored in a label that users can neither see nor set`() throws {
        let given = try NodeLabels(["zone=a"])

        let labels = try #require(given.saying(ServiceVersions(of: [Self.maps, Self.shops])))

        #expect(labels.description == "weir.reads=shops.3,zone=a")
        #expect(NodeLabels(text: labels.description)?.versions["shops"] == 3)
        #expect(labels.given == given)
        #expect(throws: NodeLabels.Problem.self) { try NodeLabels(["weir.reads=shops.3"]) }
    }

    @Test func `a node at the label limit cannot report its versions`() throws {
        let labels = try NodeLabels((0..<NodeLabels.countLimit).map { "n\($0)=a" })

        #expect(labels.saying(ServiceVersions(of: [Self.shops])) == nil)
        #expect(labels.saying(ServiceVersions(of: [Self.maps])) == labels)
    }

    @Test(arguments: ["shops", "shops.0", "shops.x", "Shops.1", "shops.1_", "shops.1.2", "shops.99999999999999999999"])
    func `a malformed version label is treated as absent`(text: String) {
        #expect(NodeLabels(text: "weir.reads=\(text)")?.versions == .unreported)
    }

    @Test func `two nodes have in common the lower version of each service that both support`() throws {
        let first = try #require(ServiceVersions(text: "queues.1_shops.3"))
        let second = try #require(ServiceVersions(text: "jobs.2_shops.2"))

        let common = first.common(with: second)

        #expect(common == second.common(with: first))
        #expect((common["shops"], common["queues"], common["jobs"]) == (2, 0, 1))
    }
}
