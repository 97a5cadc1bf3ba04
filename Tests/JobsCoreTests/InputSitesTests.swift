import CoreTypes
import JobsCore
import Testing

@Suite struct InputSitesTests {
    @Test func `a site is unavailable only if none of its nodes is present`() {
        let sites = InputSites(lines: ["a ticket", "weir-sites 1 2,3"], released: [[ReplicaID(node: 4)]])

        #expect(sites.unavailable(present: [1, 3]) == [4])
        #expect(sites.unavailable(present: [1, 4]) == [2, 3])
    }

    @Test func `only new sites are recorded`() {
        var sites = InputSites(lines: ["weir-sites 1"])

        let lines = [sites.add([[1], [3, 2]]), sites.add([[2, 3]])]

        #expect(lines == ["weir-sites 2,3", nil])
    }
}
