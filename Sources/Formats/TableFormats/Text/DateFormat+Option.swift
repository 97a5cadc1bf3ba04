internal import Columns
internal import Expressions

extension DateFormat {
    /// Compiles the value of an option such as `dateformat`.
    static func option(_ option: String, _ text: String) throws(QueryError) -> DateFormat {
        guard text.contains(where: { $0 == "%" }) else {
            throw QueryError(
                "option-value",
                "\(option) '\(text)' has no specifier",
                help: "write a format such as '%d/%m/%Y'"
            )
        }
        let pattern = Buffer(copying: Array(text.utf8))
        defer { withExtendedLifetime(pattern) {} }
        do { return try DateFormat(pattern.bytes, .file) } catch {
            throw QueryError("option-value", "\(option) '\(text)' has an unknown specifier", help: error.help)
        }
    }
}
