internal import Columns

/// The quoting of names and values in statements.
enum Quoted {
    static func name(_ name: String) -> String { name.asQuotedName }

    static func names(_ names: [String]) -> String { names.map(self.name).joined(separator: ", ") }

    /// Returns a string constant that does not depend on `standard_conforming_strings`.
    static func literal(_ text: String) -> String {
        "\(text.utf8.contains(UInt8(ascii: "\\")) ? "E" : "")'\(text.escaping("'\\"))'"
    }
}
