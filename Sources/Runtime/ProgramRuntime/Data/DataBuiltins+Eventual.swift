internal import Engine
internal import FluentSyntax

/// Eventually consistent maps, counters and sets at the top level.
extension DataBuiltins {
    /// Returns nil if the first argument is not eventually consistent.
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
        return try unsafe arguments.withUnsafeBufferPointer { arguments throws(EvaluationError) in
            try unsafe calls.perform(builtin, arguments, on: handle, at: range, in: &arena)
        }
    }
}
