extension String {
    /// The text as a string constant of SQL.
    package var asQuotedText: String { "'\(self.escaping("'"))'" }

    /// The text as a delimited identifier of SQL.
    package var asQuotedName: String { "\"\(self.escaping("\""))\"" }

    /// Precedes each of the special ASCII characters with `escape`, or doubles it if that is nil.
    ///
    /// It works on bytes, because Swift treats a quote and a following combining mark as one character.
    package func escaping(_ special: String, with escape: Unicode.Scalar? = nil) -> String {
        let prefix = escape.map(UInt8.init(ascii:))
        return String(
            decoding: self.utf8.flatMap { special.utf8.contains($0) ? [prefix ?? $0, $0] : [$0] },
            as: UTF8.self
        )
    }
}
