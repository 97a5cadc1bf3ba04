import CoreTypes
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct InputSitesTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    @Test func `a run waits for one node of each site of the previous run`() {
        let sites = InputSites(known: [[Self.nodes[0], Self.nodes[1]], [Self.nodes[2]]])

        #expect(!sites.isComplete(among: [Self.nodes[0]]))
        #expect(sites.want == "is waiting for node 3: some of its input is stored only there")
        #expect(sites.isComplete(among: [Self.nodes[1], ReplicaID(node: 3, incarnation: 1)]))
        #expect(sites.want == nil)
    }

    @Test func `the log gets each site once, in order`() {
        let sites = InputSites(known: [])

        sites.add([[Self.nodes[2]], [Self.nodes[1], Self.nodes[0]]])
        sites.add([[Self.nodes[2]]])

        #expect(sites.isComplete(among: []) && sites.want == nil)
        #expect(sites.all == [[Self.nodes[0], Self.nodes[1]], [Self.nodes[2]]])
    }

    @Test func `the sites of the previous run stay in the log together with the new ones`() {
        let sites = InputSites(known: [[Self.nodes[2]]])

        sites.add([[Self.nodes[0]]])

        #expect(sites.all == [[Self.nodes[0]], [Self.nodes[2]]])
    }
}
