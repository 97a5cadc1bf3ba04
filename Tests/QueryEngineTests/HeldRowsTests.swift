import Columns
import QueryEngine
import Testing

struct HeldRowsTests {
    private static let types: [SQLType] = [.bigint, .text]
    private static let storages = types.map(\.storage)
    private static let rows: [[Scalar]] = (0..<5_000).map {
        [.int64($0), $0 % 7 == 0 ? .null : .text("the text of row number \($0)")]
    }

    @Test(arguments: [nil, 200_000, 64])
    func `rows are read back in order and are then released`(tableBytes: Int?) throws {
        let resources = StageResources(tableBytes: tableBytes)
        do {
            let writer = HeldRowsWriter(Self.storages, resources.context)
            for batch in ColumnBatch.batches(ofScalars: Self.rows, Self.types, batchRows: 700) {
                try writer.append(batch)
            }
            let held = try writer.finish()

            let (first, second) = (try held.scalarRows(), try held.scalarRows())

            #expect(first == Self.rows && second == Self.rows)
            #expect(held.rowCount == Self.rows.count)
            #expect(held.isSpilled == (tableBytes != nil))
        }
        #expect(resources.isReleased)
    }

    @Test func `a selection of long values is copied into small batches`() throws {
        let resources = StageResources()
        let batch = ColumnBatch([Column(.bytes, [.null, .bytes(Array(repeating: 65, count: 300_000))])], count: 2)
        let writer = HeldRowsWriter([.bytes], resources.context)

        try writer.append(batch, Selection(Array(repeating: 1, count: 40)))

        var (rowCount, textBytes, largest) = (0, 0, 0)
        try writer.finish().forEach { batch in
            (rowCount, largest) = (rowCount + batch.count, max(largest, batch.byteCount))
            textBytes += batch.columns[0].outOfLineByteCount
            return true
        }
        #expect([rowCount, textBytes] == [40, 12_000_000])
        #expect(largest < 2 << 20)
    }

    @Test(arguments: [nil, 64])
    func `rows without columns are counted`(tableBytes: Int?) throws {
        let writer = HeldRowsWriter([], StageResources(tableBytes: tableBytes).context)

        for count in [3, 2_048, 1_000, 1_000, 1_000] { try writer.append(ColumnBatch([], count: count)) }

        #expect(try writer.finish().scalarRows().count == 5_051)
    }

    @Test func `a writer that is abandoned releases its memory and its run`() throws {
        for resources in [StageResources(), StageResources(tableBytes: 64)] {
            do {
                let writer = HeldRowsWriter(Self.storages, resources.context)
                for batch in ColumnBatch.batches(ofScalars: Self.rows, Self.types) { try writer.append(batch) }
                #expect(!resources.isReleased)
            }
            #expect(resources.isReleased)
        }
    }

    @Test(arguments: [nil, 64])
    func `partitions are even and ordered, and another seed divides one of them evenly`(tableBytes: Int?) throws {
        let resources = StageResources(tableBytes: tableBytes)
        func split(_ rows: [[Scalar]], seed: UInt64) throws -> [[[Scalar]]] {
            let writer = PartitionWriter(Self.storages, keys: [0], partitionCount: 5, seed: seed, resources.context)
            for batch in ColumnBatch.batches(ofScalars: rows, Self.types) { try writer.append(batch) }
            return try writer.finish().map { try $0.scalarRows() }
        }

        let partitions = try split(Self.rows, seed: 0)

        let areOrdered = partitions.allSatisfy { rows in rows == Self.rows.filter(Set(rows).contains) }
        #expect(areOrdered)
        #expect(JoinCase.counts(of: partitions.flatMap(\.self)) == JoinCase.counts(of: Self.rows))
        let sizes = (partitions.map(\.count), try split(partitions[0], seed: 2).map(\.count))
        let areEven = sizes.0.allSatisfy { $0 > 850 } && sizes.1.allSatisfy { $0 > 140 }
        #expect(areEven, "\(sizes)")
        #expect(resources.isReleased)
    }

    @Test func `the largest partition spills first, and part of the pool stays free`() throws {
        let resources = StageResources(tableBytes: 150_000)
        let writer = PartitionWriter([.int64], keys: [], partitionCount: 2, seed: 0, resources.context)
        let batch = ColumnBatch([Column(.int64, repeating: .int64(1), count: 2_048)], count: 2_048)

        for partition in [0, 0, 0, 0, 0, 1] { try writer.append(batch, to: partition) }
        let reservedBytes = resources.memory.reservedBytes
        try writer.append(batch, to: 1)

        #expect(reservedBytes <= 100_000)
        #expect(try writer.finish().map(\.isSpilled) == [true, false])
    }
}
