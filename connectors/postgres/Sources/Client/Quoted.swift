/// The quoting of names and values in statements.
///
/// It works on bytes, because Swift treats a quote and a following combining mark as one character.
enum Quoted {
    static func name(_ name: String) -> String { "\"\(self.escaping("\"", in: name))\"" }

    static func names(_ names: [String]) -> String { names.map(self.name).joined(separator: ", ") }

    /// Returns a string constant that does not depend on `standard_conforming_strings`.
    static func literal(_ text: String) -> String {
        "\(text.utf8.contains(UInt8(ascii: "\\")) ? "E" : "")'\(self.escaping("'\\", in: text))'"
    }

    /// Precedes each of the special bytes with `escape`, or doubles it if that is nil.
    static func escaping(_ special: String, in text: String, with escape: UInt8? = nil) -> String {
        String(decoding: text.utf8.flatMap { special.utf8.contains($0) ? [escape ?? $0, $0] : [$0] }, as: UTF8.self)
    }
}
