package import FluentSyntax

/// Evaluates the calls on distributed data in the functions of a job, for one machine.
package protocol JobDataCalls: AnyObject {
    /// Returns nil if the call is one for the machine's host.
    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value?
}

/// The distributed data that the functions of a job may use, whatever their host is.
///
/// All values are equal, because limits are compared by what they allow.
package struct JobDataAccess: Hashable, Sendable {
    let makeCalls: @Sendable ([DataReference]) -> any JobDataCalls

    package static func == (left: JobDataAccess, right: JobDataAccess) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
