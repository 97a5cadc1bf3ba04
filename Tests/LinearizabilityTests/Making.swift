@testable import Linearizability

/// A transaction as a test specifies it: its operations, its start and end times, and its outcome.
struct RecordedTransaction {
    let operations: [ListOperation]
    let start: Int64
    /// The time of the response, or nil if there was none.
    let end: Int64?
    let isRefused: Bool

    static func done(_ start: Int64, _ end: Int64, _ operations: ListOperation...) -> Self {
        Self(operations: operations, start: start, end: end, isRefused: false)
    }

    static func refused(_ start: Int64, _ end: Int64, _ operations: ListOperation...) -> Self {
        Self(operations: operations, start: start, end: end, isRefused: true)
    }

    static func open(_ start: Int64, _ operations: ListOperation...) -> Self {
        Self(operations: operations, start: start, end: nil, isRefused: false)
    }
}

extension TransactionHistory {
    /// Creates a history in which transactions are numbered by start time, with ties in the given order.
    ///
    /// At equal times, ends come before starts.
    init(_ recorded: [RecordedTransaction]) throws {
        self.init()
        let transactions = recorded.enumerated().sorted {
            ($0.element.start, $0.offset) < ($1.element.start, $1.offset)
        }
        .map(\.element)
        for time in Set(transactions.flatMap { [$0.start, $0.end ?? $0.start] }).sorted() {
            for (number, transaction) in transactions.enumerated() where transaction.end == time {
                if transaction.isRefused {
                    self.refuse(number, at: time)
                } else {
                    try self.commit(number, transaction.operations, at: time)
                }
            }
            for (number, transaction) in transactions.enumerated() where transaction.start == time {
                _ = try self.begin(transaction.operations, client: number, at: time)
            }
        }
    }

    var anomalies: [TransactionAnomaly] { SerializabilityChecker().check(self) }
    var terms: [String] { self.anomalies.map(\.term) }
}
