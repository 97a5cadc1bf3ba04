/// The decisions of one attempt to deliver a checkpoint through several writers.
///
/// Writer 0 is the manager. It commits only after all others have, so its marker shows that the checkpoint is complete.
///
/// Source: docs/decisions/0178-workers-write-their-own-state-and-output.md
package struct SharedCommit: Sendable {
    package enum Input: Hashable, Sendable {
        case begin
        case succeeded(writer: Int)
        case failed(writer: Int, isPermanent: Bool)
    }

    package enum Effect: Hashable, Sendable {
        /// Tells a writer to deliver its part.
        case order(writer: Int)
        /// Lets the manager commit its own part.
        case commit
        /// Ends the attempt with the error of a writer, when no writer is busy any more.
        case fail(writer: Int)
    }

    /// The number of writers of an earlier run that a manager runs at the same time.
    private static let substituteLimit = 8

    private var waiting: [Int]
    private var busy: Set<Int> = []
    private let busyLimit: Int
    private var failure: (writer: Int, isPermanent: Bool)?

    /// Creates an attempt whose writers run in the workers, or in the manager if there are no workers yet.
    package init(writers: some Sequence<Int>, hasWorkers: Bool) {
        self.waiting = Set(writers).subtracting([0]).sorted(by: >)
        self.busyLimit = hasWorkers ? .max : Self.substituteLimit
    }

    package mutating func step(_ input: Input) -> [Effect] {
        switch input {
        case .begin: break
        case .succeeded(let writer): guard self.busy.remove(writer) != nil else { return [] }
        case .failed(let writer, let isPermanent):
            guard self.busy.remove(writer) != nil else { return [] }
            // An error that a retry cannot correct is the one to report.
            if self.failure.map({ isPermanent && !$0.isPermanent }) ?? true { self.failure = (writer, isPermanent) }
            self.waiting = []
        }
        var effects: [Effect] = []
        while self.busy.count < self.busyLimit, let writer = self.waiting.popLast() {
            self.busy.insert(writer)
            effects.append(.order(writer: writer))
        }
        return self.busy.isEmpty ? [self.failure.map { .fail(writer: $0.writer) } ?? .commit] : effects
    }
}
