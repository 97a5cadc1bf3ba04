/// A manual page in man(7) format for a program with subcommands.
struct ManualPage {
    struct Tool: Decodable { let command: Command }

    struct Command: Decodable {
        let commandName: String
        let abstract: String?
        let discussion: String?
        let shouldDisplay: Bool?
        let subcommands: [Command]?
        let arguments: [Argument]?

        var shownSubcommands: [Command] {
            (self.subcommands ?? []).filter { $0.shouldDisplay != false && $0.commandName != "help" }
        }

        /// The arguments to list for this command.
        ///
        /// Options common to all commands are omitted, because they are documented only once.
        fileprivate var shownArguments: [Argument] {
            (self.arguments ?? []).filter { $0.shouldDisplay && !["help", "version"].contains($0.valueName ?? "") }
        }
    }

    struct Argument: Decodable {
        struct Name: Decodable {
            let kind: String
            let name: String

            var text: String { (self.kind == "long" ? "--" : "-") + self.name }
        }

        let kind: String
        let shouldDisplay: Bool
        let isRepeating: Bool?
        let names: [Name]?
        let valueName: String?
        let abstract: String?

        /// The argument as written on the command line.
        fileprivate var synopsis: String {
            let value = "<\(self.valueName ?? "value")>"
            guard self.kind != "positional" else { return value }
            let names = (self.names ?? []).map(\.text).joined(separator: ", ")
            return self.kind == "flag" ? names : "\(names) \(value)"
        }
    }

    private let tool: Command

    init(_ tool: Command) { self.tool = tool }

    var text: String {
        let name = self.tool.commandName
        var lines = [
            ".TH \(name.uppercased()) 1", ".SH NAME", "\(name) \\- \(Self.escaped(self.tool.abstract ?? ""))",
            ".SH SYNOPSIS", ".B \(name)", "\\fIcommand\\fR [\\fIoption\\fR ...]", ".SH DESCRIPTION",
        ]
        lines += Self.paragraphs(self.tool.discussion)
        lines.append(".SH COMMANDS")
        for command in self.tool.shownSubcommands { lines += Self.section(command, below: name) }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func section(_ command: Command, below parent: String) -> [String] {
        let name = "\(parent) \(command.commandName)"
        let positional = command.shownArguments.filter { $0.kind == "positional" }.map(\.synopsis)
        let title = ([name] + positional).joined(separator: " ")
        var lines = [".SS \(self.escaped(title))", self.escaped(command.abstract ?? "")]
        lines += self.paragraphs(command.discussion, isContinued: true)
        for argument in command.shownArguments {
            lines += [".TP", "\\fB\(self.escaped(argument.synopsis))\\fR", self.escaped(argument.abstract ?? "")]
        }
        for subcommand in command.shownSubcommands { lines += self.section(subcommand, below: name) }
        return lines
    }

    /// Formats text as filled paragraphs.
    ///
    /// Indented lines are kept verbatim.
    private static func paragraphs(_ text: String?, isContinued: Bool = false) -> [String] {
        guard let text, !text.isEmpty else { return [] }
        var lines = isContinued ? [".PP"] : []
        var isExample = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("  ") != isExample, !line.isEmpty {
                isExample.toggle()
                lines.append(isExample ? ".nf" : ".fi")
            }
            lines.append(line.isEmpty ? ".PP" : self.escaped(String(line)))
        }
        return isExample ? lines + [".fi"] : lines
    }

    /// Escapes text so that no part of it is interpreted as a roff request.
    private static func escaped(_ text: String) -> String {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            let escaped = line.map { $0 == "\\" ? "\\e" : $0 == "-" ? "\\-" : String($0) }.joined()
            return escaped.hasPrefix(".") || escaped.hasPrefix("'") ? "\\&" + escaped : escaped
        }
        return lines.joined(separator: "\n")
    }
}
