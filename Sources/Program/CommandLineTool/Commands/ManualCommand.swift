import ArgumentParser
import Foundation

/// `weir manual`, which prints the manual page.
struct ManualCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "manual",
        abstract: "Print the manual page in man format.",
        discussion: """
            The page contains the --help text of every command.

              weir manual > /usr/local/share/man/man1/weir.1
              weir manual | man -l -
            """
    )

    func perform(_ console: Console) -> CommandStatus {
        do {
            let tool = try JSONDecoder().decode(ManualPage.Tool.self, from: Data(RootCommand._dumpHelp().utf8))
            console.write(text: ManualPage(tool.command).text)
            return .done
        } catch {
            console.note("error: cannot read weir's own help: \(error)")
            return .failed
        }
    }
}
