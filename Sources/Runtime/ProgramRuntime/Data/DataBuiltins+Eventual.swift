internal import DataService
internal import Engine
internal import FluentSyntax

/// The builtins for eventually consistent maps, counters and sets in a program's top-level code.
extension DataBuiltins {
    /// Performs a builtin on an eventually consistent collection.
    ///
    /// Returns nil if the first argument is not such a collection.
    mutating func performEventual(
        _ builtin: Builtin,
        _ arguments: [Value],
        on reference: DataReference?,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        guard let reference, let collection = reference.eventual else { return nil }
        guard !self.isInTransaction else {
            throw EvaluationError(EventualCalls.needsStrong(builtin.name), at: range)
        }
        if builtin == .watchMap, reference.form == .map { return try self.watch(reference, arguments, at: range) }
        let context = self.context
        let handle = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            try EventualHandle(collection, in: try context.openEventual())
        }
        var calls = EventualCalls()
        let value = try unsafe arguments.withUnsafeBufferPointer { arguments throws(EvaluationError) in
            try unsafe calls.perform(builtin, arguments, on: handle, at: range, in: &arena)
        }
        if builtin.effects.contains(.writes) {
            try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try self.journalWrite() }
        }
        return value
    }

    /// Submits the journal entry for a write immediately, without waiting for it to commit.
    ///
    /// Normally an entry is deferred until the program's next transaction, but a restart before then would repeat the
    /// write.
    private func journalWrite() throws(EvaluationError.Code) {
        let notes = self.journal.notes(for: .nil)
        guard !notes.isEmpty else { return }
        self.journal.call = nil
        let writer = try self.context.openData()
        try writer.post([], noting: notes, isUrgent: true, by: self.context.calls(writer))
    }
}
