package import ConnectorKit
internal import ObjectStorage
internal import Platform

/// The file patterns that a job reads, as sent between nodes.
///
/// The same pattern may match different files on each node.
package struct FilePatterns: Hashable, Sendable {
    private static let constructor = "distributed-files"
    private static let recursionOption = "recursive"

    package var patterns: [String]

    /// Whether directories are read recursively, or nil if the program does not specify it.
    package var isRecursive: Bool?

    package init(patterns: [String], isRecursive: Bool?) {
        self.patterns = patterns
        self.isRecursive = isRecursive
    }

    /// Extracts a source's file patterns, or returns nil if the source's data does not depend on the node.
    package init?(_ call: ConnectorSettings) {
        guard call.name == Self.constructor else { return nil }
        // Resolve the home directory here, because it may differ between nodes.
        let home = ProcessEnvironment.value("HOME")
        self.patterns = call.arguments.compactMap { argument in
            if case .string(let text) = argument {
                ObjectURL(text)?.description ?? LocalPath.resolved(text, home: home)
            } else {
                nil
            }
        }
        if case .boolean(let value) = call.options[Self.recursionOption] { self.isRecursive = value }
    }

    package var settings: ConnectorSettings {
        var options = self.isRecursive.map { [Self.recursionOption: SettingValue.boolean($0)] } ?? [:]
        // Only the program knows whether it accepts an incomplete result, so another node reports one as a remark.
        options["allow-partial"] = .boolean(true)
        return ConnectorSettings(
            name: Self.constructor,
            arguments: self.patterns.map { .string($0) },
            options: options
        )
    }

    /// Returns the patterns that are outside the given directories, or nil if there are none.
    package func without(directories: [String]) -> FilePatterns? {
        self.keeping { pattern in !directories.contains { Self.isInside(pattern, in: $0) } }
    }

    /// Returns the patterns inside a directory, or nil if there are none.
    package func within(_ directory: String) -> FilePatterns? { self.keeping { Self.isInside($0, in: directory) } }

    private func keeping(_ isMeant: (String) -> Bool) -> FilePatterns? {
        var rest = self
        rest.patterns = self.patterns.filter(isMeant)
        return rest.patterns.isEmpty ? nil : rest
    }

    package static func isInside(_ pattern: String, in directory: String) -> Bool {
        let (names, outer) = (Self.names(of: pattern), Self.names(of: directory))
        return pattern.hasPrefix("/") == directory.hasPrefix("/") && names.starts(with: outer)
    }

    /// Splits a path into components, so that equivalent paths compare equal.
    private static func names(of path: String) -> [Substring] { path.split(separator: "/").filter { $0 != "." } }

    /// The patterns whose files depend on the node, each wrapped in its own `FilePatterns` value.
    package var parts: [FilePatterns] {
        self.patterns.filter { ObjectURL($0) == nil }.map { pattern in
            var part = self
            part.patterns = [pattern]
            return part
        }
    }

    package var summary: String { self.patterns.joined(separator: ", ") }
}
