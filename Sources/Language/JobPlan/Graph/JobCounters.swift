package import FluentSyntax

/// The sums of the amounts that a part of a job has passed to `increment-counter`, by name.
///
/// The sums have 128 bits, so whether a counter overflows does not depend on how the work was divided.
package struct JobCounters: Hashable, Sendable {
    /// The maximum number of counters.
    ///
    /// A job with more counters fails under every error policy.
    package static let countLimit: Int = 120

    /// The maximum length of a name.
    ///
    /// A longer name is an error of the record.
    package static let nameBytesLimit: Int = 64

    /// The error of a job that exceeds ``countLimit``.
    package static let tooMany: EvaluationError.Code = .invalidArgument(
        operation: Builtin.incrementJobCounter.name,
        reason: "a job can have at most \(Self.countLimit) counters; use fewer names, or emit the counts as pairs"
    )

    package private(set) var sums: [String: Int128] = [:]

    package init() {}

    package var isEmpty: Bool { self.sums.isEmpty }

    package mutating func add(_ amount: Int128, to name: String) { self.sums[name, default: 0] &+= amount }

    package static func sum(of parts: some Sequence<JobCounters>) -> JobCounters {
        var total: JobCounters = JobCounters()
        for part in parts { total.sums.merge(part.sums, uniquingKeysWith: &+) }
        return total
    }

    /// Returns the final values of a whole job's counters, or throws if they exceed a limit.
    package func values() throws(EvaluationError.Code) -> [String: Int64] {
        guard self.sums.count <= Self.countLimit else { throw Self.tooMany }
        var values: [String: Int64] = [:]
        for (name, sum) in self.sums.sorted(by: { $0.key < $1.key }) {
            guard let value = Int64(exactly: sum) else {
                throw .invalidArgument(
                    operation: Builtin.incrementJobCounter.name,
                    reason: "the counter \(ExpressionPrinter.quoted(name)) overflows a 64-bit integer; count in larger "
                        + "units"
                )
            }
            values[name] = value
        }
        return values
    }
}
