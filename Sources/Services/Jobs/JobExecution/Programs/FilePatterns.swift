package import ConnectorKit
internal import Platform

/// Files that a job reads, as nodes ask each other for them: each may see others under the same names.
package struct FilePatterns: Hashable, Sendable {
    private static let constructor = "distributed-files"
    private static let recursionOption = "recursive"

    package var patterns: [String]

    /// What the program says about directories; nil where it says nothing.
    package var isRecursive: Bool?

    package init(patterns: [String], isRecursive: Bool?) {
        self.patterns = patterns
        self.isRecursive = isRecursive
    }

    /// Nil for a source that is the same wherever it is read.
    package init?(_ call: ConnectorSettings) {
        guard call.name == Self.constructor else { return nil }
        // Each node may have another home directory.
        let home = ProcessEnvironment.value("HOME")
        self.patterns = call.arguments.compactMap { argument in
            if case .string(let text) = argument { LocalPath.resolved(text, home: home) } else { nil }
        }
        if case .boolean(let value) = call.options[Self.recursionOption] { self.isRecursive = value }
    }

    package var settings: ConnectorSettings {
        let options = self.isRecursive.map { [Self.recursionOption: SettingValue.boolean($0)] } ?? [:]
        return ConnectorSettings(
            name: Self.constructor,
            arguments: self.patterns.map { .string($0) },
            options: options
        )
    }

    /// Leaves out what lies in one of these directories; nil where nothing is left.
    package func without(directories: [String]) -> FilePatterns? {
        self.keeping { pattern in !directories.contains { Self.lies(pattern, in: $0) } }
    }

    /// What lies in a directory; nil where nothing does.
    package func within(_ directory: String) -> FilePatterns? { self.keeping { Self.lies($0, in: directory) } }

    private func keeping(_ isMeant: (String) -> Bool) -> FilePatterns? {
        var rest = self
        rest.patterns = self.patterns.filter(isMeant)
        return rest.patterns.isEmpty ? nil : rest
    }

    package static func lies(_ pattern: String, in directory: String) -> Bool {
        let (names, outer) = (Self.names(of: pattern), Self.names(of: directory))
        return pattern.hasPrefix("/") == directory.hasPrefix("/") && names.starts(with: outer)
    }

    /// A path may be written in several ways.
    private static func names(of path: String) -> [Substring] { path.split(separator: "/").filter { $0 != "." } }

    /// One for each pattern.
    package var parts: [FilePatterns] {
        self.patterns.map { pattern in
            var part = self
            part.patterns = [pattern]
            return part
        }
    }

    package var summary: String { self.patterns.joined(separator: ", ") }
}
