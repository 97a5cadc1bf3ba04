import CoreTypes
import Engine
import EventualService
import FluentSyntax
import Testing

@testable import EventualCore

@Suite struct ReadCacheTests {
    private static func copy(_ key: [UInt8], in collection: Int, from store: LocalEventualStore) -> [UInt8]? {
        var keyBytes = ByteBuffer()
        var value = ByteBuffer()
        for byte in key { keyBytes.append(byte) }
        return store.copyValue(of: keyBytes.bytes, in: collection, to: &value) ? value.bytes.array : nil
    }

    @Test(arguments: UInt64(1)...3)
    func `a read returns the last write to its collection`(seed: UInt64) throws {
        let store = try LocalEventualStore(.init(directory: nil) { _ in })
        defer { store.close() }
        let collections = try ["a", "b"].map { try store.open(EventualCollection(.map, $0)) }
        var random = SplitMix64(seed: seed)
        var model: [[Int]: [UInt8]] = [:]

        for _ in 0..<5_000 {
            let (collection, key) = (collections[Int(random.next() % 2)], [UInt8(random.next() % 8)])
            let value = [UInt8](repeating: UInt8(random.next() % 200), count: 1 + Int(random.next() % 1_500))
            switch random.next() % 30 {
            case 0, 1:
                try store.write(.put(value, milliseconds: nil), to: key, in: collection)
                model[[collection, Int(key[0])]] = value
            case 2:
                try store.write(.remove, to: key, in: collection)
                model[[collection, Int(key[0])]] = nil
            default: try #require(Self.copy(key, in: collection, from: store) == model[[collection, Int(key[0])]])
            }
        }
    }

    @Test func `all keys can be read when there are more than the cache holds`() throws {
        let store = try LocalEventualStore(.init(directory: nil) { _ in })
        defer { store.close() }
        let collection = try store.open(EventualCollection(.map, "a"))
        let keys = (0..<3 * ReadCache.entryLimit).map { Array("\($0)".utf8) }
        for key in keys { try store.write(.put(key, milliseconds: nil), to: key, in: collection) }

        let wrong = (keys + keys).filter { Self.copy($0, in: collection, from: store) != $0 }

        #expect(wrong.isEmpty)
    }
}
