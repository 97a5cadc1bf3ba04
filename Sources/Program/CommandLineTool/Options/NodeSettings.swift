import ArgumentParser
import Environment
import ConnectorKit
import Foundation
import Platform
import Yams

/// The options of `weir node`, taken from the command line, environment variables and a YAML file, in that order of
/// precedence.
struct NodeSettings {
    /// The source of a value.
    enum Origin: Hashable {
        case commandLine
        case variable(String)
        case file(String)
        case standard

        var text: String {
            switch self {
            case .commandLine: "command line"
            case .variable(let name): name
            case .file(let path): path
            case .standard: "default"
            }
        }
    }

    struct Setting: Hashable {
        let option: NodeOption

        /// The option's values.
        ///
        /// The array is empty if the option is unset and has no default, and may have several values if the option is
        /// repeatable.
        let values: [String]
        let origin: Origin
    }

    /// The settings, in the order in which the help lists them.
    let settings: [Setting]

    static let fileOption = "config"
    private static let variablePrefix = "WEIR_NODE_"

    /// The suffix of the environment variable that holds extra command-line arguments for the systemd unit.
    private static let argumentsVariable = "OPTIONS"
    private static let fileBytesLimit = 1 << 20

    /// Collects the settings from all sources.
    ///
    /// - Parameters:
    ///   - arguments: The arguments after `node`.
    ///   - variables: The environment variables, by name. Empty variables are treated as unset.
    /// - Throws: An error if the file cannot be read or contains an unknown option.
    init(_ arguments: [String], variables: [String: String]) throws(NodeSettingsError) {
        let options = NodeOption.all
        let variables = variables.filter { !$0.value.isEmpty }
        let given = Self.given(arguments, options)
        let path = given[Self.fileOption]?.last ?? variables[Self.name(ofVariable: Self.fileOption)]
        let file = try path.map { path throws(NodeSettingsError) in try Self.read(path, options) } ?? [:]
        self.settings = try options.map { option throws(NodeSettingsError) in
            if let values = given[option.name] {
                return Setting(option: option, values: values, origin: .commandLine)
            }
            let name = Self.name(ofVariable: option.name)
            if let value = variables[name] {
                let values = option.isRepeating ? value.split(separator: ",").map { String($0) } : [value]
                return Setting(option: option, values: try option.judged(values, in: name), origin: .variable(name))
            }
            if let path, let values = file[option.name] {
                return Setting(option: option, values: try option.judged(values, in: path), origin: .file(path))
            }
            return Setting(option: option, values: option.standard.map { [$0] } ?? [], origin: .standard)
        }
    }

    private static func name(ofVariable option: String) -> String {
        self.variablePrefix + option.uppercased().replacing("-", with: "_")
    }

    /// Returns a warning for each environment variable that has the prefix of a node option but matches no option.
    ///
    /// Such variables are not errors, because other software may have set them.
    static func notes(on variables: [String: String]) -> [String] {
        let known =
            NodeOption.all.map { self.name(ofVariable: $0.name) } + [self.variablePrefix + self.argumentsVariable]
        let strays = variables.keys.filter { $0.hasPrefix(self.variablePrefix) && !known.contains($0) }
        return strays.sorted().map { name in
            let nearest = NearestName.of(name, among: known).map { "; did you mean \($0)?" } ?? ""
            return "warning: the variable \(name) has no effect: weir node has no such option\(nearest)"
        }
    }

