import FluentSyntax
import LanguageTools

/// A checker that reads no files.
private struct SyntaxChecker: DocumentChecking {
    func check(_ document: SourceFile, in language: ProgramLanguage) -> (source: SourceFile, diagnostics: [Diagnostic])
    {
        (document, language == .fluent ? Frontend.check(document).diagnostics : [])
    }

    func names(for document: SourceFile, in language: ProgramLanguage) -> [String] { [] }
}

/// Passes the input to a language server as a stream of frames, and each of its lines as one message.
///
/// No input may cause a trap. The input is also formatted as SQL, which must be idempotent.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzLanguageServer(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    var server = LanguageServerCore(checker: SyntaxChecker(), version: "0")
    for line in input.split(separator: UInt8(ascii: "\n")) {
        _ = server.receive(Array("Content-Length: \(line.count)\r\n\r\n".utf8) + line)
    }
    server = LanguageServerCore(checker: SyntaxChecker(), version: "0")
    _ = server.receive(Array(input[..<(count / 2)]))
    _ = server.receive(Array(input[(count / 2)...]))
    if let formatted = SQLFormatter.format(input) {
        precondition(SQLFormatter.format(formatted) == formatted, "formatting is idempotent")
    }
    return 0
}
