/// An error in the security configuration of the HTTP interface.
package struct ControlAccessError: Error, CustomStringConvertible {
    let reason: String

    package init(reason: String) { self.reason = reason }

    package var description: String { self.reason }
}
