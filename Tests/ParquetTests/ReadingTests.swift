import Columns
import CoreTypes
import TableKit
import Testing

@testable import Parquet

struct ReadingTests {
    /// Returns a value of the fixtures that store the same rows in different encodings.
    private static func expected(field: Int, row: Int) -> Scalar {
        guard row % 7 != 3, !(80..<120).contains(row) else { return .null }
        let number = Int64(row)
        switch field {
        case 0: return .boolean(row % 3 == 0)
        case 1: return .int64(number * number - 500)
        case 2: return .int64((row % 2 == 0 ? 1 : -1) * (1 << 62 + number))
        case 3: return .double(Double(row) / 4)
        case 4: return .text("prefix é \(row / 4)" + String(repeating: "x", count: row % 5))
        default: return .int128(Int128(row * 1001 - 9000))
        }
    }

    @Test(arguments: ["plain", "dictionary", "fallback", "delta", "split"])
    func `every encoding gives the same values for any selection of rows`(name: String) throws {
        let table = try table(fixture(name))
        var random = SplitMix64(seed: 1)

        for percent in [100, 90, 50, 10, 2, 0] {
            let rows = Set((0..<150).filter { _ in random.next(in: 0..<100) < percent })
            for field in 0..<6 {
                let values = try table.values(field, where: percent == 100 ? nil : { rows.contains($0) })
                let expected = rows.sorted().map { Self.expected(field: field, row: $0) }
                #expect(values == expected, "field \(field), \(percent)% of the rows")
            }
        }
    }

    @Test func `logical types map to SQL types without a shift of time zone`() throws {
        let declared = try table(fixture("types")).fields.map { Field($0.name, .double) }
        let table = try MemoryFolder([fixture("types")]).table(rounding: AcceptedRounding(declared: declared))
        let expected: [(SQLType, Scalar, Scalar)] = [
            (.bigint, .int64(0), .int64(0xFFFF_FFFF)),
            (.decimal(precision: 20, scale: 0), .int128(1), .int128(Int128(UInt64.max))),
            (.double, .double(-1.5), .double(.infinity)),
            (.double, .double(-1.5), .double(0x1p-24)),
            (.date, .int64(-1), .int64(19_000)),
            (.time, .int64(1_000), .int64(86_399_999_000)),
            (.timestamp, .int64(-1), .int64(1)),
            (.timestamptz, .int64(-1_000), .int64(1_000_000)),
            (.text, .text("00000000-0000-0000-0000-000000000001"), .text("00112233-4455-6677-8899-aabbccddeeff")),
            (.bytea, .bytes([0xFF]), .bytes([])),
            (.double, .double(-1.5), .double(0x1p140)),
            (.null, .null, .null),
        ]

        for (field, (type, first, second)) in expected.enumerated() {
            #expect(table.fields[field].type == type)
            #expect(try table.values(field) == [first, second])
        }
    }

    @Test(arguments: [6, 10]) func `a value that its type would round is an error`(field: Int) throws {
        let table = try table(fixture("types"))

        #expect(throws: QueryError.self) { try table.values(field) }
    }

    @Test func `a decimal of more than 38 digits is exact`() throws {
        let bytes = [Int128(15), -15].map { number in
            (0..<16).reversed().map { UInt8(truncatingIfNeeded: (number * 10_000_000_000_000_000_000) >> (8 * $0)) }
        }
        var file = CraftedFile(type: .byteArray, rowCount: 2, body: CraftedFile.prefixed(bytes))
        file.path = [.init(convertedType: 5, precision: 76, scale: 20)]

        #expect(try table(file.bytes).texts() == ["1.500000000000000000", "-1.500000000000000000"])
    }

    @Test func `an INT96 timestamp is exact in the years 1 and 9999`() throws {
        let texts = try table(fixture("int96")).texts()

        #expect(texts == ["9999-12-31 23:59:59.999999", "0001-01-01 00:00:00"])
    }

    @Test func `a decimal of any byte length has its sign extended`() throws {
        let lengths = [1, 2, 7, 8, 9, 15, 16, 17, 30]
        let values = lengths.flatMap {
            [[UInt8](repeating: 0xFF, count: $0 - 1) + [0x85], [UInt8](repeating: 0, count: $0 - 1) + [5]]
        }
        var file = CraftedFile(type: .byteArray, rowCount: values.count, body: CraftedFile.prefixed(values))

        for precision in [3, 38] {
            file.path = [.init(convertedType: 5, precision: precision)]
            let texts = try table(file.bytes).texts()
            #expect(texts == lengths.flatMap { _ in ["-123", "5"] })
        }
    }

