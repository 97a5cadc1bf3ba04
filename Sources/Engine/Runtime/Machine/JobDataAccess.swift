package import FluentSyntax

/// An evaluator for the calls on distributed data in a job's functions, used by one machine.
package protocol JobDataCalls: AnyObject {
    /// Performs a call, or returns nil if the machine's host must handle it.
    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value?
}

/// The distributed data that a job's functions may use, regardless of their host.
///
/// All instances are equal, so that they do not affect the comparison of limits.
package struct JobDataAccess: Hashable, Sendable {
    let makeCalls: @Sendable ([DataReference]) -> any JobDataCalls

    package static func == (left: JobDataAccess, right: JobDataAccess) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
