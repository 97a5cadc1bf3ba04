/// The source formatter, which indents bodies by two columns, puts one option on each line and collapses blank lines.
///
/// The author's line breaks and comments are preserved. Only whitespace between forms changes, so the output parses to
/// the same tree. Formatting is idempotent.
package enum Formatter {
    package enum Result: Hashable, Sendable {
        case formatted(String)
        /// The program has syntax errors and is left unchanged.
        case unreadable([Diagnostic])
    }

    package static func format(_ source: SourceFile) -> Result {
        let read = Reader.read(source)
        guard !read.hasErrors else { return .unreadable(read.diagnostics) }
        var builder = FormatPieceBuilder(source: source, comments: read.comments)
        var writer = FormatWriter()
        writer.writeFile(builder.entries(read.forms, from: 0, to: source.bytes.count))
        return .formatted(writer.text)
    }
}
