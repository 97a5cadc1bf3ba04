import FluentSyntax

/// Parses, checks and formats the fuzzer's input as a program.
///
/// Nothing may trap. The formatter's output must parse, and formatting it again must change nothing.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzProgram(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let source = SourceFile(name: "<input>", bytes: input)
    _ = DiagnosticRenderer(source: source).text(Frontend.check(source).diagnostics)
    // Every import resolves to a small file.
    let main = ImportBundler.File(source: source, path: "", identity: "")
    let bundle = try? ImportBundler.bundle(main) { path, _ in
        ImportBundler.File(source: SourceFile(name: path, text: "(define x 1) ; end"), path: path, identity: path)
    }
    if let bundle { _ = DiagnosticRenderer(source: bundle).text(Frontend.check(bundle).diagnostics) }
    guard case .formatted(let text) = Formatter.format(source) else { return 0 }
    guard case .formatted(let again) = Formatter.format(SourceFile(name: "<formatted>", text: text)) else {
        preconditionFailure("the formatter's output does not parse")
    }
    precondition(text == again, "formatting is not idempotent")
    return 0
}
