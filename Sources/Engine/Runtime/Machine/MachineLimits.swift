/// What one record may cost before it is stopped.
package struct MachineLimits: Hashable, Sendable {
    /// Loop rounds, calls, and elements that builtins touch.
    package var steps: Int
    /// Bytes of values that are alive at once, and some garbage.
    package var memoryBytes: Int
    package var callDepth: Int
    /// The only ones that functions can name: what is outside of the machine is the same for all of a job.
    package var timeZones = TimeZones()

    /// Nil except for the functions of a job.
    package var jobData: JobDataAccess?

    /// Receives warnings about the data; nil except for the functions of a job.
    package var warnings: DataWarnings?

    /// For tests: garbage is collected wherever it may be, and what was left behind is overwritten.
    package var isStressed = false

    /// Of the globals that actors get only because a message might name a function that uses them.
    static let namedFunctionBytes = 256 << 10

    package init(steps: Int = 100_000_000, memoryBytes: Int = 256 << 20, callDepth: Int = 10_000) {
        self.steps = steps
        self.memoryBytes = memoryBytes
        self.callDepth = callDepth
    }
}
