package import CoreTypes

/// A validator for source and sink calls.
///
/// The caller of the checker supplies the implementation, because the checker has no knowledge of connectors.
package protocol ConnectorChecking: Sendable {
    /// The connector names that programs may call in addition to those built into the language.
    var names: Set<String> { get }

    /// Returns the problems that can be detected statically in the given call, at most one per location.
    func problems(with use: ConnectorUse) -> [ConnectorProblem]

    /// Returns whether the named source provides event times for its records, or true if that is unknown.
    func givesTime(_ name: String) -> Bool

    /// The record formats that any connector accepts.
    var formats: Set<String> { get }

    func traits(of name: String) -> CallTraits
}

extension ConnectorChecking {
    package var formats: Set<String> { [] }
    package func traits(of name: String) -> CallTraits { [] }
}

/// The statically known parts of a source or sink call.
package struct ConnectorUse: Sendable {
    package enum Value: Sendable {
        /// A value that is not known statically, such as a variable, a parameter or a computed value.
        case unknown
        case constant(Constant)
        case function
        /// A call of another connector or of a format, such as `csv`.
        case call(String)
    }

    package let name: String

    /// The role of the call, such as batch source or stream sink, or nil if it is not known statically.
    package let role: ConnectorRole?

    package let arguments: [Value]
    package let options: [String: Value]

    package init(name: String, role: ConnectorRole?, arguments: [Value], options: [String: Value]) {
        self.name = name
        self.role = role
        self.arguments = arguments
        self.options = options
    }
}

/// A problem with a source or sink call.
package struct ConnectorProblem: Sendable {
    package enum Place: Sendable {
        case call
        case argument(Int)
        case optionName(String)
        case optionValue(String)
    }

    package let place: Place
    package let code: String
    package let message: String
    package let help: String

    /// Whether this is only a warning, because the missing setting can still be supplied when the program is run.
    package let isWarning: Bool

    package init(_ place: Place, code: String, _ message: String, help: String = "", isWarning: Bool = false) {
        self.isWarning = isWarning
        self.place = place
        self.code = code
        self.message = message
        self.help = help
    }
}
