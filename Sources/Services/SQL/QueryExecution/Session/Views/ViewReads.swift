package import Columns

/// What a session has read of materialized views, which limits the versions that it may read next.
package struct ViewReads {
    /// For each view, a time of the monotonic clock at which its last snapshot in this session was the newest.
    package var marks: [String: Duration] = [:]

    /// The rows of each view that the transaction has read, or nil unless its reads must be repeatable.
    package internal(set) var held: [String: any Table]?

    /// The rows of related views, which have the transaction's version and which it may read later.
    package var reserved: [any Table] = []
    package internal(set) var allowsSkew = false

    package init() {}
}

extension QueryError {
    /// Returns the error of a `REPEATABLE READ` transaction that cannot keep its version, which drivers retry.
    package static func unrepeatable(_ cause: String) -> QueryError {
        QueryError(
            "concurrent-change",
            "could not serialize access: \(cause)",
            help: "repeat the transaction, or read all of its views in its first statement"
        )
    }
}
