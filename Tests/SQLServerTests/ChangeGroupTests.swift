import CatalogCore
import Foundation
import Testing

struct ChangeGroupTests {
    private var state = CatalogState()

    init() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let rows: [(key: ObjectKey, row: [UInt8]?)] = try ["m", "p", "q"].map {
            (.relation($0), Array(try Data(contentsOf: tests.appending(path: "Released/change-group/\($0).json"))))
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
}
