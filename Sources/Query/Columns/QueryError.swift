/// An error in a query, its input or its output.
package struct QueryError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Cause: Hashable, Sendable {
        /// The query or its data is invalid, so a retry would fail in the same way.
        case query
        /// A transient failure of the machine or an external system, which a retry may fix.
        case transient
        /// A child process has crashed, hung or sent a malformed reply.
        ///
        /// A retry may fix it, but the child may also crash on the same row again, so the retries must be limited.
        case childLost
        /// A permanent failure of the machine or an external system, such as a full disk.
        case permanent
        /// The consumer has closed the output.
        case readerGone
        case cancelled
    }

    /// A stable identifier, such as `unknown-column` or `overflow`.
    package let code: String
    package var message: String

    /// Advice on what to do, or an empty string.
    package var help: String

    /// The byte range of the SQL text that caused the error.
    package var range: Range<Int>?
    package var cause: Cause

    /// The index of the row in the batch for which an expression failed.
    ///
    /// Scans use it to report the file and line.
    package var row: Int?

    /// Whether a batch query skips the row if its table has `on_error`, as a stream does for any expression.
    package var isSkippableInBatch: Bool = false

    package init(
        _ code: String,
        _ message: String,
        help: String = "",
        at range: Range<Int>? = nil,
        cause: Cause = .query
    ) {
        self.code = code
        self.message = message
        self.help = help
        self.range = range
        self.cause = cause
    }

    package static let cancelled = QueryError("cancelled", "the query was cancelled", cause: .cancelled)

    package var description: String { self.help.isEmpty ? self.message : "\(self.message); \(self.help)" }
}
