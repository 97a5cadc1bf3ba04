import ConnectorKit
import Testing

@testable import FilesConnector

struct RecordCutterTests {
    @Test func `short CSV records share a block`() throws {
        let (cutter, block) = (RecordCutter(.csv(hasHeader: true)), MessageBlock(capacity: 1_000))
        let text = Array(("id\n" + String(repeating: "1\n", count: 500)).utf8)
        cutter.startBlock()
        cutter.begin(at: ReadCursor(offset: 0))
        try unsafe cutter.space(of: "ids.csv").copyBytes(from: text)
        cutter.add(text.count)

        cutter.cut(into: block, split: 0, isAtEnd: true)

        #expect(block.count == 500)
    }
}
