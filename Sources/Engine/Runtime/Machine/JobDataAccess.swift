package import FluentSyntax

/// A per-machine evaluator for the operations that a job's functions perform on distributed data.
package protocol JobDataCalls: AnyObject {
    /// Performs a call, or returns nil if the machine's host must handle it.
    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value?
}

/// A factory that gives a job's functions access to distributed data, independently of their host.
///
/// All instances compare equal, so that they do not affect the equality of ``MachineLimits``.
package struct JobDataAccess: Hashable, Sendable {
    let makeCalls: @Sendable ([DataReference]) -> any JobDataCalls

    package static func == (left: JobDataAccess, right: JobDataAccess) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
