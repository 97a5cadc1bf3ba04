import CoreTypes
import Engine
import FluentSyntax
import Testing

@testable import EventualCore
@testable import EventualService

@Suite struct IncrementBufferTests {
    /// Increments as a program does, and returns whether the buffer took the increment.
    @discardableResult
    private static func add(
        _ amount: Int64,
        to key: [UInt8],
        in collection: Int,
        of store: LocalEventualStore
    ) throws -> Bool {
        var bytes = ByteBuffer(capacity: 8)
        for byte in key { bytes.append(byte) }
        if store.addIfBuffered(amount, to: bytes.bytes, in: collection) { return true }
        try store.write(.increment(Int128(amount)), to: key, in: collection)
        return false
    }

    @Test(arguments: UInt64(1)...3)
    func `a read returns the sum of all increments since the last removal`(seed: UInt64) throws {
        let store = try LocalEventualStore(.init(directory: nil) { _ in })
        defer { store.close() }
        let collections = try ["a", "b"].map { try store.open(EventualCollection(.map, $0)) }
        var random = SplitMix64(seed: seed)
        var model: [[Int]: Int128] = [:]
        var bufferedCount = 0

        for _ in 0..<5_000 {
            let (collection, key) = (collections[Int(random.next() % 2)], [UInt8(random.next() % 4)])
            let place = [collection, Int(key[0])]
            switch random.next() % 200 {
            case 0:
                try store.write(.remove, to: key, in: collection)
                model[place] = nil
            case 1: try store.flush()
            case 2..<8:
                let value = try store.read(key, in: collection, mayWait: true)
                try #require(value == model[place].map { EventualValue.count($0) })
            default:
                let amount = [1, -3, .max, .min][Int(random.next() % 4)] as Int64
                if try Self.add(amount, to: key, in: collection, of: store) { bufferedCount += 1 }
                model[place, default: 0] += Int128(amount)
            }
        }

        #expect(bufferedCount > 0)
    }

    @Test func `increments of more keys than the buffer holds are all kept`() throws {
        let store = try LocalEventualStore(.init(directory: nil) { _ in })
        defer { store.close() }
        let collection = try store.open(EventualCollection(.map, "a"))
        let keys = (0..<2 * IncrementBuffer.entryLimit).map { Array("\($0)".utf8) }

        for key in keys + keys + keys { try Self.add(1, to: key, in: collection, of: store) }

        let values = try store.scan(collection, prefix: []).map(\.value)
        #expect(values == Array(repeating: EventualValue.count(3), count: keys.count))
    }

    @Test func `a watcher sees every increment`() throws {
        let store = try LocalEventualStore(.init(directory: nil) { _ in })
        defer { store.close() }
        let collection = try store.open(EventualCollection(.map, "a"))
        let start = try store.changes(of: collection, after: nil).position

        for _ in 0..<3 { try Self.add(1, to: [1], in: collection, of: store) }

        let values = try store.changes(of: collection, after: start).rows?.map(\.value)
        #expect(values == [.count(1), .count(2), .count(3)])
    }
}
