internal import Columns
internal import SQLBinder
internal import SQLSyntax

extension JobDraft {
    /// The maximum number of explanations that are added to one error.
    private static let explanationLimit = 2

    /// Adds to a binding error the reasons for the inferred columns and types that may have caused it.
    func explained(_ error: QueryError, in statement: Statement) -> QueryError {
        let notes = self.inputs.compactMap { ($0.table as? any InferredTable)?.inference }
        var reasons = error.code == "unknown-column" ? notes.compactMap(\.missingColumns) : []
        if ["type-mismatch", "wrong-arguments"].contains(error.code), let range = error.range,
            error.message.contains("TEXT") || error.message.contains("JSON")
        {
            let bytes = Array(statement.source[range.clamped(to: statement.source.indices)])
            var scanner = LenientScanner(bytes: bytes)
            while reasons.count < Self.explanationLimit, let token = scanner.next() {
                guard token.kind == .word else { continue }
                let word = String(decoding: bytes[token.range], as: UTF8.self).lowercased()
                let unqualified = String(word.split(separator: ".").last ?? "")
                reasons += notes.compactMap { $0.reasons[word] ?? $0.reasons[unqualified] }.filter {
                    !reasons.contains($0)
                }
            }
        }
        var error = error
        error.help = ([error.help] + reasons.prefix(Self.explanationLimit)).filter { !$0.isEmpty }.joined(
            separator: "; "
        )
        return error
    }
}
