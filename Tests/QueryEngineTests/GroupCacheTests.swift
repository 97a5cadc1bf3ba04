import Columns
import CoreTypes
import Testing

@testable import QueryEngine

struct GroupCacheTests {
    /// Returns a dictionary whose entries repeat, and lie in a range that depends on the seed.
    private static func dictionary(_ storage: Storage, _ random: inout SplitMix64) -> ColumnDictionary {
        let starts: [Int64] = [0, 0, 0, 0, -3, 9, 500, .min, .max - 4]
        let start = starts[Int(random.next() % 9)]
        let values = (0..<12).map { _ -> Scalar in
            let number = start &+ Int64(random.next() % 7)
            guard random.next() % 30 != 0 else { return .null }
            return storage == .int64
                ? .int64(number) : storage == .byte ? .boolean(number % 2 == 0) : .text("\(number)")
        }
        return ColumnDictionary(Column(storage, values))
    }

    @Test(arguments: 0..<30) func `each row gets the only group with its keys`(seed: Int) throws {
        let layouts: [[Storage]] = [[.int64], [.bytes], [.bytes, .int64], [.int64, .byte, .int64], [.bytes, .bytes]]
        var random = SplitMix64(seed: UInt64(seed))
        let storages = layouts[seed % 5]
        let table = makeGroupTable(storages)
        let cache = GroupCache(table, keyCount: storages.count, limitBytes: seed % 3 == 0 ? 256 : 1 << 20)
        var dictionaries = storages.map { Self.dictionary($0, &random) }
        var seen: Set<[Scalar]> = []

        for _ in 0..<80 {
            let columns = storages.indices.map { key in
                if random.next() % 12 == 0 { dictionaries[key] = Self.dictionary(storages[key], &random) }
                var column = dictionaries[key].column(Selection(rows: (0..<16).map { _ in Int(random.next() % 12) }))
                if random.next() % 10 == 0 { column.codes = nil }
                return column
            }
            let groups = try #require(cache.groups(of: ColumnBatch(columns, count: 16)))

            seen.formUnion((0..<16).map { row in columns.map { $0[row] } })
            #expect(table.keys.gathered(groups).columns.map(\.scalars) == columns.map(\.scalars))
            #expect(table.count == seen.count)
        }
    }
}