    @Test func `lists, structures and maps print as JSON, also if rows are skipped`() throws {
        let table = try table(fixture("nested"))
        let expected = [
            ["[[1,2],[],null,[null]]", "NULL", "[]", "[[3]]"],
            [#"{"x":1,"a \"b\"":["\n"]}"#, #"{"x":null,"a \"b\"":null}"#, "NULL", #"{"x":4,"a \"b\"":[]}"#],
            [#"{"1":"a","2":null}"#, "{}", "NULL", #"{"3":"c"}"#],
        ]

        for (field, rows) in expected.enumerated() {
            #expect(try table.texts(field) == rows)
            #expect(try table.texts(field) { $0 % 2 == 1 } == [rows[1], rows[3]])
        }
    }

    @Test func `a nested column describes its members`() throws {
        let types = try table(fixture("nested")).fields.map(\.type.description)

        #expect(types == ["BIGINT[][]", #"STRUCT(x INTEGER, a "b" TEXT[])"#, "MAP(INTEGER, TEXT)"])
    }

    @Test func `legacy lists follow the compatibility rules`() throws {
        let list = CraftedFile.Element(convertedType: 3)
        func repeated(_ name: String) -> CraftedFile.Element { .init(name: name, repetition: .repeated) }
        let cases: [([CraftedFile.Element], String)] = [
            ([repeated("c")], "[1,2]"),
            ([list, repeated("element")], "[1,2]"),
            ([list, repeated("bag"), .init(name: "x")], "[1,2]"),
            ([list, repeated("array"), .init(name: "x")], #"[{"x":1},{"x":2}]"#),
            ([list, repeated("c_tuple"), .init(name: "x")], #"[{"x":1},{"x":2}]"#),
            ([repeated("c"), .init(name: "x")], #"[{"x":1},{"x":2}]"#),
        ]
        let body = CraftedFile.levels([0, 1, 0]) + CraftedFile.levels([1, 1, 0]) + [1, 0, 0, 0, 2, 0, 0, 0]

        for (path, first) in cases {
            let file = CraftedFile(path: path, rowCount: 2, entryCount: 3, body: body)
            #expect(try table(file.bytes).texts() == [first, "[]"])
        }
    }

    @Test func `deprecated bit-packed levels start at the most significant bit`() throws {
        let path: [CraftedFile.Element] = [.init(repetition: .optional), .init(name: "x", repetition: .optional)]
        let file = CraftedFile(path: path, rowCount: 3, body: [0b1000_0100, 9, 0, 0, 0], levelEncoding: .bitPacked)

        #expect(try table(file.bytes).texts() == [#"{"x":9}"#, "NULL", #"{"x":null}"#])
    }

    @Test func `bit-packed and repeated runs of every width are read in any steps`() throws {
        var random = SplitMix64(seed: 2)
        for width in 1...32 {
            let values = (0..<300).map { $0 / 50 == 2 ? 1 : UInt32(truncatingIfNeeded: random.next()) >> (32 - width) }
            let buffer = Buffer(byteCount: 1_200)
            var sink = ByteSink()
            defer { withExtendedLifetime((buffer, sink)) {} }
            for (index, value) in values.enumerated() { buffer.cells()[index] = value }
            sink.appendHybrid(buffer.cells(), count: 300, width: width)

            var (decoder, decoded) = (HybridDecoder(sink.bytes, width: width), [UInt32]())
            while decoded.count < 300 {
                let step = min(random.next(in: 1..<70), 300 - decoded.count)
                try decoder.read(step, into: buffer.cells())
                decoded += (0..<step).map { buffer.cells()[$0] }
            }

            #expect(decoded == values, "width \(width)")
        }
    }

    @Test func `pages without a selected row are not read, and a count reads no page`() throws {
        let rows = (0..<4_000).map { Scalar.text("\($0)" + String(repeating: "x", count: 2_000)) }
        let folder = MemoryFolder([try encode([(Field("c", .text), rows)], .init(compression: .none))])
        let table = try folder.table()

        let values = try table.values { $0 == 3_999 }
        let afterSelection = folder.counters.readBytes
        let reader = try table.makeReader(for: ScanRequest(columns: []))
        try reader.open(table.splits(for: ScanRequest(columns: []))[0])
        let counts = [try reader.advance(), try reader.advance(), try reader.advance()]

        #expect(values == [rows[3_999]])
        #expect(afterSelection < 2_200_000)
        #expect(counts == [2_048, 1_952, 0])
        #expect(folder.counters.readBytes - afterSelection < 1_000)
    }
}
