import ConnectorKit
import CoreTypes
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct UnitedFilesTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    /// Returns a listing of files with the given sizes, in splits of two bytes.
    private static func list(_ nodes: Int..., files: [(String, Int64)]) -> UnitedFiles.List {
        var splits: [Split] = []
        for (path, size) in files {
            for start in stride(from: 0, to: size, by: 2) {
                let end = min(start + 2, size)
                let id = SplitID(rawValue: splits.count)
                splits.append(Split(id: id, resource: path, start: start, end: end, weightBytes: end - start))
            }
        }
        return UnitedFiles.List(nodes: Set(nodes.map { Self.nodes[$0] }), splits: splits)
    }

    @Test func `files that all nodes list identically can be read on any node`() {
        let input = UnitedFiles([Self.list(0, 1, 2, files: [("a", 3), ("b", 1)])])
        let plan = SitePlan(input.sites, workerCount: 3, readerCount: 3)

        #expect(input.splits.count == 3 && input.doubts.isEmpty)
        #expect(plan.nodes == Self.nodes && plan.places == [nil])
    }

    @Test func `files that only some nodes have are read once, on those nodes`() {
        let input = UnitedFiles([
            Self.list(0, files: [("a", 3), ("own", 2)]), Self.list(1, 2, files: [("a", 3), ("b", 2)]),
        ])
        let plan = SitePlan(input.sites, workerCount: 3, readerCount: 3)
        let places = input.splits.indices.map { plan.places[input.site(of: $0)] }

        #expect(input.splits.map(\.resource) == ["a", "a", "b", "own"])
        #expect(input.splits.map(\.id.rawValue) == [0, 1, 2, 3])
        #expect(places[0] == nil && places[1] == nil)
        #expect(places[2].map { $0.map { plan.nodes[$0] } }.map { Set($0) } == [Self.nodes[1], Self.nodes[2]])
        #expect(places[3].map { $0.map { plan.nodes[$0] } } == [Self.nodes[0]])
        #expect(plan.allowed[plan.nodes.firstIndex(of: Self.nodes[1]) ?? 0] == [Self.nodes[1], Self.nodes[2]])
    }

    @Test func `a file whose size differs between nodes is flagged, and the larger size is used`() {
        let input = UnitedFiles([Self.list(0, files: [("log", 3)]), Self.list(1, files: [("log", 5)])])

        #expect(input.splits.map(\.end) == [2, 4, 5])
        #expect(input.doubts.map(\.split.end) == [5] && input.doubts.map(\.sides.smaller) == [[Self.nodes[0]]])
    }

    @Test func `part files in one directory are from different runs unless all nodes have them`() {
        let parts = [("/out/part-00000", Int64(2)), ("/out/part-00001", 2)]
        let same = UnitedFiles([
            Self.list(0, files: parts + [("/own", 1)]), Self.list(1, files: parts + [("/other/part-00000", 1)]),
        ])
        var divided = UnitedFiles([Self.list(0, files: parts), Self.list(1, files: Array(parts.prefix(1)))])

        #expect(same.dividedOutput == nil)
        #expect(divided.dividedOutput?.directory == "/out")
        #expect(divided.dividedOutput?.nodes == [Self.nodes[0], Self.nodes[1]])
        // The second node was listed while the parts were being written.
        divided.add([Self.nodes[1]], to: divided.site(of: 1))
        #expect(divided.dividedOutput == nil)
    }

    @Test func `names that differ only in Unicode normalisation are different files`() {
        let input = UnitedFiles([Self.list(0, files: [("\u{E9}", 1)]), Self.list(1, files: [("e\u{301}", 2)])])

        #expect(input.splits.count == 2 && input.doubts.isEmpty)
    }

    @Test func `a few workers are placed to cover as much input as possible`() {
        let sites: [Set<ReplicaID>] = [[Self.nodes[0]], [Self.nodes[1], Self.nodes[2]], [Self.nodes[2]]]

        #expect(SitePlan(sites, workerCount: 2, readerCount: 2).nodes == [Self.nodes[2], Self.nodes[0]])
        #expect(SitePlan(sites, workerCount: 1, readerCount: 1).nodes == [Self.nodes[2]])
        let again = SitePlan(
            [Set(Self.nodes)],
            workerCount: 4,
            readerCount: 4,
            before: [1, 2, 1, 2].map { Self.nodes[$0] }
        )
        #expect(again.nodes == [1, 2, 1, 2].map { Self.nodes[$0] })
        #expect(SitePlan([], workerCount: 2, readerCount: 2).nodes.isEmpty)
    }
}
