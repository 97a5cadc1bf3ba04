import CatalogCore
import Columns
import Foundation
import JobsCore
import Testing

struct ChangeGroupTests {
    private var state = CatalogState()

    init() throws { try self.load("change-group", ["m", "p", "q"]) }

    private mutating func load(_ folder: String, _ names: [String]) throws {
        self.state = CatalogState()
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let rows: [(key: ObjectKey, row: [UInt8]?)] = try names.map {
            (.relation($0), Array(try Data(contentsOf: tests.appending(path: "Released/\(folder)/\($0).json"))))
        }
        CatalogHead(nil).apply(rows, version: 1, to: &self.state)
    }

    private func isMixed(_ names: String...) -> Bool {
        let catalog: CatalogState = self.state.published
        let keys: [ObjectKey] = names.map(ObjectKey.relation)
        let views: [StoredObject] = catalog.expansion(of: keys).compactMap { catalog[$0] }
        return GroupSides(of: keys, in: catalog).areMixed(
            views.map { self.version($0.key.name, $0.current?.createdAt) }
        )
    }

    private func version(_ name: String, _ createdAt: Int64?) -> SourceVersion {
        let origin = SourceVersion.Origin(time: 1, digests: [:], read: [], generation: createdAt)
        return SourceVersion(time: 1, until: 1, origins: [self.state[.relation(name)]?.oid ?? 0: origin])
    }

    private static func generation(of name: String, _ number: Int64) -> Generation {
        var definition = Definition(text: "\(name)\(number)")
        definition.dependencies = name == "high" ? [.init(.relation("low"))] : []
        var generation = Generation(id: definition.text, script: "", definition: definition)
        generation.createdAt = number
        return generation
    }

    /// Creates the views `low` and `high`, starts to rebuild both, and finishes the first rebuild.
    private mutating func deployTwoLayers() throws {
        self.state = CatalogState()
        for name in ["low", "high"] {
            var view = StoredObject(.materializedView, name: name, Self.generation(of: name, 1).definition)
            view.pending = Self.generation(of: name, 1)
            try self.state.deploy(view, plannedIn: self.state)
            self.state.promote("\(name)1", of: view.key)
        }
        let steps = ["low", "high"].map { Deployment.Step(.relation($0), .rebuild(Self.generation(of: $0, 2))) }
        try self.state.apply(Deployment(steps), plannedIn: self.state)
        self.state.promote("low2", of: .relation("low"))
    }

    private var published: [String?] { ["low", "high"].map { self.state.published[.relation($0)]?.current?.id } }

    @Test func `only a statement that reads both sides of an earlier release's deployment is mixed`() {
        #expect(self.isMixed("p") && self.isMixed("m", "q") && !self.isMixed("m") && !self.isMixed("q"))
    }

    @Test mutating func `the mixture ends with the last rebuild`() {
        let rebuild = self.state[.relation("m")]?.pending?.id ?? ""

        self.state.promote(rebuild, of: .relation("m"))

        #expect(!self.isMixed("p"))
    }

    @Test mutating func `a stored view whose edit was skipped is mixed, and its changed input is not`() throws {
        try self.load("postponed-edit", ["a", "b"])

        #expect([self.isMixed("b"), self.isMixed("a")] == [true, false])
    }

    @Test mutating func `the stored rows of an unfinished deployment publish its earlier version`() throws {
        try self.load("earlier-version", ["t", "low", "high"])

        #expect(self.published == ["71965e6a0c505d9e8f2aaf157a9bf001", "9f3d66a5d31026e395cb18a4f5c3b0bc"])
    }

    @Test mutating func `a stored table keeps the rules of its database's types`() throws {
        try self.load("earlier-version", ["s"])

        let rules = self.state[.relation("s")]?.definition.fields.map(\.textRules)

        #expect(rules == [.labels(["low", "high"]), .caseless, .canonical])
    }

    @Test mutating func `all layers are published with the last one`() throws {
        try self.deployTwoLayers()
        #expect(self.published == ["low1", "high1"])

        self.state.promote("high2", of: .relation("high"))

        #expect(self.published == ["low2", "high2"] && self.state.unpublished.isEmpty)
    }

    @Test mutating func `the earlier layers outlast a failed rebuild, also in the stored rows`() throws {
        try self.deployTwoLayers()
        self.state.discard("high2", of: .relation("high"), failure: "zero")

        var head = CatalogHead(nil)
        let rows = try head.takeChanges(of: &self.state)
        self.state = CatalogState()
        head.apply(rows, version: 1, to: &self.state)

        #expect(self.published == ["low1", "high1"])
        #expect(GroupSides(of: [.relation("low")], in: self.state.published).stalled != nil)
    }

    @Test mutating func `only a new generation reads the unpublished one of its input`() throws {
        try self.deployTwoLayers()

        let choices = ["high.high1.sql", "high.high2.sql", "job.sql"].map {
            InputChoice(forJob: $0, reading: [.relation("low")], in: self.state)
        }

        #expect(choices.map(\.unpublished.count) == [0, 1, 0])
        #expect(choices.map { $0.sides.areMixed([self.version("low", 2)]) } == [true, false, false])
    }

    @Test mutating func `a stream moves to the new generations of two inputs in one step`() throws {
        try self.deployTwoLayers()
        self.state.promote("high2", of: .relation("high"))
        var core = InputVersions<Int>(count: 2, freshness: nil, allowsSkew: true)
        core.sides = InputChoice(forJob: "job.sql", reading: [.relation("high")], in: self.state).sides
        var released: [[Int]] = []

        for (input, name, number) in [(0, "low", 1), (1, "high", 1), (0, "low", 2), (1, "high", 2)] {
            core.add(0, self.version(name, Int64(number)), to: input, now: 0)
            released.append(core.release(now: 0))
        }

        #expect(released == [[0], [1], [], [0, 1]])
    }
}
