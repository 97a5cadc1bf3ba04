import ConnectorKit
import Testing

@testable import JobManagement

@Suite struct OutputHomeTests {
    private static func view(
        _ disk: String,
        _ storage: DirectoryProbe.Storage = .local,
        stages: [String] = []
    ) -> OutputHome.View {
        var probe = DirectoryProbe()
        (probe.disk, probe.storage, probe.stages) = (disk, storage, stages)
        return OutputHome.View(probe: probe)
    }

    private static func nodes(_ views: [UInt32: OutputHome.View]) -> Set<UInt32> {
        OutputHome.nodes(sharingWith: 1, views, isInherited: false)
    }

    @Test func `a node shares the directory if it has the same disk or staging directory`() {
        let views: [UInt32: OutputHome.View] = [
            1: Self.view("a", stages: ["x"]), 2: Self.view("a"), 3: Self.view("b", stages: ["x"]), 4: Self.view("c"),
        ]

        #expect(Self.nodes(views) == [1, 2, 3])
    }

    @Test func `a private directory never replaces that of an absent writer`() {
        #expect(Self.nodes([2: Self.view("b", stages: ["old"]), 3: Self.view("c")]).isEmpty)
    }

    @Test func `a network file system or a common disk with the output replaces an absent writer`() {
        #expect(Self.nodes([2: Self.view("b", .network)]) == [2])
        #expect(Self.nodes([2: Self.view("b", stages: ["x"]), 3: Self.view("b", stages: ["x"])]) == [2, 3])
    }
}
