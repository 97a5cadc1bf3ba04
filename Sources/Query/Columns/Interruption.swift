/// The cancellation of the statement on whose behalf the current thread plans or evaluates expressions.
///
/// Code that cannot throw may skip work once it is requested, if its caller then calls ``check()``.
package enum Interruption {
    private static let bound = TaskLocal<(@Sendable () -> Bool)?>(wrappedValue: nil)

    package static var isRequested: Bool { self.bound.get()?() == true }

    package static func check() throws(QueryError) {
        if self.isRequested { throw .cancelled }
    }

    package static func observe<Value>(
        _ isCancelled: @escaping @Sendable () -> Bool,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        try self.bound.withValue(isCancelled) { Result<Value, QueryError>(catching: body) }.get()
    }
}
