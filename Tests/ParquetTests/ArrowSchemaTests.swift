import Columns
import Foundation
import Testing

@testable import Parquet

struct ArrowSchemaTests {
    /// Returns the fixture, and the position of the base64 text that follows its key and its two-byte length.
    private func file() throws -> (bytes: [UInt8], entry: Range<Int>) {
        let bytes = try fixture("periods")
        let key = try #require(bytes.firstRange(of: Array(ArrowSchema.key.utf8))).upperBound
        let length = Int(bytes[key + 1] & 0x7F) | Int(bytes[key + 2]) << 7
        return (bytes, key + 3..<key + 3 + length)
    }

    private func columns(_ table: ParquetTable, reading fields: [Int]) -> [String] {
        table.integerTimes(in: "0.parquet", for: ScanRequest(columns: fields)).map(\.column)
    }

    @Test func `only the durations and periods that a scan reads are reported`() throws {
        let table = try table(self.file().bytes)

        let fields = table.fields.indices.filter { ["day", "converted", "n", "ms"].contains(table.fields[$0].name) }

        #expect(self.columns(table, reading: fields) == ["day", "ms"])
        #expect(self.columns(table, reading: []).isEmpty)
    }

    @Test func `a damaged entry does not change the values`() throws {
        let (original, entry) = try self.file()
        for position in stride(from: entry.lowerBound, to: entry.upperBound, by: 7) {
            var bytes = original
            bytes[position] = Array("/A!".utf8)[position % 3]

            let table = try table(bytes)
            _ = self.columns(table, reading: Array(table.fields.indices))

            #expect(try table.values(4) == [.int64(19_788)], "byte \(position)")
        }
    }

    @Test func `fields that share their children are not expanded without limit`() {
        // Each table has one member, a reference to what follows, which all slots of the layout at offset 12 name.
        var words: [UInt32] = [.max, 0, 24, 18 | 8 << 16, 4 | 4 << 16, 4 | 4 << 16, 4 | 4 << 16, 4]
        func appendTable() { words += [UInt32(4 * words.count - 12), 4] }
        appendTable()
        appendTable()
        for _ in 0..<64 {
            words += [2, 8, 4]
            appendTable()
        }
        let bytes = words.flatMap { word in (0..<4).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
        var text = ByteSink()
        text.append(Array(Data(bytes).base64EncodedString().utf8))
        // The name of a field is the start of its vector of children.
        let node = SchemaNode(kind: .structure, name: "\u{8}\0", definitionLevel: 0, leaves: 0..<3)

        let kinds = ArrowSchema(0..<text.count, in: text.buffer).kinds(ofColumn: 0, node)

        #expect(kinds.isEmpty)
    }
}
