internal import ClusterService
package import DataCore
package import Environment
package import FluentSyntax
internal import Locks
internal import Platform

/// A writer that commits to the store in order and exactly once, on behalf of a program's top-level code and of
/// transient actors.
///
/// Isolation: only one thread calls the blocking methods, and any thread may call ``enqueue(_:)``. A background thread
/// writes the backlog.
package final class JournalWriter: Sendable {
    /// The policy for handling a backlog write that the store rejects permanently.
    package enum RefusalPolicy: Sendable {
        /// The writer stops writing, and the next call throws the error.
        case stop
        /// The writer reports the loss and continues, because no caller is waiting and later writes are independent.
        case skip
    }

    package enum Warning: Sendable {
        /// The store is full. The writer retries until there is space.
        case storeFull
        /// The journal has exceeded its size limit, so the program can no longer be replayed.
        case journalFull
        /// The writer has discarded a rejected transaction under ``RefusalPolicy/skip``.
        case discarded(operationCount: Int, reason: String)
    }

    private struct State {
        var journal: ProgramJournal?
        var backlog = WriteBacklog()
        var isWriting = false

        /// The error that stopped the writer.
        var failure: EvaluationError.Code?
    }

    package let log: any DataLog
    private let state: Mutex<State>
    private let thread: WorkThread?
    private let progress = Wakeup()
    private let policy: RefusalPolicy
    private let warn: @Sendable (Warning) -> Void
    private let bytes = Atomic(0)

    private static let pauseMilliseconds: Int64 = 100

    /// Creates a writer.
    ///
    /// `journal` is nil if the store is kept only in memory, in which case the program cannot be replayed.
    package init(
        _ log: any DataLog,
        journal: ProgramJournal?,
        onRefusal policy: RefusalPolicy,
        warn: @escaping @Sendable (Warning) -> Void
    ) throws(EnvironmentError) {
        self.log = log
        self.policy = policy
        self.warn = warn
        self.state = Mutex(State(journal: journal))
        self.thread = journal == nil ? nil : try WorkThread(name: "weir-journal")
    }

    /// Stops the writer.
    ///
    /// Writes that were not flushed are lost.
    package func close() {
        self.state.withLock { $0.failure = .cancelled }
        self.thread?.close()
    }

    /// The store version that a replica must reach to contain all of this writer's commits.
    package var version: UInt64 { self.state.withLock { $0.journal?.version ?? 0 } }

    /// The memory used by writes that the store has not acknowledged.
    package var pendingBytes: Int { self.bytes.load(ordering: .sequentiallyConsistent) }

    // MARK: Taking over

    /// Fences off earlier runs of the job and reads their journal entries.
    package func takeOver(by calls: DataCalls) throws(EvaluationError.Code) -> [ProgramJournal.Note] {
        guard var journal = self.state.withLock({ $0.journal }) else { return [] }
        claiming: while true {
            let row = try calls.row(journal.key)
            let claim = try Self.passing { () throws(ProgramJournal.Obstacle) in try journal.claim(row) }
            switch try calls.commit(claim) {
            case .done(let version, _):
                journal.committed(as: version)
                break claiming
            case .conflict: continue
            case let outcome: throw DataCalls.refusal(outcome)
            }
        }
        self.state.withLock { $0.journal = journal }
        return try Self.notes(at: journal.key, by: calls)
    }

    /// Lets the next entries replace all but the first `count`.
    package func keepNotes(_ count: Int) { self.state.withLock { $0.journal?.keepNotes(count) } }

    /// Reads the entries of another job's journal, which that job can still continue.
    package func notes(of job: UInt64, by calls: DataCalls) throws(EvaluationError.Code) -> [ProgramJournal.Note] {
        var journal = ProgramJournal(job: job, epoch: .max)
        let row: DataStore.Row? = try calls.row(journal.key)
        _ = try Self.passing { () throws(ProgramJournal.Obstacle) in try journal.claim(row) }
        return try Self.notes(at: journal.key, by: calls)
    }

    private static func notes(
        at key: DataKey,
        by calls: DataCalls
    ) throws(EvaluationError.Code) -> [ProgramJournal.Note] {
        var notes: [ProgramJournal.Note] = []
        var last: UInt64 = 0
        while true {
            let pages = try calls.read(.items(key, after: last)) { try DataStore.items(from: $0) }
            for page in pages.elements {
                try Self.passing { () throws(ProgramJournal.Obstacle) in try ProgramJournal.read(page, into: &notes) }
                last = page.number
            }
            if pages.isLast { return notes }
        }
    }

    private static func passing<Result>(
        _ body: () throws(ProgramJournal.Obstacle) -> Result
    ) throws(EvaluationError.Code) -> Result {
        do throws(ProgramJournal.Obstacle) { return try body() } catch {
            guard error == .incomplete else { throw .host(message: "another node has taken over the program") }
            throw .host(
                message:
                    "cannot resume the program: its journal had exceeded the size limit; no operation was repeated; "
                    + "submit the remaining work as a new program, or repeat all operations with "
                    + "--allow-duplicates, and use actors for work that runs indefinitely"
            )
        }
    }

    // MARK: Writing

    /// Queues unconditional operations, and blocks only if the backlog is full.
    ///
    /// If `isUrgent` is false, they may be batched with the next write.
    package func post(
        _ operations: [DataTransaction.Operation],
        noting notes: [[UInt8]] = [],
        isUrgent: Bool,
        by calls: DataCalls
    ) throws(EvaluationError.Code) {
        guard self.thread != nil else {
            let outcome = try calls.commit(DataTransaction(operations: operations))
            guard case .done = outcome else { throw DataCalls.refusal(outcome) }
            return
        }
        // Skip writes made during cancellation, because the next run would not repeat them.
        if calls.isCancelled() { throw .cancelled }
        try self.wait(calls) { !$0.backlog.isFull }
        self.bytes.add(Self.cost(of: operations), ordering: .sequentiallyConsistent)
        self.change { $0.add(operations, noting: notes, isUrgent: isUrgent) }
    }

    /// Adds unconditional operations to the backlog, without waiting.
    ///
    /// The writer must have a journal. The caller bounds the backlog by monitoring ``pendingBytes``.
    package func enqueue(_ operations: [DataTransaction.Operation]) {
        guard !operations.isEmpty else { return }
        self.bytes.add(Self.cost(of: operations), ordering: .sequentiallyConsistent)
        self.change { $0.add(operations, noting: [], isUrgent: true) }
    }

    private static func cost(of operations: [DataTransaction.Operation]) -> Int {
        operations.reduce(0) { $0 + MemoryLayout<DataTransaction.Operation>.size + $1.byteCount }
    }

    /// Waits until all posted writes have committed.
    package func flush(by calls: DataCalls) throws(EvaluationError.Code) {
        self.change { $0.hurry() }
        try self.wait(calls) { !$0.isWriting }
    }

    /// Commits a transaction after all posted writes.
    ///
    /// The journal entries are recorded only if it commits.
    ///
    /// - Returns: The outcome, without any dequeued or leased items if the first response was lost.
    package func commit(
        _ work: DataTransaction,
        noting notes: [[UInt8]],
        by calls: DataCalls
    ) throws(EvaluationError.Code) -> DataOutcome {
        try self.wait(calls) { !$0.isWriting }
        let rest = self.state.withLock { $0.backlog.first }
        var all = work
        all.operations += rest?.operations ?? []
        let outcome = try self.write(all, noting: (rest?.notes ?? []) + notes, by: calls)
        if case .done = outcome, let written = self.state.withLock({ $0.backlog.takeFirst() }) {
            self.bytes.subtract(Self.cost(of: written.operations), ordering: .sequentiallyConsistent)
        }
        return outcome
    }

    private func change(_ body: (inout WriteBacklog) -> Void) {
        let begins = self.state.withLock { state in
            body(&state.backlog)
            return state.backlog.hasDue && !exchange(&state.isWriting, with: true)
        }
        if begins { self.thread?.post { self.writeBacklog() } }
    }

    private func wait(_ calls: DataCalls, until isReady: (State) -> Bool) throws(EvaluationError.Code) {
        while true {
            let (failure, mayContinue) = self.state.withLock { ($0.failure, isReady($0)) }
            if let failure { throw failure }
            if mayContinue { return }
            if calls.isCancelled() { throw .cancelled }
            guard !calls.isOver else {
                throw .host(
                    message: "cannot write: earlier messages are still waiting to be committed; nothing was changed, "
                        + "so try again"
                )
            }
            self.progress.wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    private func writeBacklog() {
        var calls = DataCalls(self.log) { self.state.withLock { $0.failure != nil } }
        calls.retriesAllErrors = self.policy == .skip
        var hasWarned = false
        defer { self.progress.signal() }
        while let portion = self.takeDue() {
            do throws(EvaluationError.Code) {
                try self.write(portion, by: calls, hasWarned: &hasWarned)
            } catch {
                guard self.policy == .skip, error != .cancelled else {
                    return self.state.withLock { $0.failure = error }
                }
                self.warn(.discarded(operationCount: portion.operations.count, reason: error.message))
            }
            self.bytes.subtract(Self.cost(of: portion.operations), ordering: .sequentiallyConsistent)
            self.progress.signal()
        }
    }

    /// Commits a batch of writes, retrying for as long as the store is full.
    private func write(
        _ portion: WriteBacklog.Portion,
        by calls: DataCalls,
        hasWarned: inout Bool
    ) throws(EvaluationError.Code) {
        let work = DataTransaction(operations: portion.operations)
        while true {
            let outcome = try self.write(work, noting: portion.notes, by: calls)
            if case .done = outcome { return }
            guard outcome == .full else { throw DataCalls.refusal(outcome) }
            if !exchange(&hasWarned, with: true) { self.warn(.storeFull) }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    private func takeDue() -> WriteBacklog.Portion? {
        self.state.withLock { state in
            state.isWriting = state.backlog.hasDue
            return state.isWriting ? state.backlog.takeFirst() : nil
        }
    }

    /// Commits one journalled transaction.
    ///
    /// Calls must not overlap.
    private func write(
        _ work: DataTransaction,
        noting notes: [[UInt8]],
        by calls: DataCalls
    ) throws(EvaluationError.Code) -> DataOutcome {
        guard var journal = self.state.withLock({ $0.journal }) else { return try calls.commit(work) }
        let keptNotes = journal.keepsNotes
        defer {
            self.state.withLock { $0.journal = journal }
            if keptNotes, !journal.keepsNotes { self.warn(.journalFull) }
        }
        while true {
            if self.policy == .stop { Failpoint.programWriting.reach() }
            switch try calls.commit(journal.transaction(work, noting: notes)) {
            case .done(let version, let items):
                if self.policy == .stop { Failpoint.programWritten.reach() }
                journal.committed(as: version)
                return .done(version: version, items: items)
            case .conflict(read: 0):
                let row: DataStore.Row?
                do throws(EvaluationError.Code) { row = try calls.row(journal.key) } catch {
                    throw error == .cancelled ? error : DataCalls.doubt
                }
                let counts = try Self.passing { () throws(ProgramJournal.Obstacle) in try journal.resolve(row) }
                if counts { return .done(version: journal.version, items: []) }
            case .conflict(let read): return .conflict(read: read - 1)
            case let outcome: return outcome
            }
        }
    }
}
