internal import FluentSyntax
internal import JobPlan

/// The policy for handling records that cause an error.
enum RecordPolicy: Hashable {
    case fail
    case skip
}

extension RecordPolicy {
    /// Returns whether a record or key that fails with this error is skipped.
    ///
    /// An error that is independent of the data is never skipped, because it would reject every record and the job
    /// would appear to succeed.
    func passes(over error: EvaluationError) -> Bool { self != .fail && !error.code.isProgramFault }

    func passes(over error: EngineError) -> Bool {
        guard case .evaluation(let cause, _) = error else { return self != .fail }
        return self.passes(over: cause)
    }
}
