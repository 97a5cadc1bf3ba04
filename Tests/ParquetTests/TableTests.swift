import Columns
import Testing

@testable import Parquet

struct TableTests {
    private func file(_ type: SQLType, _ values: Scalar..., name: String = "c") throws -> [UInt8] {
        try encode([(Field(name, type), values)], .init(rowGroupRowCount: 2))
    }

    @Test func `columns are matched by name, and an absent column is NULL unless another has replaced it`() throws {
        let first = try encode([(Field("id", .integer), [.int64(1)]), (Field("old", .text), [.text("a")])])
        let second = try encode([(Field("new", .boolean), [.boolean(true)]), (Field("ID", .bigint), [.int64(2)])])

        let shorter = try table(first, self.file(.integer, .int64(3), name: "id"))
        let table = try table(first, second)

        #expect(table.fields == [Field("id", .bigint, isNullable: false), Field("old", .text), Field("new", .boolean)])
        #expect(try (table.texts(0), shorter.texts(1)) == (["1", "2"], ["a", "NULL"]))
        #expect(throws: QueryError.self) { try table.texts(1) }
    }

    @Test func `an exact name takes precedence over one in another case`() throws {
        let both = try encode([(Field("A", .integer), [.int64(3)]), (Field("a", .integer), [.int64(4)])])

        let table = try table(
            self.file(.integer, .int64(1), name: "a"),
            self.file(.integer, .int64(2), name: "A"),
            both
        )

        #expect(try (0..<2).map { try table.texts($0) } == [["1", "NULL", "4"], ["NULL", "2", "3"]])
    }

    @Test func `compatible types widen, and so do their statistics`() throws {
        let cases: [(SQLType, SQLType, SQLType, Scalar)] = [
            (
                .decimal(precision: 5, scale: 1), .decimal(precision: 4, scale: 3), .decimal(precision: 7, scale: 3),
                .int64(1_500)
            ),
            (.bigint, .decimal(precision: 4, scale: 2), .decimal(precision: 21, scale: 2), .int128(1_500)),
            (.decimal(precision: 5, scale: 1), .double, .double, .double(1.5)),
            (.date, .timestamp, .timestamp, .int64(15 * Interval.dayMicroseconds)),
            (.integer, .null, .integer, .int64(15)),
        ]

        for (first, second, common, value) in cases {
            let table = try table(self.file(first, .int64(15)), self.file(second, .null))
            #expect(table.fields == [Field("c", common)])
            #expect(try table.values() == [value, .null])
            #expect(try table.rowGroups(from: value, to: value) == [0])
        }
    }

    @Test func `conflicting types name both files`() {
        let message = failure { try table(self.file(.integer, .int64(1)), self.file(.text, .text("a"))).values() }

        #expect(message.hasPrefix("the column `c` is INTEGER in `0.parquet`, but TEXT in `1.parquet`"))
    }

    @Test func `row groups are skipped if their range or their NULLs exclude a bound`() throws {
        let table = try table(self.file(.bigint, .int64(1), .int64(3), .null, .null, .int64(5), .null, .int64(-9)))

        #expect(try table.rowGroups(from: nil, to: nil) == [0, 2, 3])
        #expect(try table.rowGroups(from: .int64(3), to: .int64(5)) == [0, 2])
        #expect(try table.rowGroups(from: .int64(4), to: .int64(4)) == [])
        #expect(try table.rowGroups(from: nil, to: .int64(0)) == [3])
    }

    @Test func `a row group that may contain NaN is skipped only if NaN fails the bound`() throws {
        let one: [UInt8] = [0, 0, 0, 0, 0, 0, 0xF0, 0x3F]
        var foreign = CraftedFile(type: .double, body: one)
        foreign.statistics = { fields in
            fields.binary(5, one)
            fields.binary(6, one)
        }
        let (unknown, counted) = (
            try table(foreign.bytes), try table(self.file(.double, .double(1), .double(.nan), .double(1)))
        )

        #expect(try unknown.rowGroups(from: .double(2), to: nil) == [0])
        #expect(try unknown.rowGroups(from: .double(.nan), to: .double(.nan)) == [0])
        #expect(try unknown.rowGroups(from: .double(2), to: .double(3)) == [])
        #expect(try counted.rowGroups(from: .double(2), to: nil) == [0])
    }

    @Test func `statistics in a doubtful order or with a truncated maximum skip nothing`() throws {
        func file(_ type: PhysicalType, _ converted: Int, field: Int, hasOrder: Bool = true) -> [UInt8] {
            var file = CraftedFile(path: [.init(convertedType: converted)], type: type, hasColumnOrder: hasOrder)
            file.statistics = { fields in
                fields.binary(field, Array("abcd".utf8))
                fields.binary(field + 1, Array("abcd".utf8))
            }
            return file.bytes
        }
        let cases: [([UInt8], Scalar, [Int64])] = [
            (file(.byteArray, 0, field: 5), .text("é"), []),
            (file(.byteArray, 0, field: 5), .text("abcde"), [0]),
            (file(.byteArray, 0, field: 1), .text("é"), [0]),
            (file(.byteArray, 0, field: 5, hasOrder: false), .text("é"), [0]),
            (file(.int32, 13, field: 5), .int64(1 << 31), []),
            (file(.int32, 13, field: 1), .int64(1 << 31), [0]),
            (file(.int32, 17, field: 1), .int64(0), []),
            (CraftedFile().bytes, .int64(0), [0]),
        ]

        for (index, (bytes, value, expected)) in cases.enumerated() {
            #expect(try table(bytes).rowGroups(from: value, to: value) == expected, "case \(index)")
        }
    }

    @Test func `many small files are read with one open file at a time`() throws {
        let folder = MemoryFolder(
            Array(repeating: try self.file(.integer, .int64(1), .int64(2), .int64(3)), count: 200)
        )
        let table = try folder.table()

        #expect(try table.values().count == 600)
        #expect(try table.splits(for: ScanRequest(columns: [0])).count == 200)
        #expect(folder.counters.highestOpenCount == 1)
    }

    @Test func `a table with known fields reads nothing until a file is scanned, and detects a changed file`() throws {
        let original = try self.file(.integer, .int64(1))
        let listed = try table(original)

        for (bytes, isChanged) in [(original, false), (try self.file(.integer, .int64(2)), true), ([], true)] {
            let folder = MemoryFolder([bytes])
            let table = ParquetTable(
                files: listed.files,
                summary: "",
                fields: listed.fields,
                statistics: listed.statistics,
                open: folder.opener
            )
            #expect(folder.counters.highestOpenCount == 0)
            #expect(failure { try table.values() }.contains("`0.parquet`: the file has changed") == isChanged)
        }
    }

    @Test func `statistics estimate ranges, distinct values and lengths`() throws {
        let sorted = (0..<4_000).map { Scalar.int64(Int64($0 / 4 * 10)) }
        let words = (0..<4_000).map { Scalar.text("word\($0 % 7)") }

        let bytes = try encode(
            [(Field("a", .bigint), sorted), (Field("b", .text), words)],
            .init(rowGroupRowCount: 1_000)
        )
        let statistics = try table(bytes).statistics

        #expect(statistics.rowCount == 4_000)
        #expect(statistics.columns[0].range == 0...9_990)
        #expect((950.0...1_050).contains(statistics.columns[0].distinctCount ?? 0))
        #expect(statistics.columns[1] == ColumnStatistics(distinctCount: 7, averageBytes: 5))
    }
}
