import CatalogCore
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

    private func warns(_ names: String...) -> Bool {
        self.state.warningOfMixedDefinitions(in: names.map(ObjectKey.relation)) != nil
    }

    @Test func `only a statement that reads both sides of a stored deployment warns`() {
        #expect(
            [self.warns("p"), self.warns("m", "q"), self.warns("m"), self.warns("q")] == [true, true, false, false]
        )
    }

    @Test mutating func `the warning ends with the last rebuild`() {
        let rebuild = self.state[.relation("m")]?.pending?.id ?? ""

        self.state.promote(rebuild, of: .relation("m"))

        #expect(!self.warns("p"))
    }

    @Test mutating func `a stored view whose edit was skipped warns, and its changed input does not`() throws {
        try self.load("postponed-edit", ["a", "b"])

        #expect([self.warns("b"), self.warns("a")] == [true, false])
    }

    @Test mutating func `a slow layer warns until it has read the new generation of its input`() throws {
        let input = try #require(self.state[.relation("m")])
        let (old, new) = (try #require(input.current), try #require(input.pending))
        var top = StoredObject(.materializedView, name: "top", Definition(text: ""))
        top.definition.dependencies = [.init(input.key, columnCount: 1)]
        top.current = Generation(id: "top", script: "", definition: top.definition)

        self.state.apply(.promote(new.id, ViewInput(entries: [:])), to: input.key, newID: "", at: new.createdAt + 1) {
            _,
            _ in ""
        }

        let warnings = [old, new].map { read in
            let origin = SourceVersion.Origin(time: 1, digests: [:], read: [], generation: read.createdAt)
            let version = SourceVersion(time: 1, until: 1, origins: [input.oid: origin])
            return top.warningOfMixedInput(in: self.state, changedAt: nil, version, now: new.createdAt + 3_600_000)
        }
        #expect(warnings.map { $0 != nil } == [true, false])
    }
}
