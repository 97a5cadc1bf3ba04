import ClusterCore
import Testing

@testable import DataCore

/// Tests the validation of a transaction's queue reads.
@Suite struct QueueReadTests {
    private let queue = DataKey(queue: "q") ?? { preconditionFailure("a short name is a valid key") }()

    private func store(with count: Int) -> DataStore {
        var store = DataStore()
        for index in 1...max(count, 1) where count > 0 {
            let append = DataTransaction.Operation.append(self.queue, [UInt8(index)], milliseconds: 0)
            _ = store.perform(.transact(DataTransaction(operations: [append])), at: UInt64(index))
        }
        return store
    }

    private func commit(_ operations: [DataTransaction.Operation], to store: inout DataStore) -> DataOutcome {
        let command = DataCommand.transact(DataTransaction(operations: operations))
        return store.perform(DataCommand(command.encoded) ?? command, at: 10)
    }

    @Test func `the first item must be the one that was read`() {
        var store = self.store(with: 2)
        let numbers = store.items(of: self.queue, limit: 2).map(\.number)

        #expect(self.commit([.expect(self.queue, after: 0, number: numbers[1])], to: &store) == .missing(operation: 0))
        #expect(
            self.commit(
                [
                    .expect(self.queue, after: 0, number: numbers[0]),
                    .expect(self.queue, after: numbers[0], number: numbers[1]),
                    .expect(self.queue, after: numbers[1], number: 0),
                ],
                to: &store
            ) == .done(version: 10, items: [])
        )
    }

    @Test func `a queue that was read as empty must still be empty`() {
        var (empty, filled) = (self.store(with: 0), self.store(with: 1))
        let expectation = DataTransaction.Operation.expect(self.queue, after: 0, number: 0)

        #expect(self.commit([expectation], to: &empty) == .done(version: 10, items: []))
        #expect(self.commit([expectation], to: &filled) == .missing(operation: 0))
    }

    @Test func `no item follows the largest possible item number`() {
        var store = self.store(with: 1)

        #expect(store.items(of: self.queue, after: .max, limit: 1).isEmpty)
        let expectation = DataTransaction.Operation.expect(self.queue, after: .max, number: 0)
        #expect(self.commit([expectation], to: &store) == .done(version: 10, items: []))
    }

    @Test func `a lease is known to be lost only if the item was leased again or finished`() {
        var store = self.store(with: 1)
        let number = store.items(of: self.queue, limit: 1)[0].number
        let failures = DataKey(failuresOf: "q") ?? self.queue
        let lease = DataTransaction.Operation.lease(
            self.queue,
            milliseconds: 10,
            attemptLimit: 5,
            failures: failures
        )
        _ = self.commit([lease], to: &store)

        #expect(store.mayHold(number, attempt: 1, of: self.queue))
        #expect(!store.mayHold(number, attempt: 0, of: self.queue))
        // This replica has not yet seen the item arrive.
        #expect(store.mayHold(11 << 16, attempt: 1, of: self.queue))

        _ = self.commit([.take(self.queue, number: number, attempt: 1)], to: &store)

        #expect(!store.mayHold(number, attempt: 1, of: self.queue))
    }
}
