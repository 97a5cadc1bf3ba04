import Columns
import CoreTypes
import Testing

@testable import Parquet

struct RowGroupTests {
    /// Returns a reader of one field that is at the first batch of a file, and the size of that batch.
    private func start(_ file: [UInt8], field: Int = 0) throws -> (reader: any TableReader, count: Int) {
        var request = ScanRequest(columns: [field])
        request.codedFields = [field]
        let table = try table(file)
        let reader = try table.makeReader(for: request)
        try reader.open(table.splits(for: request)[0])
        return (reader, try reader.advance())
    }

    @Test(arguments: [1, 2, 13])
    func `the codes of selected rows refer to their values`(step: Int) throws {
        let values: [Scalar] = (0..<500).map { $0 % 7 == 0 ? .null : .text("a long repeated value \($0 % 9)") }
        let (reader, count) = try self.start(encode([(Field("c", .text), values)]))
        let rows = Array(stride(from: 0, to: count, by: step))

        let column = try reader.column(0, rows: Selection(rows))

        let codes = try #require(column.codes)
        #expect(column.scalars == rows.map { values[$0] })
        #expect(codes.dictionary.column(Selection(codes.buffer, count: rows.count)).scalars == column.scalars)
    }

    @Test func `a dictionary excludes only the values that no page has`() throws {
        let padding = String(repeating: "x", count: 2_000)
        let repeated: [Scalar] = (0..<2_048).map { .text("\($0 % 600)" + padding) }
        func excludes(_ wanted: Scalar, from values: [Scalar]) throws -> Bool? {
            let file = try encode([(Field("c", .text), values)])
            return try self.start(file).reader.rowGroups?.dictionary(of: 0) { !$0.scalars.contains(wanted) }
        }
        let few = Array(repeating: Scalar.text("a"), count: 2_048)

        #expect(try excludes(.text("b"), from: few + [.null]) == true)
        #expect(try excludes(.text("a"), from: few) == false)
        #expect(try excludes(.null, from: few + [.null]) == false)
        #expect(try excludes(.text("b"), from: few + repeated + [.text("b")]) == false)
    }

    @Test func `statistics without a NULL count or exactness flags are only bounds`() throws {
        var file = CraftedFile(path: [.init(repetition: .optional, convertedType: 0)], type: .byteArray)
        file.statistics = { fields in
            fields.binary(5, Array("ab".utf8))
            fields.binary(6, Array("ab".utf8))
        }

        let range = try #require(self.start(file.bytes).reader.rowGroups?.range(of: 0))

        #expect(range.mayHaveNulls && !range.isExact)
        #expect(Scalar.isLess(.text("ab\u{10FFFF}"), range.upper))
    }

    @Test(arguments: [10, 12])
    func `the text statistics of old Arrow versions are ignored`(version: Int) throws {
        var file = CraftedFile(path: [.init(convertedType: 0)], type: .byteArray)
        file.createdBy = "parquet-cpp-arrow version \(version).0.1"
        file.statistics = { fields in for field in [5, 6] { fields.binary(field, Array("ab".utf8)) } }

        #expect(try table(file.bytes).rowGroups(from: .text("z"), to: nil) == (version == 10 ? [0] : []))
    }

    @Test func `values of every bit width are unpacked`() throws {
        var random = SplitMix64(seed: 1)
        for width in 1...32 {
            let bytes = (0..<5 * width).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            let (input, output) = (Buffer(copying: bytes), Buffer(byteCount: 160))
            defer { extendLifetime((input, output)) }
            var decoder = HybridDecoder(packed: input.bytes, width: width)

            try decoder.skip(3)
            try decoder.read(37, into: output.cells())

            var expected = [UInt32](repeating: 0, count: 40)
            for bit in 0..<40 * width where bytes[bit / 8] >> (bit % 8) & 1 == 1 {
                expected[bit / width] |= 1 << (bit % width)
            }
            #expect((0..<37).map { output.cells(UInt32.self)[$0] } == Array(expected[3...]), "width \(width)")
        }
    }

    @Test func `the validation of text agrees with the standard library`() {
        var random = SplitMix64(seed: 1)
        let characters = ["a", "bcdefgh", "é", "\u{800}", "\u{D7FF}", "\u{10000}", "\u{10FFFF}"].map { Array($0.utf8) }
        let edges: [UInt8] = [0x7F, 0x80, 0x8F, 0x90, 0x9F, 0xA0, 0xBF, 0xC1, 0xC2, 0xE0, 0xED, 0xF0, 0xF4, 0xF5]
        for _ in 0..<5_000 {
            var bytes = (0..<random.next(in: 1..<40)).flatMap { _ in characters[random.next(in: 0..<7)] }
            if random.next() % 2 == 0 { bytes[random.next(in: 0..<bytes.count)] = edges[random.next(in: 0..<14)] }
            let (buffer, count) = (Buffer(copying: bytes), bytes.count - random.next(in: 0..<2))

            let isValid = withExtendedLifetime(buffer) { buffer.prefix(count).isValidUTF8 }

            #expect(isValid == (String(validating: bytes[..<count], as: UTF8.self) != nil), "\(bytes[..<count])")
        }
    }
}
