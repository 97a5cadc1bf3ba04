import ArgumentParser
import Columns
import Foundation

/// `weir config`, which shows the settings that `weir node` would use in this environment.
struct ConfigCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Show the settings of a node, and where they come from.",
        discussion: """
            In order of precedence, a setting comes from the command line of weir node, an environment \
            variable such as WEIR_NODE_LISTEN, the YAML file given by --config or WEIR_NODE_CONFIG, or the \
            default.

              weir config > node.yaml             save the non-default settings as YAML
              weir config --explain               show all settings with their origins
            """
    )

    @Option(help: ArgumentHelp("The YAML file to read.", valueName: "file"))
    var config: String?

    @Flag(help: "Show all settings and their origins.")
    var explain = false

    func perform(_ console: Console) -> CommandStatus {
        do {
            let arguments = self.config.map { ["--\(NodeSettings.fileOption)", $0] } ?? []
            let variables = ProcessInfo.processInfo.environment
            let node = try NodeSettings(arguments, variables: variables)
            for note in NodeSettings.notes(on: variables) { console.note(note) }
            if let problem = Self.problem(of: node.completed(arguments)) {
                console.note("error: invalid node settings: \(problem)")
                return .refused
            }
            let settings = node.settings.filter { $0.option.name != NodeSettings.fileOption }
            if self.explain {
                let rows = settings.map { [$0.option.name, Self.shown($0), $0.origin.text] }
                console.write(text: TextTable.text([["SETTING", "VALUE", "FROM"]] + rows))
            } else {
                for setting in settings where setting.origin != .standard { console.write(Self.line(setting)) }
            }
            return .done
        } catch {
            console.note("error: \(error)")
            return .refused
        }
    }

    /// Returns the error that `weir node` would report for these arguments, or nil if they are valid.
    private static func problem(of arguments: [String]) -> String? {
        do {
            _ = try RootCommand.parseAsRoot(["node"] + arguments)
            return nil
        } catch {
            return RootCommand.message(for: error)
        }
    }

    /// The settings whose values are masked.
    private static let secrets = ["token"]

    private static func shown(_ setting: NodeSettings.Setting) -> String {
        if self.secrets.contains(setting.option.name), !setting.values.isEmpty { return "…" }
        return setting.values.joined(separator: ", ")
    }

    private static func line(_ setting: NodeSettings.Setting) -> String {
        let texts = setting.values.map(\.asQuotedText)
        let value = setting.option.isRepeating ? "[\(texts.joined(separator: ", "))]" : texts.last ?? "''"
        return "\(setting.option.name): \(value)"
    }
}
