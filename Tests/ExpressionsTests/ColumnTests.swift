import Columns
import Testing

@Suite struct ColumnTests {
    private static let samples: [(storage: Storage, values: [Scalar])] = [
        (.byte, [.boolean(true), .null, .boolean(false), .boolean(true)]),
        (.int64, [.int64(.min), .int64(0), .int64(7), .int64(.max)]),
        (.int128, [.null, .int128(.max), .int128(-1), .null]),
        (.double, [.double(1.5), .double(-.infinity), .null, .double(0)]),
        (.bytes, [.text("twelve bytes"), .text("thirteen byte"), .null, .text(String(repeating: "é", count: 200))]),
    ]

    private var batch: ColumnBatch { ColumnBatch(Self.samples.map { Column($0.storage, $0.values) }, count: 4) }

    @Test func `gathering and slicing keep values and NULLs`() {
        for (storage, values) in Self.samples {
            let column = Column(storage, values)
            let withGap = Selection([3, Int(Selection.noRow), 1])

            let results = [column.gathered(Selection([3, 0, 3, 2])), column.gatheredOrNull(withGap), column[1..<3]]

            let expected = [[3, 0, 3, 2].map { values[$0] }, [values[3], .null, values[1]], Array(values[1..<3])]
            #expect(results.map(\.scalars) == expected)
        }
    }

    @Test func `a builder grows, and later rows do not change an earlier column`() {
        for (storage, values) in Self.samples {
            var builder = ColumnBuilder(storage)
            builder.append(Column(storage, [values[1]]))
            let early = builder.column

            for _ in 0..<50 { builder.append(Column(storage, values), Selection([2, 3, 0])) }

            let expected = [values[1]] + (0..<50).flatMap { _ in [values[2], values[3], values[0]] }
            #expect(builder.column.scalars == expected)
            #expect(early.scalars == [values[1]])
        }
    }

    @Test func `equal keys have equal hashes and different keys have different ones`() {
        func hashes(_ storage: Storage, _ values: [Scalar], seed: UInt64 = 0) -> [UInt64] {
            let hashes = RowHashes(of: [Column(storage, values)], count: values.count, seed: seed)
            return withExtendedLifetime(hashes) { values.indices.map { hashes.values[$0] } }
        }
        let texts = (0..<40).map { position in Scalar.bytes((0..<40).map { $0 == position ? 1 : 0 }) }

        let doubles = hashes(.double, [.double(0), .double(-0.0), .double(.nan), .double(-.nan)])
        let all = hashes(.bytes, texts + texts) + hashes(.bytes, texts, seed: 1)

        #expect(doubles == [doubles[0], doubles[0], doubles[2], doubles[2]])
        #expect(Set(all).count == 80)
    }

    @Test func `an encoded batch decodes to the same values`() throws {
        let encoded = BatchCodec.encode(self.batch)

        let decoded = try withExtendedLifetime(encoded) {
            try BatchCodec.decode(encoded.bytes, as: Self.samples.map(\.storage))
        }

        #expect(decoded.columns.map(\.scalars) == Self.samples.map(\.values))
    }

    private static func packed(_ batch: ColumnBatch) -> [UInt8] {
        let packed = PackedBatch(batch)
        let buffer = Buffer(byteCount: packed.byteCount)
        packed.write(to: buffer.cells())
        return withExtendedLifetime(buffer) { buffer.bytes.array }
    }

    private static func unpacked(_ bytes: [UInt8], as storages: [Storage]) -> ColumnBatch? {
        let buffer = Buffer(copying: bytes)
        return withExtendedLifetime(buffer) { try? PackedBatch.decode(buffer.bytes, as: storages) }
    }

    @Test func `a packed batch decodes to the same values`() {
        let decoded = Self.unpacked(Self.packed(self.batch), as: Self.samples.map(\.storage))

        #expect(decoded?.columns.map(\.scalars) == Self.samples.map(\.values))
    }

    @Test(arguments: 0...40) func `packed texts of every length keep their bytes and their hashes`(limit: Int) throws {
        let column = Column(.bytes, (0...limit).map { .bytes((0..<$0).map { UInt8(255 - $0) }) })

        let decoded = try #require(Self.unpacked(Self.packed(ColumnBatch([column], count: limit + 1)), as: [.bytes]))

        #expect(decoded.columns[0].scalars == column.scalars)
        #expect((0...limit).allSatisfy { decoded.columns[0].texts[$0].equals(column.texts[$0]) })
    }

    @Test func `a truncated packed batch is an error, and a damaged one is an error or readable`() {
        let (bytes, storages) = (Self.packed(self.batch), Self.samples.map(\.storage))

        #expect(bytes.indices.allSatisfy { Self.unpacked(Array(bytes[..<$0]), as: storages) == nil })
        for position in bytes.indices {
            var copy = bytes
            copy[position] ^= 0x81
            #expect(
                Self.unpacked(copy, as: storages)?.columns.allSatisfy { $0.scalars.count == self.batch.count } != false
            )
        }
    }

    @Test func `a truncated batch is an error, and a damaged one is an error or readable`() {
        let original = BatchCodec.encode(self.batch)
        let bytes = withExtendedLifetime(original) { original.bytes.array }
        func rowCount(_ bytes: [UInt8]) -> Int? {
            let buffer = Buffer(copying: bytes)
            let batch = withExtendedLifetime(buffer) {
                try? BatchCodec.decode(buffer.bytes, as: Self.samples.map(\.storage))
            }
            return batch?.columns.map(\.scalars.count).min()
        }

        let truncated = bytes.indices.compactMap { rowCount(Array(bytes[..<$0])) }
        let damaged = bytes.indices.map { position in
            var copy = bytes
            copy[position] ^= 0x81
            return rowCount(copy)
        }

        #expect(truncated.isEmpty)
        #expect(Set(damaged) == [nil, 4])
    }
}
