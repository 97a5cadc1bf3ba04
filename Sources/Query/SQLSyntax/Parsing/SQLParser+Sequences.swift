package import Columns

/// The errors for sequences and for the columns that depend on them, none of which are supported.
extension SQLParser {
    static let serialTypes = Keywords.set("serial smallserial bigserial serial2 serial4 serial8")
    private static let sequenceFunctions = Keywords.set("nextval currval setval lastval")

    /// Throws if a function, which the program has not defined, is one of PostgreSQL's sequence functions.
    package static func refuseSequenceFunction(_ name: Name) throws(QueryError) {
        if Self.sequenceFunctions.contains(name.key) {
            throw .sequence("the sequence function \(name.key)", at: name.range)
        }
    }

    func refuseSequenceStatement() throws(QueryError) {
        var distance = self.isAt("create", "or") ? 3 : 1
        if self.isAt(anyOf: ["temp", "temporary", "unlogged"], distance) { distance += 1 }
        guard self.isAt(anyOf: ["create", "alter", "drop"]), self.peek(distance).matches("sequence") else { return }
        throw .sequence("\(self.current.text.uppercased()) SEQUENCE", at: self.peek(distance).range)
    }

    func refuseSequenceColumn() throws(QueryError) {
        if self.isAt("default", "nextval") {
            throw .sequence("a default from a sequence", isColumn: true, at: self.peek(1).range)
        }
        guard self.isAt("generated"), self.peek(self.peek(1).matches("by") ? 4 : 3).matches("identity") else { return }
        throw .sequence("GENERATED … AS IDENTITY", isColumn: true, at: self.current.range)
    }
}

extension QueryError {
    static func sequence(_ feature: String, isColumn: Bool = false, at range: Range<Int>) -> QueryError {
        let declaration = isColumn ? "declare a plain BIGINT column, and " : ""
        let help = "\(declaration)number the rows with row_number() OVER (ORDER BY …); Weir's SQL has no sequences"
        return .unsupportedSyntax(feature, help, at: range)
    }
}
