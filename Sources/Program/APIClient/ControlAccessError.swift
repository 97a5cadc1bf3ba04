/// Why the HTTP interface can't be secured as it was asked for.
package struct ControlAccessError: Error, CustomStringConvertible {
    let reason: String

    package init(reason: String) { self.reason = reason }

    package var description: String { self.reason }
}
