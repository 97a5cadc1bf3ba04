import ArgumentParser
import Foundation

/// A check for options that are given several values, of which the argument parser silently keeps one.
enum RepeatedOptions {
    /// The options that are a second name for an option with a single value.
    private static let aliases = ["--workers": "--processes", "-n": "--limit"]

    /// Returns an error message for each option that would lose a value.
    ///
    /// The values are omitted, because they may be secrets.
    static func problems(with arguments: [String], of command: any ParsableCommand.Type) -> [String] {
        let arguments = arguments.prefix { $0 != "--" }
        var given: [String: [String]] = [:]
        for (index, argument) in arguments.enumerated() where argument.hasPrefix("-") {
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map {
                String($0)
            }
            let value = parts.count == 2 ? parts[1] : arguments.dropFirst(index + 1).first ?? ""
            given[self.aliases[parts[0]] ?? parts[0], default: []].append(value)
        }
        let repeated = given.filter { $0 == "-D" ? !self.repeatedKeys($1).isEmpty : Set($1).count > 1 }
        // Describing a command takes too long for every start.
        guard !repeated.isEmpty,
            let tool = try? JSONDecoder().decode(ManualPage.Tool.self, from: Data(command._dumpHelp().utf8))
        else { return [] }
        return (tool.command.arguments ?? []).flatMap { option -> [String] in
            guard option.kind == "option", let name = option.names?.map(\.text).first(where: { repeated[$0] != nil })
            else { return [] }
            guard option.isRepeating == true else {
                return ["\(name) is given more than once, with different values; keep one of them"]
            }
            guard option.valueName?.hasSuffix("=value") == true else { return [] }
            return self.repeatedKeys(repeated[name] ?? []).map {
                "\(name) \($0)=… is given more than once, with different values; keep one of them"
            }
        }
    }

    private static func repeatedKeys(_ pairs: [String]) -> [Substring] {
        Dictionary(grouping: Set(pairs)) { $0.prefix { $0 != "=" } }.filter { $1.count > 1 }.keys.sorted()
    }
}
