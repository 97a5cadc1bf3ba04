import ClusterCore
import CoreTypes
import Testing

@testable import DataCore

/// A store with a simulated log, which gives each command the next index.
struct StoreUnderTest {
    private(set) var store = DataStore()
    private(set) var index: UInt64 = 0

    init(quota: DataStore.Quota = DataStore.Quota()) { self.store.quota = quota }

    mutating func perform(_ command: DataCommand) throws -> DataOutcome {
        self.index += 1
        let reply = try self.store.apply(command.encoded, at: LogIndex(rawValue: self.index))
        return try #require(DataOutcome(reply))
    }

    mutating func commit(
        _ operations: DataTransaction.Operation...,
        reads: [DataTransaction.Read] = [],
        request: SessionRequest? = nil
    ) throws -> DataOutcome {
        try self.perform(.transact(DataTransaction(request: request, reads: reads, operations: operations)))
    }

    /// Advances the store clock by `milliseconds`, as measured by a leader that has seen all entries.
    mutating func tick(_ milliseconds: Int64) throws -> DataOutcome {
        try self.perform(.tick(previous: self.store.lastTick, milliseconds: milliseconds, seen: self.index))
    }

    mutating func open(_ name: UInt8, milliseconds: Int64 = 10_000) throws -> SessionID {
        let birth = try #require(IdempotencyKey(bytes: [name]))
        let outcome = try self.perform(.openSession(birth: birth, milliseconds: milliseconds))
        guard case .opened(let id) = outcome else { throw Unexpected(outcome: outcome) }
        return id
    }

    struct Unexpected: Error { let outcome: DataOutcome }

    /// Replaces the store with one restored from its snapshot.
    mutating func restart() throws {
        var restored = DataStore()
        for part in self.store.parts {
            let isRestored = restored.restore(part[...])
            try #require(isRestored)
        }
        #expect(restored.parts == self.store.parts)
        #expect(restored.byteCount == self.store.byteCount && restored.bytes == self.store.bytes)
        self.store = restored
    }

    subscript(key: DataKey) -> String? { self.store[key].map { String(decoding: $0.value, as: UTF8.self) } }
}

extension DataStore {
    var parts: [[UInt8]] {
        var parts: [[UInt8]] = []
        while let part = self.part(parts.count) { parts.append(part) }
        return parts
    }
}

extension DataKey: ExpressibleByStringLiteral {
    /// Parses `space/key`.
    public init(stringLiteral text: String) {
        let parts = text.split(separator: "/", maxSplits: 1)
        guard parts.count == 2, let key = DataKey(String(parts[0]), parts[1].utf8) else {
            preconditionFailure("\(text) is not a valid row key")
        }
        self = key
    }
}

extension DataTransaction.Operation {
    static func put(_ key: DataKey, _ text: String, _ milliseconds: Int64? = nil) -> Self {
        .set(key, Array(text.utf8), milliseconds: milliseconds)
    }

    static func send(_ text: String, to queue: DataKey, after milliseconds: Int64 = 0) -> Self {
        .append(queue, Array(text.utf8), milliseconds: milliseconds)
    }
}

extension QueueItem {
    var text: String { String(decoding: self.content, as: UTF8.self) }
}

extension DataOutcome {
    /// The result of each `dequeue` and `lease`, as a string.
    var texts: [String?]? {
        guard case .done(_, let items) = self else { return nil }
        return items.map { $0?.text }
    }

    var items: [QueueItem?] {
        guard case .done(_, let items) = self else { return [] }
        return items
    }
}