    /// Returns the command-line values of each option.
    ///
    /// Invalid arguments are left for the parser to report.
    private static func given(_ arguments: [String], _ options: [NodeOption]) -> [String: [String]] {
        var given: [String: [String]] = [:]
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            guard argument.hasPrefix("--") else { continue }
            let parts = argument.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let option = options.first(where: { $0.name == parts[0] }) else { continue }
            let value = option.isFlag ? "true" : parts.count == 2 ? String(parts[1]) : rest.popFirst() ?? ""
            given[option.name, default: []].append(value)
        }
        return given
    }

    // MARK: The file

    /// A value in the YAML file: a string, a number, or a list of these.
    private struct Value: Decodable {
        let texts: [String]

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if let texts = try? container.decode([String].self) {
                self.texts = texts
            } else {
                self.texts = [try container.decode(String.self)]
            }
        }
    }

    private static func read(_ path: String, _ options: [NodeOption]) throws(NodeSettingsError) -> [String: [String]] {
        let values: [String: Value]
        do {
            guard let bytes = try WholeFile.read(path, byteLimit: self.fileBytesLimit) else {
                throw NodeSettingsError(description: "there is no such file")
            }
            let text = String(decoding: bytes, as: UTF8.self)
            // A file that contains only comments has no YAML document.
            values = try Yams.compose(yaml: text) == nil ? [:] : try YAMLDecoder().decode(from: text)
        } catch {
            throw NodeSettingsError(
                description: "cannot read the settings in '\(path)': \(error); write lines like 'listen: 10.0.0.1:7401'"
            )
        }
        let names = options.map(\.name).filter { $0 != self.fileOption }
        for name in values.keys.sorted() where !names.contains(name) {
            let nearest = NearestName.of(name, among: names).map { "did you mean '\($0)'? " } ?? ""
            throw NodeSettingsError(
                description: "cannot use '\(name)' in '\(path)': weir node has no such option; \(nearest)the options "
                    + "are \(names.joined(separator: ", "))"
            )
        }
        for option in options where !option.isRepeating && (values[option.name]?.texts.count ?? 1) != 1 {
            throw NodeSettingsError(
                description: "cannot use '\(option.name)' in '\(path)': it takes a single value, not a list"
            )
        }
        return values.mapValues(\.texts)
    }

    // MARK: Use

    /// Returns the given arguments, preceded by the options from environment variables and the YAML file.
    func completed(_ arguments: [String]) -> [String] {
        let added = self.settings.flatMap { setting -> [String] in
            switch setting.origin {
            case .commandLine, .standard: return []
            case .variable, .file:
                guard setting.option.isFlag else { return setting.values.map { "--\(setting.option.name)=\($0)" } }
                return setting.values == [NodeOption.on] ? ["--\(setting.option.name)"] : []
            }
        }
        return added + arguments
    }
}

/// An error in the node settings.
struct NodeSettingsError: Error, CustomStringConvertible {
    let description: String
}

/// An option of `weir node`, as described by the argument parser.
struct NodeOption: Hashable {
    let name: String
    let isFlag: Bool
    let isRepeating: Bool

    /// The default value as text, or nil if there is none.
    let standard: String?

    /// The argument parser's JSON description of the commands.
    private struct Description: Decodable {
        struct Command: Decodable {
            let commandName: String
            let subcommands: [Command]?
            let arguments: [Argument]?
        }

        struct Argument: Decodable {
            struct Name: Decodable { let name: String }

            let kind: String
            let preferredName: Name?
            let isRepeating: Bool
            let defaultValue: String?
        }

        let command: Command
    }

    private static let general = ["help", "version"]

    /// The canonical value of an enabled flag.
    ///
    /// In a variable or file, flag values are case-insensitive.
    static let on = "true"
    private static let words = [
        "true": Self.on, "yes": Self.on, "on": Self.on, "1": Self.on, "false": "false", "no": "false", "off": "false",
        "0": "false",
    ]

    /// Validates and normalises the value of a flag.
    ///
    /// The values of other options are left for the parser to check.
    fileprivate func judged(_ values: [String], in place: String) throws(NodeSettingsError) -> [String] {
        guard self.isFlag else { return values }
        guard let value = Self.words[values.last?.lowercased() ?? ""] else {
            let text = values.last ?? ""
            throw NodeSettingsError(
                description: "cannot use '\(text)' for '\(self.name)' in '\(place)': it must be true or false"
            )
        }
        return [value]
    }

    static let all: [NodeOption] = {
        do {
            _ = try RootCommand.parseAsRoot(["--experimental-dump-help"])
            return []
        } catch {
            let text = RootCommand.fullMessage(for: error)
            // The parser generated this JSON, so it can be decoded.
            let description = try? JSONDecoder().decode(Description.self, from: Data(text.utf8))
            let node = description?.command.subcommands?.first { $0.commandName == "node" }
            return (node?.arguments ?? []).compactMap { argument in
                guard let name = argument.preferredName?.name, !NodeOption.general.contains(name) else { return nil }
                return NodeOption(
                    name: name,
                    isFlag: argument.kind == "flag",
                    isRepeating: argument.isRepeating,
                    standard: argument.defaultValue
                )
            }
        }
    }()
}
