internal import Columns
package import FluentSyntax
internal import SQLSyntax

/// SQL source text that can render errors without revealing the secrets it contains.
package struct QueryText: Sendable {
    let source: SourceFile
    private let parameters: [String: String]

    package init(_ source: SourceFile, parameters: [String: String] = [:]) {
        self.source = source
        self.parameters = parameters
    }

    /// The materialized view that the statements maintain, if any.
    var view: ViewJob? { ViewJob(script: self.source.bytes) }

    /// The text with its secrets masked, for rendering diagnostics.
    package var displayed: SourceFile {
        SourceFile(name: self.source.name, bytes: SQLSecrets(in: self.source.bytes).masked)
    }

    /// The sorted names of the parameters that the text references as `$name`.
    package var parameterNames: [String] { Set(self.parameterUses.map(\.name)).sorted() }

    private var parameterUses: [(name: String, range: Range<Int>)] {
        guard self.source.bytes.contains(UInt8(ascii: "$")) else { return [] }
        var scanner = LenientScanner(bytes: self.source.bytes)
        var uses: [(name: String, range: Range<Int>)] = []
        while let token = scanner.next() {
            guard token.kind == .parameter else { continue }
            let name = String(decoding: self.source.bytes[token.range], as: UTF8.self)
            uses.append((name, token.range.lowerBound - 1..<token.range.upperBound))
        }
        return uses
    }

    /// Parses the statements, and checks that every parameter has a value.
    func statements() throws(QueryError) -> [Statement] {
        let statements = try SQLParser.statements(self.source.bytes)
        let given = Set(self.parameters.keys.map { $0.lowercased() })
        guard let (name, range) = self.parameterUses.first(where: { !given.contains($0.name.lowercased()) }) else {
            return statements
        }
        let help = "set it with -D \(name)=VALUE"
        throw QueryError("unknown-parameter", "the parameter $\(name) has no value", help: help, at: range)
    }

    /// The first syntax error, or nil if the text parses.
    package var syntaxFailure: QueryFailure? {
        do {
            _ = try SQLParser.statements(self.source.bytes)
            return nil
        } catch {
            return self.failure(error, at: 0, isRefusal: true)
        }
    }

    /// Returns the name of the job for the statement at an offset, such as `report.sql:12`.
    func jobName(at offset: Int) -> String {
        "\(self.source.name.split(separator: "/").last ?? ""):\(self.source.location(of: offset).line)"
    }

    /// The length up to which a secret can be part of a word by chance, where a mask would reveal it.
    private static let shortSecretLimit = 5

    static func masking(_ text: String, secret: String) -> String {
        guard secret.count <= Self.shortSecretLimit else { return text.replacing(secret, with: Secret.mask) }
        var (result, start) = ("", text.startIndex)
        for range in text.ranges(of: secret) where Self.isWord(range, in: text) {
            result += String(text[start..<range.lowerBound]) + Secret.mask
            start = range.upperBound
        }
        return result + text[start...]
    }

    /// Returns whether a secret is also a word of a visible text, such as a user name, which a mask would reveal.
    static func isVisible(_ secret: String, in text: String) -> Bool {
        text.ranges(of: secret).contains { Self.isWord($0, in: text) }
    }

    private static func isWord(_ range: Range<String.Index>, in text: String) -> Bool {
        text[..<range.lowerBound].last?.isLetter != true && text[range.upperBound...].first?.isLetter != true
    }

    /// Returns an error without the secrets of the text and its parameters.
    func masked(_ error: QueryError) -> QueryError {
        let secrets =
            SQLSecrets(in: self.source.bytes).values
            + self.parameters.filter { Secret.isSecret($0.key, value: $0.value) }.values
        guard !secrets.isEmpty else { return error }
        let visible = String(decoding: self.displayed.bytes, as: UTF8.self)
        let ordered = secrets.filter { !$0.isEmpty && !Self.isVisible($0, in: visible) }.sorted { $0.count > $1.count }
        var error = error
        (error.message, error.help) = (
            ordered.reduce(error.message, Self.masking), ordered.reduce(error.help, Self.masking)
        )
        return error
    }

    /// Renders an error, attributing it to `offset` if it has no source range.
    func failure(_ error: QueryError, at offset: Int, isRefusal: Bool = false) -> QueryFailure {
        let (error, range) = (self.masked(error), error.range ?? offset..<offset)
        let diagnostic = Diagnostic(
            .error,
            error.code,
            error.message,
            help: error.help,
            at: SourceRange(start: range.lowerBound, end: range.upperBound)
        )
        let text = DiagnosticRenderer(source: self.displayed).text(diagnostic)
        return QueryFailure(text: String(text.dropLast()), diagnostic: diagnostic, isRefusal: isRefusal)
    }
}

/// The error that ended a sequence of statements.
package struct QueryFailure: Error, Sendable {
    /// The message with its position, source line and advice.
    package let text: String

    /// The error in structured form, or nil if a worker process has already rendered it.
    package let diagnostic: Diagnostic?

    /// Whether the statement itself is invalid, rather than failing because of its data or its environment.
    package let isRefusal: Bool
}
