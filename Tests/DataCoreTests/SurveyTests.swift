import Testing

@testable import DataCore

@Suite struct SurveyTests {
    /// Returns a store with rows and items of all kinds, in two spaces.
    private static func filled() throws -> StoreUnderTest {
        var log = StoreUnderTest()
        for number in 0..<20 { _ = try log.commit(.put(#require(DataKey("bank", [UInt8(number)])), "\(number)", 500)) }
        _ = try log.commit(.put("shop/a", "1"))
        for text in ["x", "y", "z"] { _ = try log.commit(.send(text, to: "bank/q")) }
        _ = try log.commit(.lease("bank/q", milliseconds: 900, attemptLimit: 3, failures: "bank/f"))
        _ = try log.commit(.send("later", to: "bank/q", after: 700))
        return log
    }

    @Test func `clearing a space releases its bytes and deadlines`() throws {
        var log = try Self.filled()

        _ = try log.commit(.clear(space: "bank", buckets: 0..<DataKey.bucketCount))

        #expect(log.store.sizes == ["shop": .init(rowCount: 1, itemCount: 0, byteCount: log.store.byteCount)])
        #expect(!log.store.hasDeadlines)
        #expect(log["shop/a"] == "1")
        try log.restart()
    }

    @Test func `clearing some buckets leaves the others intact`() throws {
        var log = try Self.filled()
        let bucket = try #require(DataKey("bank", [7])).bucket

        _ = try log.commit(.clear(space: "bank", buckets: bucket..<(bucket + 1)))

        #expect(log.store[try #require(DataKey("bank", [7]))] == nil)
        #expect(log.store.sizes["bank"]?.rowCount ?? 0 >= 15)
    }

    @Test func `copying the entries to another store preserves their contents and deadlines`() throws {
        var log = try Self.filled()
        _ = try log.tick(0)
        _ = try log.tick(200)
        var copy = StoreUnderTest()
        for kind in [DataStore.Entry.Kind.row, .item] {
            for bucket in 0..<DataKey.bucketCount {
                for entry in log.store.entries(kind, inBucket: bucket, of: { $0 == "bank" }) {
                    _ = try copy.commit(entry.operation)
                }
            }
        }

        #expect(copy.store.sizes["bank"] == log.store.sizes["bank"])
        #expect(copy.store.items(of: "bank/q", limit: 9).map(\.text) == ["x", "y", "z"])
        _ = try copy.tick(0)
        _ = try copy.tick(299)
        #expect(copy.store.sizes["bank"]?.rowCount == 20)
        _ = try copy.tick(1)
        #expect(copy.store.sizes["bank"]?.rowCount == nil || copy.store.sizes["bank"]?.rowCount == 0)
        _ = try copy.tick(200)
        #expect(copy.store.items(of: "bank/q", limit: 9).map(\.text) == ["x", "y", "z", "later"])
    }

    @Test func `queries return the extent of a queue and read several rows together`() throws {
        let store = try Self.filled().store

        let extent = try DataStore.extent(from: store.reply(DataQuery.extent(of: "bank/q").encoded))
        let rows = try DataStore.theseRows(from: store.reply(DataQuery.these(["shop/a", "shop/b"]).encoded))

        #expect((extent.freeCount, extent.heldCount, extent.delayedCount) == (2, 1, 1))
        #expect(extent.first?.text == "y")
        #expect(rows.map { $0?.value } == [Array("1".utf8), nil])
    }
}
