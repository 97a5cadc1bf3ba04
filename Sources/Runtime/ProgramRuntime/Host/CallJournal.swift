internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import Locks
internal import Platform

/// A journal that records the calls made by a program's top-level code, and replays them if a later run continues it.
///
/// A call that an earlier run has already made returns its recorded result and has no effect
/// (`docs/decisions/0080-programs-replay-their-journal.md`).
///
/// Isolation: the thread of the program.
final class CallJournal {
    private let context: ProgramContext

    /// The entries of earlier runs that this run has not replayed yet.
    private(set) var left: ArraySlice<ProgramJournal.Note> = []

    /// Whether calls are journaled.
    ///
    /// This is false if the program is never restarted, and inside hooks, which run at different times in each run.
    var isOn = false

    /// The fingerprint of the call in progress, or nil once its journal entry has been submitted.
    var call: CallNote.Fingerprint?

    /// The error that ends this run after it has diverged from the journal.
    private(set) var deviation: EvaluationError?

    /// The journal entries of the open transaction, which are committed atomically with it, or nil outside a
    /// transaction.
    private var transactionNotes: [[UInt8]]?
    private var transactionNoteBytes = 0

    init(context: ProgramContext) { self.context = context }

    var isReplaying: Bool { self.isOn && !self.left.isEmpty }

    private static var pauseMilliseconds: Int64 { 250 }

    /// Takes over the journal from earlier runs, if the program has one.
    func takeOver() throws(EvaluationError.Code) {
        if let local = self.context.data.localJournal {
            let writer: JournalWriter = try self.context.openData()
            self.context.hasCallsToReplay.withLock { $0 = true }
            try local.begin(in: writer.log)
            (self.left, self.isOn) = (try writer.takeOver(by: self.context.calls(writer))[...], true)
            self.context.hasCallsToReplay.withLock { $0 = self.isReplaying }
            if self.isReplaying { self.context.observer.log(.info, "continuing the unfinished run of this program") }
        }
        guard self.context.isJournaled, case .cluster(let cluster) = self.context.options.actors else { return }
        let writer = try self.context.openData()
        self.left = try writer.takeOver(by: self.context.calls(writer))[...]
        self.isOn = true
        // If this run was suspended while another run ended the job, the journal is gone and this run will soon be
        // cancelled.
        while !cluster.isOpen(cluster.job) {
            if self.context.wasCancelled { throw .cancelled }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    /// Performs a call that must not be repeated after a restart.
    ///
    /// If the call changes the store, `body` includes ``notes(for:)`` in the same transaction. Any other outcome is
    /// journaled by this function.
    func performOnce(
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena,
        _ body: (inout Arena) throws(EvaluationError) -> Value
    ) throws(EvaluationError) -> Value {
        guard self.isOn else { return try body(&arena) }
        let call = CallNote.Fingerprint(arguments, at: range)
        if let outcome = try self.recall(call, at: range) {
            return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
                try outcome.value(arguments, in: &arena)
            }
        }
        self.call = call
        defer { self.call = nil }
        do throws(EvaluationError) {
            let value = try body(&arena)
            try self.note(CallNote.Outcome(value), at: range)
            return value
        } catch {
            if error.code != .cancelled { try self.note(.failure(error.code), at: range) }
            throw error
        }
    }

    /// Returns whether the next entry to replay belongs to another call.
    func skips(_ arguments: [Value], at range: SourceRange) -> Bool {
        guard self.isOn, let next = self.left.first else { return false }
        return (try? CallNote(next.content))?.call != CallNote.Fingerprint(arguments, at: range)
    }

    /// Returns the result that an earlier run recorded for the given call, or nil if no earlier run reached it.
    func recall(
        _ call: CallNote.Fingerprint,
        at range: SourceRange
    ) throws(EvaluationError) -> CallNote.Outcome? {
        if let deviation = self.deviation { throw deviation }
        guard let next = self.left.popFirst() else { return nil }
        if let note = try? CallNote(next.content), note.call == call {
            if self.left.isEmpty { self.context.hasCallsToReplay.withLock { $0 = false } }
            return note.outcome
        }
        let message =
            "cannot resume the program: its behaviour differs from the earlier run; no operation was repeated; make "
            + "the program independent of values that can change, such as job results, and submit the remaining work, "
            + "or repeat all operations with 'weir run --allow-duplicates'"
        let deviation = EvaluationError(.host(message: message), at: range)
        self.deviation = deviation
        throw deviation
    }

    /// Returns the journal entries that record the given value as the result of the current call.
    func notes(for value: Value) -> [[UInt8]] {
        guard let call = self.call else { return [] }
        return (self.transactionNotes ?? []) + [CallNote(call, CallNote.Outcome(value)).encoded]
    }

    /// Journals the outcome of the current call, preceded by the `earlier` entries, unless its transaction has already
    /// done so.
    func note(
        _ outcome: @autoclosure () -> CallNote.Outcome,
        after earlier: [[UInt8]] = [],
        at range: SourceRange
    ) throws(EvaluationError) {
        guard let call = self.call.take() else { return }
        let note = CallNote(call, outcome()).encoded
        guard self.transactionNotes == nil else {
            // The journal stops recording once the entries exceed one page, so later entries are not needed.
            guard self.transactionNoteBytes <= DataStore.contentBytesLimit else { return }
            self.transactionNotes?.append(note)
            self.transactionNoteBytes += note.count
            return
        }
        let context = self.context
        try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            let writer = try context.openData()
            try writer.post([], noting: earlier + [note], isUrgent: false, by: context.calls(writer))
        }
    }

    // MARK: Transactions

    func beginTransaction() { (self.transactionNotes, self.transactionNoteBytes) = ([], 0) }

    /// Discards the journal entries of the current transaction attempt, which is about to be retried.
    func retryTransaction() { if self.transactionNotes != nil { self.beginTransaction() } }

    /// Ends the transaction, and returns the journal entries of its final attempt.
    func endTransaction() -> [[UInt8]] { self.transactionNotes.take() ?? [] }
}
