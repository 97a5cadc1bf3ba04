internal import FluentSyntax
package import JobPlan

/// The destination of the log lines of a stream's functions.
///
/// Isolation: any thread.
package protocol FunctionLog: Sendable {
    /// Returns whether the rate limit allows another line, which the caller must then write.
    func admitsLine() -> Bool
    func write(_ line: [UInt8], level: String)
}

/// The counters and the log that the machines of one subtask share.
///
/// The increments of a call are pending until the next call starts, so that those of a rejected record can be discarded.
package final class FunctionNotes {
    private var table = CounterTable()
    private let log: any FunctionLog

    /// Whether calls repeat earlier ones, so that they must neither count nor log.
    var isMuted: Bool = false

    private static let lineBytesLimit: Int = 4 << 10

    package init(log: any FunctionLog) { self.log = log }

    /// The sums of all calls so far, which must be read between two calls.
    package var counters: JobCounters {
        self.commit()
        var copy: CounterTable = self.table
        return copy.take()
    }

    @inline(__always)
    func commit() { if self.table.hasPending { try? self.table.commit() } }
    func rollBack() { self.table.rollBack() }

    /// Performs a builtin that counts or logs, and returns false for any other.
    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        switch builtin {
        case .incrementJobCounter:
            guard !self.isMuted else { return true }
            try unsafe self.table.increment(arguments, at: range)
            guard self.table.hasExcess else { return true }
            self.table.rollBack()
            throw EvaluationError(.mistake(JobCounters.tooMany.message), at: range)
        case .logInfo, .logWarn, .logError:
            guard !self.isMuted, self.log.admitsLine() else { return true }
            // A failure must not depend on the rate limit.
            let line = try? HostFunctions.line(
                of: unsafe Array(arguments),
                by: builtin,
                byteLimit: Self.lineBytesLimit,
                at: range
            )
            let level: String = builtin == .logInfo ? "info" : builtin == .logWarn ? "warning" : "error"
            self.log.write(
                line ?? Array("a message of more than \(Self.lineBytesLimit) bytes was omitted".utf8),
                level: level
            )
            return true
        default: return false
        }
    }
}
