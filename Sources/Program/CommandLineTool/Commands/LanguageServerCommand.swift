import ArgumentParser
private import Glibc
import HTTPCalls
import LanguageTools

/// `weir lsp`, which serves an editor over standard input and standard output.
struct LanguageServerCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "lsp",
        abstract: "Run the language server for FluentAI and SQL.",
        discussion: """
            An editor starts this command, and exchanges messages of the Language Server Protocol with it over \
            standard input and standard output. The server offers diagnostics, formatting, completion and \
            descriptions. It reads local input files, but it runs no program and contacts no other system.
            """
    )

    @Flag(help: ArgumentHelp("Has no effect; some editors always pass it.", visibility: .hidden))
    var stdio = false

    private static let readBytes = 1 << 20

    func perform(_ console: Console) -> CommandStatus {
        TrialRun.isolate()
        console.reserveResults()
        // A query that reads standard input must not consume the editor's messages.
        let input = dup(STDIN_FILENO)
        var ends: [Int32] = [-1, -1]
        guard input >= 0, unsafe pipe(&ends) == 0, dup2(ends[0], STDIN_FILENO) >= 0, close(ends[1]) == 0 else {
            console.note("error: cannot read standard input")
            return .failed
        }
        var server = LanguageServerCore(checker: DocumentChecker(console: console), version: ToolVersion.current)
        var buffer = [UInt8](repeating: 0, count: Self.readBytes)
        while server.exitCode == nil {
            let count = unsafe read(input, &buffer, Self.readBytes)
            if count < 0, errno == EINTR { continue }
            guard count > 0, console.writeResults(server.receive(Array(buffer[..<count]))) else { return .failed }
        }
        return server.exitCode == 0 ? .done : .failed
    }
}
