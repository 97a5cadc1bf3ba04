import CatalogCore
import Columns
import Foundation
import Testing

struct DeferredDefinitionTests {
    private var state = CatalogState()
    private let input = ObjectKey.relation("m")
    private let view = ObjectKey.relation("p")
    private var rebuild: String { self.state[self.input]?.pending?.id ?? "" }
    private var types: [SQLType]? { self.state[self.view]?.definition.fields.map(\.type) }

    init() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let rows: [(key: ObjectKey, row: [UInt8]?)] = try [self.input, self.view].map {
            ($0, Array(try Data(contentsOf: tests.appending(path: "Released/deferred-view/\($0.name).json"))))
        }
        CatalogHead(nil).apply(rows, version: 1, to: &self.state)
    }

    @Test mutating func `a stored plain view changes together with its input`() {
        #expect(self.types != [.text])

        self.state.promote(self.rebuild, of: self.input)

        #expect(self.types == [.text] && self.state[self.view]?.deferred == nil)
    }

    @Test mutating func `a plain view keeps its definition if the rebuild is discarded`() {
        let before = self.types

        self.state.discard(self.rebuild, of: self.input, failure: nil)

        #expect(self.types == before && self.state[self.view]?.deferred == nil)
    }
}
