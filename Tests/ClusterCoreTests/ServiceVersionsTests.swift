import CoreTypes
import Testing

@testable import ClusterCore

@Suite struct ServiceVersionsTests {
    private static let shops = ServiceKind(name: "shops", version: 3, machine: ClusterDirectory.self)
    private static let maps = ServiceKind(name: "maps", machine: ClusterDirectory.self)

    @Test func `a node that never said anything reads what every release reads`() {
        let versions = NodeLabels().versions

        #expect((versions["jobs"], versions["maps"], versions["shops"]) == (1, 1, 0))
    }

    @Test func `a node that knows no more than every release says nothing`() throws {
        let labels = try NodeLabels(["zone=a"])

        #expect(labels.saying(ServiceVersions(of: [Self.maps])) == labels)
    }

    @Test func `what a node reads is a label that people neither see nor give`() throws {
        let given = try NodeLabels(["zone=a"])

        let labels = try #require(given.saying(ServiceVersions(of: [Self.maps, Self.shops])))

        #expect(labels.description == "weir.reads=shops.3,zone=a")
        #expect(NodeLabels(text: labels.description)?.versions["shops"] == 3)
        #expect(labels.given == given)
        #expect(throws: NodeLabels.Problem.self) { try NodeLabels(["weir.reads=shops.3"]) }
    }

    @Test func `a node with all labels taken can't say what it reads`() throws {
        let labels = try NodeLabels((0..<NodeLabels.countLimit).map { "n\($0)=a" })

        #expect(labels.saying(ServiceVersions(of: [Self.shops])) == nil)
        #expect(labels.saying(ServiceVersions(of: [Self.maps])) == labels)
    }

    @Test(arguments: ["shops", "shops.0", "shops.x", "Shops.1", "shops.1_", "shops.1.2", "shops.99999999999999999999"])
    func `what says nothing counts as nothing`(text: String) {
        #expect(NodeLabels(text: "weir.reads=\(text)")?.versions == .unreported)
    }

    @Test func `two nodes read in common what both know, in the older form`() throws {
        let first = try #require(ServiceVersions(text: "queues.1_shops.3"))
        let second = try #require(ServiceVersions(text: "jobs.2_shops.2"))

        let common = first.common(with: second)

        #expect(common == second.common(with: first))
        #expect((common["shops"], common["queues"], common["jobs"]) == (2, 0, 1))
    }
}
