import CoreTypes
import Testing

@testable import ClusterCore
@testable import RaftKV

@Suite struct KeyValueStoreTests {
    @Test func `a value has the version of the entry that set it`() {
        var store = KeyValueStore()

        let outcome = store.perform("a", "1", at: 7)

        #expect(outcome == .done(version: 7))
        #expect(store[Array("a".utf8)] == KeyValueStore.Item(value: Array("1".utf8), version: 7))
    }

    @Test func `the outcome reports whether a key was created`() throws {
        var store = KeyValueStore()
        let command = KeyValueCommand(key: [1], value: [2])

        let replies = try (1...2).map { try store.apply(command.encoded, at: LogIndex(rawValue: $0)) }

        #expect(replies.map { KeyValueOutcome.isOfNewKey($0) } == [true, false])
        #expect(replies.map { KeyValueOutcome($0) } == [.done(version: 1), .done(version: 2)])
    }

    @Test(arguments: [
        (KeyValueCommand.Condition.none, true), (.isAbsent, false), (.isPresent, true), (.hasVersion(1), true),
        (.hasVersion(2), false), (.hasValue(Array("old".utf8)), true), (.hasValue([]), false),
    ])
    func `an existing key changes only if the condition holds`(condition: KeyValueCommand.Condition, holds: Bool) {
        var store = KeyValueStore()
        _ = store.perform("a", "old", at: 1)

        let outcome = store.perform("a", "new", condition, at: 2)

        #expect(outcome == (holds ? .done(version: 2) : .conflict(version: 1)))
        #expect(store[Array("a".utf8)]?.value == Array((holds ? "new" : "old").utf8))
    }

    @Test(arguments: [(KeyValueCommand.Condition.isAbsent, true), (.isPresent, false), (.hasVersion(0), false)])
    func `a missing key is created only if the condition holds`(condition: KeyValueCommand.Condition, holds: Bool) {
        var store = KeyValueStore()

        let outcome = store.perform("a", "new", condition, at: 2)

        #expect(outcome == (holds ? .done(version: 2) : .conflict(version: 0)))
        #expect(store.count == (holds ? 1 : 0))
    }

    @Test func `removing a key frees its bytes, and removing it again reports that it is absent`() {
        var store = KeyValueStore()
        _ = store.perform("key", "value", at: 1)

        #expect(store.byteCount == 8)
        #expect(store.perform("key", nil, at: 2) == .done(version: 2))
        #expect(store.perform("key", nil, at: 3) == .absent)
        #expect(store.byteCount == 0)
    }

    @Test func `a repeated request takes effect once and gets the original outcome`() {
        var store = KeyValueStore()
        let request = IdempotencyKey(bytes: [1])
        _ = store.perform("a", "first", .isAbsent, request, at: 1)
        _ = store.perform("a", "second", at: 2)

        let again = store.perform("a", "first", .isAbsent, request, at: 3)

        #expect(again == .done(version: 1))
        #expect(store[Array("a".utf8)]?.value == Array("second".utf8))
    }

    @Test func `a fingerprint survives a snapshot, and distinguishes a retry from a different request`() throws {
        let header = try #require(IdempotencyKey(bytes: [9]))
        func command(legacy: UInt8, digest: UInt8?) -> [UInt8] {
            var command = KeyValueCommand(key: [1], value: [legacy], request: IdempotencyKey(bytes: [legacy]))
            command.fingerprint = digest.map { RequestFingerprint(key: header, digest: [$0]) }
            return command.encoded
        }
        var store = KeyValueStore()
        _ = try store.apply(command(legacy: 1, digest: nil), at: LogIndex(rawValue: 1))
        _ = try store.apply(command(legacy: 2, digest: 7), at: LogIndex(rawValue: 2))
        var restored = KeyValueStore()
        for part in store.parts { _ = restored.restore(part[...]) }

        let retries = [command(legacy: 3, digest: 7), command(legacy: 2, digest: nil), command(legacy: 4, digest: 8)]
        let outcomes = try retries.map { KeyValueOutcome(try restored.apply($0, at: LogIndex(rawValue: 3))) }

        #expect(outcomes == [.done(version: 2), .done(version: 2), .keyReused])
        #expect(restored[[1]]?.value == [2])
    }

