import CoreTypes
import Locks
import Testing

@testable import RowState

@Suite struct RowStateStoreTests {
    private let row = [UInt8](repeating: 5, count: 200)

    @Test func `key groups and their owners are frozen`() {
        let hashes: [UInt64] = [0, 1 << 57 - 1, 1 << 57, 0x5500 << 48, 0x5600 << 48, 1 << 63, .max]
        #expect(hashes.map(KeyGroups.group) == [0, 0, 1, 42, 43, 64, 127])
        #expect(hashes.map { KeyGroups.owner(of: $0, parallelism: 3) } == [0, 0, 0, 0, 1, 1, 2])
        let isConsistent = (1...200).allSatisfy { parallelism in
            (0..<parallelism).flatMap { subtask in
                KeyGroups.groups(of: subtask, parallelism: parallelism).map { _ in subtask }
            }
                == (0..<128).map { KeyGroups.owner(of: UInt64($0) << 57, parallelism: parallelism) }
        }
        #expect(isConsistent)
    }

    /// Returns the chunks of a full checkpoint and of an increment.
    private func smallChunks() throws -> [[UInt8]] {
        let store = RowStateStore(expiresKeys: true)
        let (key, other) = (Key(bytes: [0xAA], hash: 0x0102_0304_0506_0708), Key(bytes: [0xEE], hash: 1 << 63))
        store.pool.fixedSplitBytes = 40
        store.clock = 3
        try store.set(key, [0xBB], [0xCC, 0xDD])
        try store.set(other, [], [])
        unsafe try key.use { key, _ in try store.setTimer(key, at: 9) }
        let whole = try chunks(of: store.freeze(1, header: [0x77]))
        store.settle(1, isStored: true)
        try store.set(key, [0xBB], [0xCF])
        return whole + (try chunks(of: store.freeze(2)))
    }

