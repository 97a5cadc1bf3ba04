internal import DataCore
internal import DataService
internal import Engine

/// What the top level of a program does with exact data as a whole.
struct ProgramTransaction {
    let calls: DataCalls
    var work: DataWork

    /// Transactions that are open inside of each other: the outermost is committed.
    var depth = 1
    var tryCount = 1

    /// Whether an earlier run has brought it to its end.
    var isReplayed = false

    init(_ calls: DataCalls) {
        self.calls = calls
        self.work = DataWork(reading: calls)
    }

    /// Forgets what was done, for another try.
    mutating func retry() {
        self.work = DataWork(reading: self.calls)
        self.tryCount += 1
    }

    /// Whether nobody can have changed anything between what was read: it was one entry, and nothing is written.
    var isSettled: Bool { self.work.operations.isEmpty && self.work.reads.count < 2 }
}
