import Locks
import Testing

@testable import RowState

@Suite struct MemoryUseTests {
    private static let keyCount = 2_000

    private func fill(_ store: RowStateStore, with byte: UInt8) throws {
        let row = [UInt8](repeating: byte, count: 170)
        for number in 0..<Self.keyCount { try store.set(Key(number * number), [], row) }
    }

    @Test func `a key with a row of 170 bytes takes less than 225 bytes`() throws {
        let store = RowStateStore(budgetBytes: 1 << 30)

        try self.fill(store, with: 1)

        #expect(store.memoryBytes < 225 * Self.keyCount)
    }

    @Test(arguments: [false, true])
    func `a slow checkpoint keeps few old pages in memory, unless the disk is full`(isFull: Bool) throws {
        let file = MemoryFile()
        if isFull { file.state.withLock { $0.byteLimit = 100_000 } }
        let store = RowStateStore(budgetBytes: 2 << 20, file: file)
        store.pool.retiredByteLimit = 20_000
        try self.fill(store, with: 1)
        let stateBytes = store.memoryBytes
        let pieces = try store.freeze(1)
        let expected = try chunks(of: pieces)

        try self.fill(store, with: 2)

        #expect((2 * store.memoryBytes > 3 * stateBytes) == isFull)
        #expect(try chunks(of: pieces) == expected)
        store.settle(1, isStored: true)
        #expect(store.memoryBytes <= stateBytes && store.diskBytes == 0)
        #expect(try chunks(of: store.freeze(2)) != expected)
    }
}