    @Test func `the format of chunks is frozen`() throws {
        let expected = [
            "0101010080 01 1d000000 0807060504030201 1d000000 01aa 0008 0300000000000000 0202 bb ccdd"
                + " 01 1a000000 0000000000000080 1a000000 01ee 0008 0300000000000000 0100 00",
            "0102010080 01 18000000 0900000000000080 18000000 00 0a00 0102030405060708aa 00",
            "0103010080 01 23000000 0300000000000080 23000000 00 0a00 0102030405060708aa 0a00 8000000000000000ee 00",
            "0100010080 01000000 77 00",
            "0101010080 02 0000000000000000 00 00 0000000000000080 00 00"
                + " 1c000000 0807060504030201 1c000000 01aa 0008 0300000000000000 0201 bb cf 00",
            "0100010080 00000000 00",
        ]
        let found = try self.smallChunks().map { $0.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
        #expect(found == expected.map { $0.filter { $0 != " " } })
    }

    @Test func `a truncated chunk is an error, and a changed one does not crash`() throws {
        var acceptedCount = 0
        for chunk in try self.smallChunks() {
            for index in chunk.indices {
                if (try? RowStateStore().restore(Array(chunk[..<index]))) != nil { acceptedCount += 1 }
                for mask: UInt8 in [1, 2, 0x80, 0xFF] {
                    var changed = chunk
                    changed[index] ^= mask
                    let store = RowStateStore(expiresKeys: true)
                    try? store.restore(changed)
                    try store.finishRestoring(keeping: [])
                    _ = try store.removeExpired(before: .max, limit: 10)
                    while try store.popTimer(through: .max) != nil {}
                }
            }
        }
        #expect(acceptedCount == 0)
        #expect(throws: RowStateError.damaged("a chunk has the unknown version 2")) { try RowStateStore().restore([2]) }
    }

    @Test func `a cold key takes one read, and memory and garbage are bounded at 100 times the budget`() throws {
        let (file, budgetBytes, keyCount) = (MemoryFile(), 256 << 10, 9000)
        let row = [UInt8](repeating: 5, count: 1000)
        let store = RowStateStore(budgetBytes: budgetBytes, file: file)
        var random = SplitMix64(seed: 1)
        for number in 0..<3 * keyCount { try store.set(Key(number % keyCount), [UInt8(number / keyCount)], row) }
        var (peakBytes, peakReads) = (0, 0)
        let cursor = RowCursor(store)
        try store.makeRoom()
        for _ in 0..<3000 {
            let key = Key(Int(random.next() % UInt64(keyCount)))
            let readCount = file.state.withLock { $0.readCount }
            unsafe key.use { key, _ in unsafe cursor.open(key) }
            while try cursor.next() { try unsafe cursor.update()[0] = 1 }
            peakReads = max(peakReads, file.state.withLock { $0.readCount } - readCount)
            // Compaction also reads, so it happens outside the measured part.
            try store.makeRoom()
            peakBytes = max(peakBytes, store.memoryBytes)
        }
        #expect(peakReads == 1)
        #expect(peakBytes <= budgetBytes)
        #expect(store.diskBytes < 4 * 3 * keyCount * row.count)
    }

    @Test func `changes to a hot key never cause a full checkpoint, and the chain is bounded`() throws {
        let (store, key) = (RowStateStore(budgetBytes: 16 << 20), Key(1))
        for number in 0..<4000 { try store.set(key, bigEndian(number), self.row) }
        var (sizes, lengths): ([Int], [Int]) = ([], [])
        for checkpoint in 1...1500 {
            try store.set(key, bigEndian(checkpoint * 101 % 4000), self.row)
            let pieces = try store.freeze(Int64(checkpoint))
            sizes.append(try chunks(of: pieces).reduce(0) { $0 + $1.count })
            lengths.append(pieces.count - 1)
            store.settle(Int64(checkpoint), isStored: true)
        }
        #expect(sizes.indices.filter { sizes[$0] > sizes[0] / 10 } == [0])
        #expect(lengths.allSatisfy { $0 <= 24 })
    }

    @Test func `a snapshot is encoded on another thread while the store changes within its budget`() async throws {
        let store = RowStateStore(budgetBytes: 256 << 10)
        for number in 0..<4000 { try store.set(Key(number), [], self.row) }
        let pieces = try store.freeze(1)
        let expected = try chunks(of: pieces)
        let encoding = Task.detached { try (0..<4).allSatisfy { _ in try chunks(of: pieces) == expected } }
        var peakBytes = 0
        for number in 0..<12_000 {
            try store.set(Key(number % 4000), [], [UInt8](repeating: UInt8(number / 4000), count: 200))
            peakBytes = max(peakBytes, store.memoryBytes)
        }
        #expect(try await encoding.value && chunks(of: pieces) == expected)
        #expect(peakBytes < 280 << 10)
        store.settle(1, isStored: false)
        #expect(throws: CancellationError.self) { try chunks(of: pieces) }
    }

    @Test func `an entry of 16 MiB spills and is restored, and a larger one is refused`() throws {
        let (store, restored) = (RowStateStore(), RowStateStore())
        let value = zeros(RowStateStore.entryByteLimit - 1) + [3]
        try store.set(Key(1), [], value)
        try store.set(Key(1), [1], [2])
        for chunk in try chunks(of: store.freeze(1)) { try restored.restore(chunk) }
        let isEqual =
            unsafe try Key(1).use { unsafe try restored.get($0, $1).map { unsafe ($0.count, $0.last) } ?? (0, nil) }
            == (value.count, 3)
        try store.makeRoom()
        #expect(isEqual && store.memoryBytes < 1 << 20)
        #expect(throws: RowStateError.tooLarge(byteCount: value.count + 1)) { try store.set(Key(1), [1], value) }
    }

    @Test func `a full disk and a key of another subtask are errors`() {
        let file = MemoryFile()
        file.state.withLock { $0.byteLimit = 20_000 }
        let store = RowStateStore(budgetBytes: 8192, file: file)
        #expect(throws: RowStateError.scratchFile("Failure()")) {
            for number in 0..<1000 { try store.set(Key(number), [], self.row) }
        }
        let second = RowStateStore(subtask: 1, parallelism: 2, budgetBytes: 8192) { file }
        #expect(throws: RowStateError.misrouted) { try second.set(Key(0), [], []) }
    }

    @Test func `expiry can be enabled or disabled by a restore`() throws {
        let stores = [false, true, false].map { RowStateStore(expiresKeys: $0) }
        for number in 0..<100 { try stores[0].set(Key(number), [], self.row) }
        for index in 1...2 {
            let pieces = try stores[index - 1].freeze(1)
            for chunk in try chunks(of: pieces) { try stores[index].restore(chunk) }
            try stores[index].finishRestoring(keeping: pieces)
        }
        stores[1].clock = 50
        #expect(try [40, 50, 51].map { try stores[1].removeExpired(before: $0, limit: 1000).keyCount } == [0, 0, 100])
        for number in 0..<100 { unsafe try Key(number).use { _ = unsafe try stores[2].remove($0, $1) } }
        #expect(stores[2].keyCount == 0)
    }
}
