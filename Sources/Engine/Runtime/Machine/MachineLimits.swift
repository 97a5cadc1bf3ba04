/// The resource limits for evaluating one record.
package struct MachineLimits: Hashable, Sendable {
    /// The maximum number of evaluation steps.
    ///
    /// Each loop iteration, call and element processed by a builtin counts as a step.
    package var steps: Int
    /// The memory limit in bytes, which covers live values and any garbage that has not been collected yet.
    package var memoryBytes: Int
    package var callDepth: Int
    /// The time zones that are available to functions.
    ///
    /// They are fixed so that all subtasks of a job use the same definitions.
    package var timeZones = TimeZones()

    /// The accessor for distributed data, which is set only if the machine runs a job's functions.
    package var jobData: JobDataAccess?

    /// The collector for data warnings, which is set only if the machine runs a job's functions.
    package var warnings: DataWarnings?

    var isJob: Bool { self.warnings != nil }

    package struct SQLFunction: Hashable, Sendable {
        let name: String
        let body: String

        package init(name: String, body: String) { (self.name, self.body) = (name, body) }
    }

    /// The function that the machine runs for a query, which the profiler names.
    package var sqlFunction: SQLFunction?

    /// The compiler of hot loops, or nil if all code is interpreted.
    package var nativeCode: NativeCodeSource?

    /// Whether garbage is collected at every opportunity and freed memory is overwritten.
    ///
    /// This mode is for tests.
    package var isStressed = false

    /// The size limit in bytes for globals that are sent to actors speculatively, in case a message refers to a
    /// function that uses them.
    static let namedFunctionBytes = 256 << 10

    package init(steps: Int = 100_000_000, memoryBytes: Int = 256 << 20, callDepth: Int = 10_000) {
        self.steps = steps
        self.memoryBytes = memoryBytes
        self.callDepth = callDepth
    }
}
