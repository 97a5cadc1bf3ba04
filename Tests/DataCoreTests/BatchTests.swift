import CoreTypes
import Testing

@testable import DataCore

@Suite struct BatchTests {
    private func apply(
        _ transactions: [DataTransaction],
        to store: inout DataStore,
        at index: UInt64
    ) throws -> [DataOutcome] {
        var batch = DataBatch()
        for transaction in transactions { _ = batch.add(DataCommand.transact(transaction).encoded) }
        return batch.outcomes(in: try store.apply(batch.encoded, at: LogIndex(rawValue: index)))
    }

    @Test func `each transaction in a log entry commits separately with its own version`() throws {
        var store = DataStore()
        let create = DataTransaction(reads: [.init("a/x", version: 0)], operations: [.put("a/x", "1")])

        let outcomes = try self.apply(
            [create, create, DataTransaction(operations: [.put("a/x", "2")])],
            to: &store,
            at: 5
        )

        #expect(outcomes == [.done(version: 5, items: []), .conflict(read: 0), .done(version: 7, items: [])])
    }

    @Test func `versions that are ahead of the log index continue after a snapshot`() throws {
        var (store, restored) = (DataStore(), DataStore())
        let put = DataTransaction(operations: [.put("a/x", "1")])
        _ = try self.apply([put, put, put], to: &store, at: 1)

        for part in store.parts { _ = restored.restore(part[...]) }

        #expect(try self.apply([put], to: &restored, at: 2) == [.done(version: 4, items: [])])
    }

    @Test func `a batch holds one large command or many small ones`() {
        var (large, small) = (DataBatch(), DataBatch())

        for _ in 0..<2 { _ = large.add([UInt8](repeating: 0, count: 1 << 20)) }
        for _ in 0..<1_000 { _ = small.add([0]) }

        #expect(large.commands.count == 1)
        #expect(small.commands.count == DataBatch.commandsLimit)
    }
}
