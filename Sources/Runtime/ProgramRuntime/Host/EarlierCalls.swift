internal import DataCore

/// The decision which calls of an edited or restored program its earlier versions have already made.
///
/// Effects must recur in their order. Reads and assignments are matched individually, so that an edit can change them.
struct EarlierCalls {
    enum Verdict {
        case replay(CallNote.Outcome)
        case perform

        /// The call takes the place of another effect, which it may repeat with other arguments.
        case deviate
    }

    private var effects: ArraySlice<CallNote> = []
    private var outcomes: [UInt32: ArraySlice<CallNote.Outcome>] = [:]

    /// The entries and maps that this run has assigned.
    private var changed: Set<UInt32> = []

    /// Whether this run may have changed anything else, so that no recorded read is current.
    var hasNewEffect: Bool = false

    /// Collects journals, newest first; all but the oldest may have ended before they had copied their predecessor.
    ///
    /// The records of 0.6.0 identify calls by their positions, so they apply only if the text `isUnchanged`.
    init(_ journals: [[ProgramJournal.Note]] = [], isUnchanged: Bool = false) {
        var known: Set<UInt32> = []
        for journal in journals {
            let all: [CallNote] = journal.compactMap { try? CallNote($0.content) }
            var (effects, subjects) = ([CallNote](), Set<UInt32>())
            for entry in all.prefix(CallNote.settledCount(of: all)) {
                guard let content = entry.call.content else {
                    if isUnchanged { effects.append(entry) }
                    continue
                }
                let subject: UInt32 = content.subject == 0 ? content.hash : content.subject
                switch content.kind {
                case .effect, .inTransaction: effects.append(entry)
                case .read, .assignment:
                    subjects.insert(subject)
                    if !known.contains(subject) { self.outcomes[content.hash, default: []].append(entry.outcome) }
                case .transient, .lock: break
                }
            }
            known.formUnion(subjects)
            if effects.count > self.effects.count { self.effects = effects[...] }
        }
    }

    var hasEffects: Bool { !self.effects.isEmpty }

    mutating func take(_ call: CallFingerprint) -> Verdict {
        if let next = self.effects.first, next.call.matches(call) {
            self.effects.removeFirst()
            return .replay(next.outcome)
        }
        guard call.content?.kind != .lock else { return .perform }
        guard let content = call.content, content.kind == .read || content.kind == .assignment else {
            self.hasNewEffect = true
            return self.effects.isEmpty ? .perform : .deviate
        }
        guard !self.outcomes.isEmpty else { return .perform }
        let isOutdated: Bool = self.changed.contains(content.subject) || self.hasNewEffect && content.kind == .read
        if content.subject == 0 || !isOutdated, let outcome = self.outcomes[content.hash]?.popFirst() {
            return .replay(outcome)
        }
        if content.kind == .assignment { self.changed.formUnion([content.subject, call.space]) }
        return .perform
    }
}