    @Test func `a fingerprint's key can be reused once its request is evicted`() throws {
        var remembered = RememberedOutcomes()
        let keys = (0..<3).compactMap { IdempotencyKey(bytes: [$0]) }
        let fingerprint = RequestFingerprint(key: keys[2], digest: [1])

        remembered.add(.absent, for: keys[0], fingerprint: fingerprint, limit: 1)
        remembered.add(.absent, for: keys[1], limit: 1)

        #expect(remembered[keys[0], fingerprint] == nil)
        #expect(!remembered.hasFingerprints)
    }

    @Test func `the oldest requests are evicted first`() {
        var remembered = RememberedOutcomes()
        let requests = (0..<5).compactMap { IdempotencyKey(bytes: [$0]) }

        for (index, request) in requests.enumerated() {
            remembered.add(.done(version: UInt64(index)), for: request, limit: 3)
        }

        #expect(requests.map { remembered[$0] != nil } == [false, false, true, true, true])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `a store that is restored from its parts behaves like the original`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var store = KeyValueStore()
        for index in 1...400 { _ = store.performRandom(&random, at: UInt64(index)) }
        var restored = KeyValueStore()

        let areRestored = store.parts.map { restored.restore($0[...]) }

        #expect(!areRestored.contains(false))
        #expect(restored.parts == store.parts)
        var other = random
        for index in 401...600 as ClosedRange<UInt64> {
            #expect(store.performRandom(&random, at: index) == restored.performRandom(&other, at: index))
        }
        #expect(restored.byteCount == store.byteCount && restored.count == store.count)
    }

    @Test(arguments: 0..<200 as Range<UInt64>)
    func `corrupt bytes either decode as a valid command or part, or are rejected`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var store = KeyValueStore()
        _ = store.performRandom(&random, at: 1)
        var command = KeyValueCommand(key: [1, 2], value: [3], condition: .hasValue([4])).encoded
        var part = store.parts.max { $0.count < $1.count } ?? []
        command[random.next(in: 0..<command.count)] = UInt8(truncatingIfNeeded: random.next())
        part[random.next(in: 0..<part.count)] = UInt8(truncatingIfNeeded: random.next())

        if let read = KeyValueCommand(command) { #expect(read.encoded == command) }
        var restored = KeyValueStore()
        if restored.restore(part[...]) { #expect(restored.count <= 1) }
    }
}

extension KeyValueStore {
    var parts: [[UInt8]] {
        var parts: [[UInt8]] = []
        while let part = self.part(parts.count) { parts.append(part) }
        return parts
    }

    mutating func perform(
        _ key: String,
        _ value: String?,
        _ condition: KeyValueCommand.Condition = .none,
        _ request: IdempotencyKey? = nil,
        at index: UInt64
    ) -> KeyValueOutcome? {
        let command = KeyValueCommand(
            key: Array(key.utf8),
            value: value.map { Array($0.utf8) },
            condition: condition,
            request: request
        )
        return (try? self.apply(command.encoded, at: LogIndex(rawValue: index))).flatMap { KeyValueOutcome($0) }
    }

    mutating func performRandom(_ random: inout SplitMix64, at index: UInt64) -> KeyValueOutcome? {
        let conditions: [KeyValueCommand.Condition] = [.none, .none, .isAbsent, .isPresent, .hasVersion(index / 2)]
        return self.perform(
            "key \(random.next(in: 0..<50))",
            random.chance(percent: 70) ? "value \(random.next(in: 0..<1_000))" : nil,
            conditions[random.next(in: 0..<conditions.count)],
            IdempotencyKey(bytes: [UInt8(random.next(in: 0..<100))]),
            at: index
        )
    }
}

@Suite struct KeyValuePageTests {
    @Test func `pages return every item once, however large the items are`() throws {
        var store = KeyValueStore()
        let large = String(repeating: "x", count: 300 << 10)
        let keys = (0..<40).map { "key-\($0)" }
        for (index, key) in keys.enumerated() {
            _ = store.perform(key, index % 3 == 0 ? large : "v", at: UInt64(index) + 1)
        }

        var found: [String] = []
        var pageCount = 0
        var last: [UInt8]?
        while true {
            let page = try #require(KeyValuePage(store.reply(KeyValueQuery.items(after: last).encoded)))
            found += page.entries.map { String(decoding: $0.key, as: UTF8.self) }
            pageCount += 1
            last = page.entries.last?.key
            if page.isLast { break }
        }

        #expect(found.sorted() == keys.sorted())
        #expect(pageCount > 2)
    }

    @Test func `a query with an unknown version gets an empty reply`() {
        #expect(KeyValueStore().reply([]) == [])
        #expect(KeyValueStore().reply([99, 1]) == [])
    }
}
