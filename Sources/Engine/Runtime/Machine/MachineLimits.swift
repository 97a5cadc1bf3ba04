/// The resources that one record may use before its evaluation is stopped.
package struct MachineLimits: Hashable, Sendable {
    /// The maximum number of steps, which are loop iterations, calls, and elements that builtins process.
    package var steps: Int
    /// The maximum size in bytes of the live values, plus some garbage.
    package var memoryBytes: Int
    package var callDepth: Int
    /// The only time zones that functions can use.
    ///
    /// They are fixed so that all parts of a job see the same definitions.
    package var timeZones = TimeZones()

    /// The access to distributed data, which is nil except for the functions of a job.
    package var jobData: JobDataAccess?

    /// The receiver of warnings about the data, which is nil except for the functions of a job.
    package var warnings: DataWarnings?

    /// Whether garbage is collected at every opportunity and freed memory is overwritten.
    ///
    /// Tests use this.
    package var isStressed = false

    /// The maximum size of the globals that actors receive only because a message might name a function that uses them.
    static let namedFunctionBytes = 256 << 10

    package init(steps: Int = 100_000_000, memoryBytes: Int = 256 << 20, callDepth: Int = 10_000) {
        self.steps = steps
        self.memoryBytes = memoryBytes
        self.callDepth = callDepth
    }
}
