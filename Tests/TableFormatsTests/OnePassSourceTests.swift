import ConnectorKit
import CoreTypes
import GeneratorConnector
import TableKit
import Testing

struct OnePassSourceTests {
    /// Returns the position after each block that a reader delivers from the given position.
    private func ends(from start: Int64) throws -> [Int64] {
        let call = ConnectorSettings(name: "generate", arguments: [], options: [:])
        let source = OnePassSource(
            try #require(try GeneratorConnector().makeSource(call)),
            emptyBlock: [0x0A],
            positions: .bytes { "" },
            isStable: false
        )
        let split = Split(id: SplitID(rawValue: 0), resource: source.summary, start: start, end: .max, weightBytes: 0)
        let reader = try source.makeReader(for: split, framing: .lines(lengthLimit: 4_096))
        let block = SourceBlock(capacity: 4_096)
        var ends: [Int64] = []
        while try reader.poll(into: block) == .block { ends.append(block.position + Int64(block.count)) }
        return ends
    }

    @Test func `a table resumes after its end but not in its middle`() throws {
        let ends = try self.ends(from: 0)

        #expect(try self.ends(from: ends[ends.count - 1]) == [])
        #expect(throws: ConnectorError.self) { try self.ends(from: ends[0]) }
    }
}
