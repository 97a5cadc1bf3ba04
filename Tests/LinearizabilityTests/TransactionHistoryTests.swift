import Testing

@testable import Linearizability

/// The operations that a history accepts and refuses.
@Suite struct TransactionHistoryTests {
    @Test func `a repeated append of a value is refused, and nothing is recorded`() throws {
        var history = TransactionHistory()
        _ = try history.begin([.append(1, key: 0)], client: 0, at: 7)

        #expect(throws: TransactionHistoryError.repeatedAppend(ListValue(1, key: 0), firstAt: 7)) {
            try history.begin([.append(2, key: 0), .append(1, key: 0)], client: 1, at: 8)
        }
        #expect(throws: TransactionHistoryError.repeatedAppend(ListValue(3, key: 0), firstAt: 9)) {
            try history.begin([.append(3, key: 0), .append(3, key: 0)], client: 1, at: 9)
        }

        #expect(history.transactions.count == 1)
        #expect(try history.begin([.append(2, key: 0), .append(3, key: 0)], client: 1, at: 10) == 1)
    }

    @Test func `a response that does not match the invoked operations is refused`() throws {
        var history = TransactionHistory()
        let number = try history.begin([.append(1, key: 0), .read(nil, key: 1)], client: 0, at: 0)

        #expect(throws: TransactionHistoryError.otherOperation(1)) {
            try history.commit(number, [.append(1, key: 0), .read([], key: 0)], at: 1)
        }
        #expect(throws: TransactionHistoryError.otherOperation(1)) {
            try history.commit(number, [.append(1, key: 0)], at: 1)
        }

        #expect(history.transactions[number].outcome == .open)
    }

    @Test func `the size limit of a history applies to transactions and to the lists that they read`() throws {
        var history = TransactionHistory(sizeLimit: 5)
        let number = try history.begin([.append(1, key: 0), .read(nil, key: 0)], client: 0, at: 0)

        #expect(throws: TransactionHistoryError.tooLarge(limit: 5)) {
            try history.commit(number, [.append(1, key: 0), .read([1, 2, 3], key: 0)], at: 1)
        }
        #expect(throws: TransactionHistoryError.tooLarge(limit: 5)) {
            try history.begin([.append(2, key: 0), .read(nil, key: 0)], client: 1, at: 1)
        }

        try history.commit(number, [.append(1, key: 0), .read([1, 2], key: 0)], at: 2)
    }

    @Test func `a transcript has the lists that were read, even one that contradicts the longest`() throws {
        let transactions: [RecordedTransaction] = [
            .done(0, 1, .read([1, 2], key: 0), .append(3, key: 1)), .done(2, 3, .read([1], key: 0), .read([2], key: 0)),
            .open(4, .read(nil, key: 0)),
        ]

        let history = try TransactionHistory(transactions)

        #expect(transactions.indices.map(history.transcript) == transactions.map(\.operations))
    }
}
