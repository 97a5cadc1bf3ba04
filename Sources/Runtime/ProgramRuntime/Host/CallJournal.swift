internal import ActorsCore
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import Locks
internal import Platform

/// A journal that records the calls made by a program's top-level code, and replays them if a later run continues it.
///
/// A call that an earlier run has already made returns its recorded result and has no effect
/// (`docs/decisions/0080-programs-replay-their-journal.md`).
///
/// Isolation: the thread of the program.
final class CallJournal {
    /// How a call to a transient actor is treated by a run whose actors are new.
    enum Transience: Equatable {
        /// The call is made again, because its effect was lost with the actor.
        case lost

        /// The call is replayed, because the actor has passed its effect on.
        case lasting(ActorAddress)

        var receiver: ActorAddress? { if case .lasting(let address) = self { address } else { nil } }
    }

    private let context: ProgramContext
    private let handles: ProgramHandles

    /// The entries of earlier runs that this run has not replayed yet.
    private var left: ArraySlice<ProgramJournal.Note> = []
    private var earlier: EarlierCalls = EarlierCalls()

    /// The local journals of ``earlier``, which are removed when the last form has been evaluated.
    private var superseded: [UInt64] = []

    /// Whether transient actors can have outlasted the earlier runs, which holds only within one job of a cluster.
    private(set) var recordsTransientCalls: Bool = false

    /// The transient actors that have not replied since their last lasting message, with its place if it was replayed.
    var unconfirmed: [ActorAddress: SourceRange?] = [:]
    private var hasDoubt: Bool = false

    /// Whether calls are journaled.
    ///
    /// This is false if the program is never restarted, and inside hooks, which run at different times in each run.
    var isOn = false

    /// The fingerprint of the call in progress, or nil once its journal entry has been submitted.
    var call: CallFingerprint?

    /// The error that ends this run after it has diverged from the journal.
    private(set) var deviation: EvaluationError?

    /// The journal entries of the open transaction, which are committed atomically with it, or nil outside a
    /// transaction.
    private var transactionNotes: [[UInt8]]?
    private var transactionNoteBytes = 0

    init(context: ProgramContext, handles: ProgramHandles) { (self.context, self.handles) = (context, handles) }

    var isReplaying: Bool { self.isOn && (!self.left.isEmpty || self.earlier.hasEffects) }

    /// The version of the transaction that recorded the next entry of this journal.
    var nextVersion: UInt64? { self.isOn ? self.left.first?.version : nil }

    private static var pauseMilliseconds: Int64 { 250 }

