import Columns
import CoreTypes
import Expressions
import Testing

@testable import QueryEngine

struct SortTests {
    private static func keys(_ random: inout SplitMix64) -> [SortKey] {
        (0..<random.next(in: 1..<4)).map { _ in
            SortKey(
                SortSample.columns[random.next(in: 1..<8)],
                isDescending: random.next(in: 0..<2) == 0,
                areNullsFirst: random.next(in: 0..<2) == 0
            )
        }
    }

    private static func sort(
        _ batches: [ColumnBatch],
        _ keys: [SortKey],
        limit: Int?,
        _ context: OperatorContext
    ) throws -> [SortSample.Row] {
        let output = SortSample.Output()
        try Sorter(keys, limit, SortSample.types, context).run(SortSample.hold(batches), into: output)
        return output.rows
    }

    @Test func `the key encoding has fixed bytes`() {
        let cases: [(Storage, Scalar, KeyOrder, String)] = [
            (.byte, .boolean(true), KeyOrder(), "0101"),
            (.int64, .int64(-2), KeyOrder(), "017ffffffffffffffe"),
            (.int64, .int64(1), KeyOrder(isDescending: true), "017ffffffffffffffe"),
            (.int64, .null, KeyOrder(), "028000000000000000"),
            (.int128, .int128(1 << 64 + 2), KeyOrder(), "0180000000000000010000000000000002"),
            (.double, .double(-0.0), KeyOrder(), "018000000000000000"),
            (.double, .double(-1), KeyOrder(), "01400fffffffffffff"),
            (.double, .double(-.nan), KeyOrder(), "01fff8000000000000"),
            (.bytes, .bytes([0x61, 0, 1, 2]), KeyOrder(), "0161010101020200"),
            (.bytes, .text("a"), KeyOrder(isDescending: true), "019eff"),
            (.bytes, .null, KeyOrder(areNullsFirst: true), "0000"),
        ]

        for (storage, value, order, expected) in cases {
            let encoded = KeyEncoding.encode([Column(storage, [value])], [order], count: 1)
            let digits = encoded.texts.bytes(at: 0).array.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
            #expect(digits == expected, "\(value)")
            extendLifetime(encoded)
        }
    }

    @Test(arguments: 0..<24) func `a sort is stable and agrees with the model`(seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        let (count, size) = [(0, 1), (70, 1), (200, 3), (900, 100), (400, 2_048), (2_500, 2_048)][seed % 6]
        let (sample, keys) = (SortSample(seed: random.next(), count: count), Self.keys(&random))
        let expected = SortSample.sorted(sample.rows, by: keys)
        let batches = SortSample.batches(sample.rows, size: size)

        for (tableBytes, limit) in [(nil, nil), (64, nil), (nil, seed), (64, 5 * seed), (8_000, 40)] as [(Int?, Int?)] {
            let actual = try Self.sort(batches, keys, limit: limit, SortSample.context(tableBytes: tableBytes))
            let difference = SortSample.difference(actual, Array(expected.prefix(limit ?? .max)))
            #expect(difference == nil, "memory \(tableBytes ?? -1), limit \(limit ?? -1)")
        }
    }

    @Test(arguments: 0..<12) func `the top rows include the first rows and few others`(seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        let (sample, keys, count) = (SortSample(seed: random.next(), count: 1_000), Self.keys(&random), 1 + 3 * seed)
        let (output, tableBytes) = (SortSample.Output(), seed % 3 == 0 ? 64 : nil)
        let top = try TopRows(keys, count, SortSample.types, SortSample.context(tableBytes: tableBytes), output)

        for (index, batch) in SortSample.batches(sample.rows, size: 50).enumerated() {
            try top.consume(batch)
            if index == 11 { try top.flush() }
        }
        try top.flush()

        let (actual, expected) = (SortSample.sorted(output.rows, by: keys), SortSample.sorted(sample.rows, by: keys))
        #expect(SortSample.difference(Array(actual.prefix(count)), Array(expected.prefix(count))) == nil)
        #expect(tableBytes != nil || actual.count == 2 * count)
    }

    @Test func `a computed key orders the rows and is not output`() throws {
        let sample = SortSample(seed: 1, count: 50)
        let key = try Expression.makeArithmetic(.subtract, .literal(.int64(0), .bigint), SortSample.id, at: nil)

        let actual = try Self.sort(
            SortSample.batches(sample.rows, size: 7),
            [SortKey(key)],
            limit: nil,
            SortSample.context(tableBytes: 64)
        )

        #expect(SortSample.difference(actual, sample.rows.reversed()) == nil)
    }

    @Test func `a sort spills only if it must, and frees its runs even if the disk is full`() throws {
        let batches = SortSample.batches(SortSample(seed: 2, count: 300).rows, size: 10)
        let (unused, used, full) = (MemorySpillStore(), MemorySpillStore(), MemorySpillStore(capacityBytes: 5_000))
        let keys = [SortKey(SortSample.text)]

        _ = try Self.sort(batches, keys, limit: nil, SortSample.context(tableBytes: nil, spill: unused))
        _ = try Self.sort(batches, keys, limit: nil, SortSample.context(tableBytes: 64, spill: used))
        let failed = try? Self.sort(batches, keys, limit: nil, SortSample.context(tableBytes: 64, spill: full))

        #expect(unused.writtenBytes == 0 && used.writtenBytes > 0)
        #expect(failed == nil)
        #expect(used.storedBytes + full.storedBytes == 0)
    }

    @Test func `keys that differ at every scale are sorted`() {
        let values = (0..<3_000).map { Scalar.int64(Int64(1) << ($0 * 37 % 63) + Int64($0 % 5)) }

        let order = RadixSort.order([Column(.int64, values)], [KeyOrder()], count: values.count)

        let expected = values.indices.sorted { SortSample.compare(values[$0], values[$1]) < 0 }
        let isEqual = values.indices.allSatisfy { Int(order.rows[$0]) == expected[$0] }
        #expect(isEqual)
    }
}
