import ConnectorCatalog
import ConnectorKit
import FluentSyntax
import LanguageTools
import ProgramRuntime
import QueryExecution

/// The checks of `weir check` that evaluate no program and contact no other system.
struct DocumentChecker: DocumentChecking {
    let console: Console

    func check(_ document: SourceFile, in language: ProgramLanguage) -> (source: SourceFile, diagnostics: [Diagnostic])
    {
        guard language == .fluent else {
            let findings = self.makeSession().checkWithoutServer(document)
            let stop =
                findings.failure.flatMap(Self.diagnostic) ?? findings.warning.map { Self.unchecked($0, $0.message) }
            return (document, findings.streamWarnings + [stop].compactMap(\.self))
        }
        let (source, checked) = CheckedFile.bundleAndCheck(document, parameters: [:])
        return (source, checked.diagnostics + (checked.program.map(CheckCommand.refusals) ?? []))
    }

    func names(for document: SourceFile, in language: ProgramLanguage) -> [String] {
        guard language == .sql else { return ConnectorCatalog.standard.names }
        let session = self.makeSession()
        return session.functionNames + session.columnNames(for: String(decoding: document.bytes, as: UTF8.self))
    }

    private func makeSession() -> QuerySession {
        QuerySession(
            options: QueryOptions(mode: nil),
            connectors: MapTables(OfflineConnectors()) { throw OfflineConnectors.refusal },
            observer: SilentObserver(console: self.console)
        )
    }

    /// Returns the error of a statement, or a remark if only the editor lacks the data or parameters to check it.
    private static func diagnostic(_ failure: QueryFailure) -> Diagnostic? {
        guard let diagnostic = failure.diagnostic else { return nil }
        guard !failure.isRefusal || Self.offlineCodes.contains(diagnostic.code) else { return diagnostic }
        return Self.unchecked(diagnostic, "the remaining statements were not checked: \(diagnostic.message)")
    }

    /// The errors that a run with parameters and with access to other systems may not have.
    private static let offlineCodes = ["connector", "missing-option", "postgres", "unknown-parameter"]

    private static func unchecked(_ diagnostic: Diagnostic, _ message: String) -> Diagnostic {
        Diagnostic(.warning, LanguageServerCore.uncheckedCode, message, at: diagnostic.range)
    }
}