    /// Takes over the journal from earlier runs, if the program has one.
    func takeOver() throws(EvaluationError.Code) {
        if let local = self.context.data.localJournal { try self.takeOver(local) }
        guard self.context.isJournaled, case .cluster(let cluster) = self.context.options.actors else { return }
        let writer = try self.context.openData()
        let isNew: Bool =
            cluster.inheritedJournal == nil && cluster.editedJournals.isEmpty && cluster.savedCalls.isEmpty
        self.recordsTransientCalls = isNew
        self.start(with: try writer.takeOver(by: self.context.calls(writer)))
        let saved: [ProgramJournal.Note] = cluster.savedCalls.map { ProgramJournal.Note(content: $0, version: 0) }
        let edited: [[ProgramJournal.Note]] = try self.journals(cluster.editedJournals, writer)
        self.earlier = EarlierCalls(edited + [saved], isUnchanged: edited.isEmpty)
        // If this run was suspended while another run ended the job, the journal is gone and this run will soon be
        // cancelled.
        while !cluster.isOpen(cluster.job) {
            if self.context.wasCancelled { throw .cancelled }
            Wakeup().wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    private func takeOver(_ local: LocalJournal) throws(EvaluationError.Code) {
        let writer: JournalWriter = try self.context.openData()
        self.context.hasCallsToReplay.withLock { $0 = true }
        self.superseded = try local.begin(in: writer.log)
        let notes: [ProgramJournal.Note] = try writer.takeOver(by: self.context.calls(writer))
        // The calls with which a run has failed are made again, because their cause may have been removed.
        let count: Int = CallNote.settledCount(of: notes.compactMap { try? CallNote($0.content) })
        writer.keepNotes(count)
        self.start(with: Array(notes.prefix(count)))
        let edited: [[ProgramJournal.Note]] = try self.journals(self.superseded, writer)
        self.earlier = EarlierCalls(edited.sorted { $0.last?.version ?? 0 > $1.last?.version ?? 0 })
        self.context.hasCallsToReplay.withLock { $0 = self.isReplaying || self.context.program.definesStream }
        if count > 0 || edited.contains(where: { !$0.isEmpty }) {
            self.context.observer.log(.info, "continuing the unfinished run of this program")
        }
    }

    private func start(with notes: [ProgramJournal.Note]) {
        let isKept = { (note: ProgramJournal.Note) in (try? CallNote(note.content))?.call.content?.kind != .transient }
        (self.left, self.isOn) = ((self.recordsTransientCalls ? notes : notes.filter(isKept))[...], true)
    }

    private func journals(
        _ jobs: [UInt64],
        _ writer: JournalWriter
    ) throws(EvaluationError.Code) -> [[ProgramJournal.Note]] {
        try jobs.map { job throws(EvaluationError.Code) in try writer.notes(of: job, by: self.context.calls(writer)) }
    }

    /// Forgets the calls of earlier runs that this one has not made, once its own records are stored.
    func finish() throws(EvaluationError.Code) {
        do { try self.checkReplayedMessages() } catch { throw error.code }
        self.context.hasCallsToReplay.withLock { $0 = false }
        for job in self.superseded { try LocalJournal.remove(job, from: try self.context.openData().log) }
    }

    /// Returns the fingerprint of a call, or nil if it is not journaled.
    func fingerprint(
        of builtin: Builtin,
        _ arguments: [Value],
        transience: Transience? = nil,
        at range: SourceRange
    ) -> CallFingerprint? {
        guard self.isOn else { return nil }
        let isTransient: Bool = transience == .lost
        let kind: CallFingerprint.Kind =
            isTransient ? .transient : self.transactionNotes != nil ? .inTransaction : CallFingerprint.Kind(builtin)
        let data: DataReference? = arguments.first.flatMap(self.handles.dataReference)
        var call = CallFingerprint(builtin, arguments, on: data, as: kind, at: range)
        // An actor that is spawned again has another address.
        if transience?.receiver != nil {
            call.content = CallFingerprint(builtin, Array(arguments.suffix(1)), on: nil, as: kind, at: range).content
        }
        // The journals of 0.6.0 do not mark the calls to transient actors, and have no proposals.
        let isSkipped: Bool = isTransient && !self.recordsTransientCalls
        guard isSkipped || builtin == .raftPropose else { return call }
        let next: CallFingerprint? = self.left.first.flatMap { try? CallNote($0.content) }?.call
        guard isSkipped else { return next?.matches(call) == false ? nil : call }
        if next?.matches(call) == true { self.left.removeFirst() }
        return nil
    }

    /// Performs a call that must not be repeated after a restart.
    ///
    /// If the call changes the store, `body` includes ``notes(for:)`` in the same transaction. Any other outcome is
    /// journaled by this function.
    func performOnce(
        _ builtin: Builtin,
        _ arguments: [Value],
        transience: Transience? = nil,
        at range: SourceRange,
        in arena: inout Arena,
        _ body: (inout Arena) throws(EvaluationError) -> Value
    ) throws(EvaluationError) -> Value {
        guard let call = self.fingerprint(of: builtin, arguments, transience: transience, at: range) else {
            return try body(&arena)
        }
        let recorded: CallNote.Outcome? = try self.recall(call, at: range)
        if builtin != .ask, let receiver = transience?.receiver {
            self.unconfirmed[receiver] = .some(recorded == nil ? nil : range)
            self.hasDoubt = self.hasDoubt || recorded != nil
        }
        if let outcome = recorded {
            return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
                try outcome.value(arguments, in: &arena)
            }
        }
        self.call = call
        defer { self.call = nil }
        do throws(EvaluationError) {
            let value = try body(&arena)
            try self.note(CallNote.Outcome(value), isUrgent: transience?.receiver != nil, at: range)
            return value
        } catch {
            if error.code != .cancelled { try self.note(.failure(error.code), at: range) }
            throw error
        }
    }

    /// Returns the result that an earlier run recorded for the given call, or nil if no earlier run reached it.
    func recall(_ call: CallFingerprint, at range: SourceRange) throws(EvaluationError) -> CallNote.Outcome? {
        if let deviation = self.deviation { throw deviation }
        if self.context.batchRuns.withLock({ $0.hasRunJob }) { self.earlier.hasNewEffect = true }
        // This journal may start with copies of the earlier calls, which must not be replayed twice.
        switch (self.earlier.take(call), self.left.popFirst()) {
        case (_, let next?):
            guard let note = try? CallNote(next.content), note.call.matches(call) else { break }
            if self.left.isEmpty, !self.context.program.definesStream {
                self.context.hasCallsToReplay.withLock { $0 = false }
            }
            return note.outcome
        case (.replay(let outcome), nil):
            try self.post([CallNote(call, outcome).encoded], isUrgent: true, at: range)
            return outcome
        case (.perform, nil): return nil
        case (.deviate, nil): break
        }
        let message =
            "cannot resume the program: its behaviour differs from the earlier run; no operation was repeated; keep "
            + "the calls that it has made and add new ones after them, make it independent of values that can change, "
            + "such as job results, or repeat all operations with --allow-duplicates"
        throw self.endRun(message, at: range)
    }

    /// Throws at the end of a replay if a program that only does its work and ends has an unconfirmed message.
    func checkReplayedMessages() throws(EvaluationError) {
        guard self.hasDoubt, !self.isReplaying else { return }
        self.hasDoubt = false
        guard !self.context.program.definesStream, !self.context.program.definesTasks,
            let range = self.unconfirmed.values.compactMap(\.self).min(by: { $0.start < $1.start })
        else { return }
        try self.checkActorsHaveSurvived(at: range)
    }

    /// Throws if a replayed message with a lasting effect may have been lost with its transient actor.
    func checkActorsHaveSurvived(at range: SourceRange) throws(EvaluationError) {
        guard !self.recordsTransientCalls else { return }
        let message: String =
            "cannot resume the program: the earlier run sent this message to a transient actor, and may or may not "
            + "have made its writes; repeat all operations with --allow-duplicates, and give the actor :durable true "
            + "so that later runs can resume"
        throw self.endRun(message, at: range)
    }

    /// Returns an error that every later call raises too, so that the program cannot catch it and continue.
    private func endRun(_ message: String, at range: SourceRange) -> EvaluationError {
        let error = EvaluationError(.host(message: message), at: range)
        self.deviation = error
        return error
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
        isUrgent: Bool = false,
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
        try self.post(earlier + [note], isUrgent: isUrgent, at: range)
    }

    private func post(_ notes: [[UInt8]], isUrgent: Bool, at range: SourceRange) throws(EvaluationError) {
        let context = self.context
        try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            let writer = try context.openData()
            try writer.post([], noting: notes, isUrgent: isUrgent, by: context.calls(writer))
        }
    }

    // MARK: Transactions

    func beginTransaction() { (self.transactionNotes, self.transactionNoteBytes) = ([], 0) }

    /// Discards the journal entries of the current transaction attempt, which is about to be retried.
    func retryTransaction() { if self.transactionNotes != nil { self.beginTransaction() } }

    /// Ends the transaction, and returns the journal entries of its final attempt.
    func endTransaction() -> [[UInt8]] { self.transactionNotes.take() ?? [] }
}
