import Columns
import Testing

@testable import QueryExecution

/// Tests the layout of results as tables.
struct AlignedTableTests {
    private static func lines(_ table: AlignedTable, _ batches: [[Column]]) throws -> [String] {
        var bytes: [UInt8] = []
        for columns in batches { try table.encode(ColumnBatch(columns, count: columns[0].count)) { bytes += $0.array } }
        try table.finish { bytes += $0.array }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { String($0) }
    }

    private static func numbers(_ range: Range<Int64>) -> Column { Column(.int64, range.map { .int64($0) }) }

    @Test(arguments: [("abc", 3), ("日本", 4), ("e\u{301}", 1), ("👩‍💻", 2), ("✅", 2), ("a\r\n", 5), ("\u{202E}", 8)])
    func `a cell is measured in terminal columns`(text: String, width: Int) {
        #expect(TableCell(text).width == width)
    }

    @Test func `an abbreviated table shows the first and last rows of any batches`() throws {
        let table = AlignedTable([Field("n", .bigint)], rowLimit: 4, widthLimit: nil)

        let lines = try Self.lines(table, [0..<1, 1..<10, 10..<11].map { [Self.numbers($0)] })

        #expect(lines == ["  n", "----", "  0", "  1", "  …", "  9", " 10", "(11 rows, 4 shown)"])
    }

    @Test func `a wide table shortens text and omits columns, but keeps numbers whole`() throws {
        let fields = [Field("n", .bigint), Field("text", .text), Field("more", .bigint)]
        let large = Column(.int64, [.int64(.max)])
        let text = Column(.bytes, [.text(String(repeating: "語", count: 30))])

        let lines = try Self.lines(AlignedTable(fields, rowLimit: 4, widthLimit: 46), [[large, text, large]])

        #expect(lines.suffix(2) == [" 9223372036854775807 | 語語語語語語語語…  | …", "(1 row; 2 of 3 columns shown)"])
    }

    @Test func `a complete table has one header and all rows`() throws {
        let batches = (0..<7).map { [Self.numbers($0 * 2_000..<($0 + 1) * 2_000)] }

        let lines = try Self.lines(AlignedTable([Field("n", .bigint)], rowLimit: nil, widthLimit: nil), batches)

        #expect(lines.dropFirst(2).dropLast().map { Int($0.drop { $0 == " " }) } == Array(0..<14_000))
    }
}
