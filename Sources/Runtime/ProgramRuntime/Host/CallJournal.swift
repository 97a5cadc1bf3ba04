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
            let edited: [UInt64] = try local.begin(in: writer.log)
            (self.left, self.isOn) = (try writer.takeOver(by: self.context.calls(writer))[...], true)
            for other in edited {
                try self.adopt(CallNote.binding(try writer.notes(of: other, by: self.context.calls(writer))), writer)
                try LocalJournal.remove(other, from: writer.log)
            }
            self.context.hasCallsToReplay.withLock { $0 = self.isReplaying }
            if self.isReplaying { self.context.observer.log(.info, "continuing the unfinished run of this program") }
        }
        guard self.context.isJournaled, case .cluster(let cluster) = self.context.options.actors else { return }
        let writer = try self.context.openData()
        self.left = try writer.takeOver(by: self.context.calls(writer))[...]
        self.isOn = true
        try self.adopt(cluster.savedCalls, writer)
        if let other = cluster.editedJournal {
            try self.adopt(CallNote.binding(try writer.notes(of: other, by: self.context.calls(writer))), writer)
        }
        // If this run was suspended while another run ended the job, the journal is gone and this run will soon be
        // cancelled.
        while !cluster.isOpen(cluster.job) {
            if self.context.wasCancelled { throw .cancelled }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    /// Copies the records of another journal to the start of this one, as far as an earlier run has not done so.
    private func adopt(_ notes: [[UInt8]], _ writer: JournalWriter) throws(EvaluationError.Code) {
        guard notes.count > self.left.count else { return }
        let calls: DataCalls = self.context.calls(writer)
        for note in notes.dropFirst(self.left.count) { try writer.post([], noting: [note], isUrgent: false, by: calls) }
        try writer.flush(by: calls)
        self.left = try writer.takeOver(by: calls)[...]
    }

    func fingerprint(_ arguments: [Value], at range: SourceRange) -> CallNote.Fingerprint {
        CallNote.Fingerprint(arguments, at: range, in: self.context.source)
    }

    /// Performs a call that must not be repeated after a restart.
    ///
    /// If the call changes the store, `body` includes ``notes(for:)`` in the same transaction. Any other outcome is
    /// journaled by this function.
    func performOnce(
        _ arguments: [Value],
        isRepeatable: Bool = false,
        at range: SourceRange,
        in arena: inout Arena,
        _ body: (inout Arena) throws(EvaluationError) -> Value
    ) throws(EvaluationError) -> Value {
        guard self.isOn else { return try body(&arena) }
        var call: CallNote.Fingerprint = self.fingerprint(arguments, at: range)
        call.isRepeatable = isRepeatable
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
        return (try? CallNote(next.content))?.call.matches(self.fingerprint(arguments, at: range)) != true
    }

    /// Returns the result that an earlier run recorded for the given call, or nil if no earlier run reached it.
    func recall(
        _ call: CallNote.Fingerprint,
        at range: SourceRange
    ) throws(EvaluationError) -> CallNote.Outcome? {
        if let deviation = self.deviation { throw deviation }
        guard let next = self.left.popFirst() else { return nil }
        if let note = try? CallNote(next.content), note.call.matches(call) {
            if self.left.isEmpty { self.context.hasCallsToReplay.withLock { $0 = false } }
            return note.outcome
        }
        let message =
            "cannot resume the program: its behaviour differs from the earlier run; no operation was repeated; keep "
            + "the calls that it has made and add new ones after them, make it independent of values that can change, "
            + "such as job results, or repeat all operations with --allow-duplicates"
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
