import ArgumentParser
import FluentSyntax

/// `weir fmt JOB.fl…`, which formats programs in the standard style.
struct FormatCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "fmt",
        abstract: "Format programs in the standard style.",
        discussion: """
            Only whitespace changes, and comments are preserved. Prints the names of the changed files. A file \
            that cannot be parsed is left unchanged.

              weir fmt jobs/word-count/job.fl
              weir fmt --check jobs/*/job.fl     exit with 1 if a file would change
              weir fmt - < job.fl                format standard input to standard output

            Exits with 0 on success, 1 if --check found an unformatted file, and 2 if a file cannot be read.
            """
    )

    @Argument(help: "The programs to format. '-' formats standard input to standard output.")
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
        guard !QueryFile.isSQL(path) else {
            throw ProgramFileError("cannot format '\(path)': SQL is not supported; specify a FluentAI file")
        }
        let source = try ProgramFile.read(path)
        switch Formatter.format(source) {
        case .unreadable(let diagnostics):
            console.note(DiagnosticReport(source: source, diagnostics: diagnostics).text)
            return .refused
        case .formatted(let text):
            let bytes = Array(text.utf8)
            guard path != ProgramFile.standardInput || self.check else {
                console.write(text: text)
                return .done
            }
            guard bytes != source.bytes else { return .done }
            if !self.check { try FileReplacement.write(bytes, to: path) }
            console.write(source.name)
            return self.check ? .failed : .done
        }
    }
}
