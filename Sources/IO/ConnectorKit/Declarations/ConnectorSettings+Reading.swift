internal import CoreTypes

/// Accessors for validated settings.
///
/// A value of the wrong type is treated as absent.
extension ConnectorSettings {
    /// The string arguments, including those in lists.
    public var texts: [String] { self.arguments.flatMap { $0.texts ?? [] } }

    /// Returns a boolean option, or nil if it is not set.
    public func boolean(_ option: String) -> Bool? {
        if case .boolean(let value) = self.options[option] { value } else { nil }
    }

    /// Returns an integer option, or nil if it is not set.
    public func integer(_ option: String) -> Int64? {
        if case .integer(let value) = self.options[option] { value } else { nil }
    }

    /// Returns an option that is a string, symbol or keyword, or nil if it is not set.
    public func text(_ option: String) -> String? {
        if case .string(let value) = self.options[option] { value } else { nil }
    }

    /// Returns an option that is a string or a list of strings, or nil if it is not set.
    public func texts(_ option: String) -> [String]? {
        self.options[option]?.texts
    }

    /// Returns a user error about this call.
    public func error(_ problem: String, file: String = #fileID, line: Int = #line) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot use (\(self.name) …): \(problem)", file: file, line: line)
    }
}

/// Spelling suggestions for misspelt names.
public enum NearestName {
    /// The maximum length of a name to compare.
    ///
    /// Longer input is unlikely to be a misspelling.
    private static let lengthLimit = 64

    /// Returns the element of `names` that is closest to `name`, or nil if none is close enough.
    ///
    /// The edit distance may be up to a third of the name's length, and a distance of 1 is always accepted.
    public static func of(_ name: String, among names: [String]) -> String? {
        guard name.utf8.count <= Self.lengthLimit else { return nil }
        return EditDistance.nearest(to: name, among: names, limit: max(1, name.count / 3)) { Array($0) }
    }
}
