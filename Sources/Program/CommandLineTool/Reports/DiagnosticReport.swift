import FluentSyntax
import JobPlan
import WireFormat

/// The diagnostics of one program, as text or JSON.
struct DiagnosticReport: Sendable {
    let source: SourceFile
    let diagnostics: [Diagnostic]

    var hasErrors: Bool { self.diagnostics.contains { $0.severity == .error } }

    /// The diagnostics as text, without a trailing newline.
    var text: String {
        String(DiagnosticRenderer(source: self.source).text(self.diagnostics).dropLast())
    }

    /// One JSON object for each diagnostic.
    ///
    /// Lines and columns start at 1, and columns are counted in Unicode scalars. The end position is exclusive.
    var json: [JSONValue] {
        self.diagnostics.map(self.object)
    }

    private func object(_ diagnostic: Diagnostic) -> JSONValue {
        let start = self.source.location(of: diagnostic.range.start)
        let end = self.source.location(of: diagnostic.range.end)
        return .object([
            .init("file", .string(self.source.fileName(at: diagnostic.range.start))),
            .init("line", .integer(Int64(start.line))),
            .init("column", .integer(Int64(start.column))),
            .init("endLine", .integer(Int64(end.line))),
            .init("endColumn", .integer(Int64(end.column))),
            .init("severity", .string(diagnostic.severity.rawValue)),
            .init("code", .string(diagnostic.code)),
            .init("message", .string(diagnostic.message)),
            .init("help", .string(diagnostic.help)),
        ])
    }
}
