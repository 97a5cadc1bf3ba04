package import Columns

/// An observer of the types to which untyped NULLs are converted, from which the types of parameters are inferred.
// SAFETY: only the thread that binds the statement uses the object.
package final class NullConversions: @unchecked Sendable {
    private static let scope = TaskLocal<NullConversions?>(wrappedValue: nil)

    /// The first type of each NULL, by its source range.
    package private(set) var types: [Range<Int>: SQLType] = [:]

    package init() {}

    package func observe<Value>(_ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        try Self.scope.withValue(self) { Result<Value, QueryError>(catching: body) }.get()
    }

    static func record(_ value: Expression, as type: SQLType) {
        guard value.type == .null, let range = value.range, let current = self.scope.get() else { return }
        current.types[range] = current.types[range] ?? type
    }
}
