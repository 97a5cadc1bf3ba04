import ArgumentParser
import FluentSyntax
import LanguageTools
import QueryExecution

/// `weir fmt JOB.fl…`, which formats programs in the standard style.
struct FormatCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "fmt",
        abstract: "Format programs in the standard style.",
        discussion: """
            Only whitespace changes, and comments are preserved. Prints the names of the changed files. A file \
            that cannot be parsed is left unchanged.

              weir fmt jobs/word-count/job.fl report.sql
              weir fmt --check jobs/*/job.fl     exit with 1 if a file would change
              weir fmt - < job.fl                format standard input to standard output

            Exits with 0 on success, 1 if --check found an unformatted file, and 2 if a file cannot be read.
            """
    )

    @Argument(help: "The FluentAI and .sql files to format. '-' formats FluentAI from standard input.")
    var jobs: [String]

    @Flag(help: "List the files that would change, without changing them.")
    var check = false

    func perform(_ console: Console) -> CommandStatus {
        var worst = CommandStatus.done
        for path in self.jobs {
            let status: CommandStatus
            do {
                status = try self.format(path, console: console)
            } catch {
                console.note("error: \(error.message)")
                status = .refused
            }
            if status.code > worst.code { worst = status }
        }
        return worst
    }

    private func format(_ path: String, console: Console) throws(ProgramFileError) -> CommandStatus {
        let source = try ProgramFile.readText(path)
        guard let bytes = QueryFile.isSQL(path) ? Self.format(queries: source, console) : Self.format(source, console)
        else { return .refused }
        guard path != ProgramFile.standardInput || self.check else {
            console.write(text: String(decoding: bytes, as: UTF8.self))
            return .done
        }
        guard bytes != source.bytes else { return .done }
        if !self.check { try FileReplacement.write(bytes, to: path) }
        console.write(source.name)
        return self.check ? .failed : .done
    }

    /// Returns the formatted program, or prints its errors and returns nil.
    private static func format(_ source: SourceFile, _ console: Console) -> [UInt8]? {
        switch Formatter.format(source) {
        case .unreadable(let diagnostics):
            console.note(DiagnosticReport(source: source, diagnostics: diagnostics).text)
            return nil
        case .formatted(let text): return Array(text.utf8)
        }
    }

    private static func format(queries source: SourceFile, _ console: Console) -> [UInt8]? {
        let failure = QueryText(source).syntaxFailure
        if failure == nil, let bytes = SQLFormatter.format(source.bytes) { return bytes }
        console.note(failure?.text ?? "error: cannot format '\(source.name)': its tokens would change")
        return nil
    }
}
