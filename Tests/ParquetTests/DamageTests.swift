import Columns
import CoreTypes
import Testing

@testable import Parquet

struct DamageTests {
    @Test func `each kind of invalid file has its own error`() throws {
        var noNulls = CraftedFile(path: [.init(repetition: .optional)], body: CraftedFile.levels([0]))
        noNulls.statistics = { $0.int64(3, 0) }
        func string(_ bytes: [UInt8], _ converted: Int, precision: Int? = nil) -> [UInt8] {
            let element = CraftedFile.Element(convertedType: converted, precision: precision)
            return CraftedFile(path: [element], type: .byteArray, body: CraftedFile.prefixed([bytes])).bytes
        }
        let place = "cannot read `0.parquet`, column `c`, row group 0: "
        let cases: [([UInt8], String)] = [
            ([], "cannot read `0.parquet`: the file is empty"),
            (CraftedFile().bytes.dropLast(), "does not end with the Parquet signature"),
            (CraftedFile().bytes.dropLast() + [UInt8(ascii: "E")], "encryption is not supported"),
            (CraftedFile(codec: 3).bytes, place + "LZO compression is not supported"),
            (CraftedFile(rowCount: 2).bytes, place + "a page has fewer values"),
            (CraftedFile(rowCount: 1 << 31, entryCount: 1).bytes, place + "the column chunk has 1 values"),
            (CraftedFile(uncompressedBytes: 1 << 30, codec: 6).bytes, "cannot be decompressed"),
            (CraftedFile(encoding: .rleDictionary).bytes, place + "a page refers to a missing dictionary"),
            (CraftedFile(path: Array(repeating: .init(), count: 101)).bytes, "more than 100 levels"),
            (
                CraftedFile(path: [.init(repetition: .optional)], body: CraftedFile.levels([2])).bytes,
                "repetition level is greater"
            ),
            (noNulls.bytes, place + "the column contains a NULL"),
            (string([0xC3, 0x28], 0), place + "a string is not valid UTF-8"),
            (string([0xED, 0xA0, 0x80], 0), place + "a string is not valid UTF-8"),
            (string(Array("{".utf8), 19), place + "cannot convert"),
            (string([100], 5, precision: 2), place + "a value has more digits"),
            (string([1] + [UInt8](repeating: 0, count: 16), 5, precision: 38), place + "a value has more digits"),
        ]

        for (bytes, expected) in cases {
            let message = failure { try table(bytes).values() }
            #expect(message.contains(expected))
        }
    }

    @Test func `a changed byte in a page fails its checksum`() throws {
        var bytes = try encode([(Field("c", .text), [.text("payload")])], .init(compression: .none))
        let position = try #require(bytes.firstRange(of: Array("payload".utf8)))

        bytes[position.lowerBound] ^= 1

        #expect(failure { try table(bytes).values() }.contains("does not match its checksum"))
    }

    @Test(arguments: ["plain", "dictionary", "delta", "split", "types", "nested", "periods"])
    func `random damage gives rows or an error that names the file`(name: String) throws {
        let original = try fixture(name)
        for seed in 0..<UInt64(120) {
            var (bytes, random) = (original, SplitMix64(seed: seed))
            for _ in 0...seed % 3 {
                bytes[random.next(in: 0..<bytes.count)] =
                    seed % 2 == 0 ? UInt8(truncatingIfNeeded: random.next()) : 0xFF
            }

            let message = failure {
                let table = try table(bytes)
                return try table.fields.indices.map { try table.values($0) { seed % 4 < 2 || $0 % 3 == 0 } }
            }

            #expect(message.isEmpty || message.hasPrefix("cannot read "), "seed \(seed)")
        }
    }
}
