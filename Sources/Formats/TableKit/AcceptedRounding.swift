package import Columns
package import ConnectorKit

/// The columns whose values the program allows to be rounded, so that distinct values may become equal.
///
/// In any other column, nanoseconds and a number that its SQL type cannot hold are errors.
package struct AcceptedRounding: Sendable {
    private var names: Set<String> = []
    private var hasAllTimes: Bool = false
    private var hasAllNumbers: Bool = false

    /// The times of a table whose own schema has only microseconds.
    package static let times = AcceptedRounding(times: true, numbers: false)

    package init() {}

    private init(times: Bool, numbers: Bool) { (self.hasAllTimes, self.hasAllNumbers) = (times, numbers) }

    /// Accepts the columns that are declared with a type that rounds.
    package init(declared fields: [Field]) {
        let types: [SQLType] = [.double, .date, .time, .timestamp, .timestamptz, .interval]
        self.names = Set<String>(fields.filter { $0.type.contains(where: types.contains) }.map { $0.name.lowercased() })
    }

    /// Follows the options `:times` and `:decimals` of a FluentAI source.
    package init(_ call: ConnectorSettings) {
        self.init(times: call.text("times") != nil, numbers: call.text("decimals") == "rounded")
    }

    package func includes(_ column: String, isTime: Bool) -> Bool {
        (isTime ? self.hasAllTimes : self.hasAllNumbers) || self.names.contains(column.lowercased())
    }
}
