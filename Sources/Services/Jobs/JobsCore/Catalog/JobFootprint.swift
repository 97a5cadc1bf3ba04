/// The directories, topics and collections that a job reads and writes.
package struct JobFootprint: Hashable, Sendable {
    package enum Input: Hashable, Sendable {
        /// An absolute path pattern, with the source's `:recursive` option.
        case files(String, isRecursive: Bool?)
        case topic(String)
        /// A regular expression that matches topic names.
        case topics(String)
        case map(String)
        case queue(String)
        case table(String)
    }

    package enum Output: Hashable, Sendable {
        /// An absolute path.
        case directory(String)
        case topic(String)
        case map(String)
        case queue(String)
        case table(String)

        package var summary: String {
            switch self {
            case .directory(let path): "'\(path)'"
            case .topic(let name): "the topic \(name)"
            case .map(let name): "the map \(name)"
            case .queue(let name): "the queue \(name)"
            case .table(let name): "the table \(name)"
            }
        }

        package var isDirectory: Bool { if case .directory = self { true } else { false } }
    }

    /// The inputs that the job reads only once, without seeing later changes.
    package var snapshots: [Input] = []

    /// The inputs that the job follows continuously while it runs.
    package var subscriptions: [Input] = []
    package var outputs: [Output] = []

    /// Whether the job ends by itself, without being cancelled.
    package var isFinite = true

    package init() {}

    /// Returns whether the job reads the output of another job once.
    package func reads(_ output: Output) -> Bool { self.snapshots.contains { $0.reads(output) } }

    /// Returns the first of this job's outputs that any of the given inputs reads.
    package func output(readBy inputs: [Input]) -> Output? {
        self.outputs.first { output in inputs.contains { $0.reads(output) } }
    }
}

extension JobFootprint.Input {
    func reads(_ output: JobFootprint.Output) -> Bool {
        switch (self, output) {
        case (.files(let pattern, let isRecursive), .directory(let path)):
            Self.pattern(pattern, reaches: path, isRecursive: isRecursive)
        case (.topic(let read), .topic(let written)), (.map(let read), .map(let written)),
            (.queue(let read), .queue(let written)):
            read == written
        // Either name may be qualified by its schema.
        case (.table(let read), .table(let written)):
            ".\(read)".hasSuffix(".\(written)") || written.hasSuffix(".\(read)")
        case (.topics(let expression), .topic(let name)): name.hasPrefix(Self.literalPrefix(of: expression))
        default: false
        }
    }

    /// Returns whether the pattern may match a file in the directory.
    ///
    /// The check is conservative and returns true if a match cannot be ruled out.
    private static func pattern(_ pattern: String, reaches directory: String, isRecursive: Bool?) -> Bool {
        let (patterns, names) = (pattern.split(separator: "/"), directory.split(separator: "/"))
        for (pattern, name) in zip(patterns, names) {
            if pattern == "**" { return true }
            guard pattern == name || self.mayMatch(pattern, name) else { return false }
        }
        if patterns.count > names.count { return true }
        // A source descends into a directory only if the pattern names it literally, and skips one that is matched only
        // by a wildcard.
        guard patterns.last == names.prefix(patterns.count).last || patterns.last?.contains("{") == true else {
            return isRecursive == true
        }
        return patterns.count == names.count || isRecursive != false
    }

    /// Returns whether the name may match the pattern, comparing only the literal text before the first wildcard and
    /// after the last.
    private static func mayMatch(_ pattern: Substring, _ name: Substring) -> Bool {
        let isWildcard: (Character) -> Bool = { "*?[]{}\\".contains($0) }
        guard let first = pattern.firstIndex(where: isWildcard), let last = pattern.lastIndex(where: isWildcard) else {
            return false
        }
        return name.hasPrefix(pattern[..<first]) && name.hasSuffix(pattern[last...].dropFirst())
    }

    /// Returns the literal prefix that all matches of a regular expression share.
    private static func literalPrefix(of expression: String) -> Substring {
        guard !expression.contains("|") else { return "" }
        let prefix = expression.prefix { !".*+?()[]{}\\^$".contains($0) }
        let isOptional = expression[prefix.endIndex...].first.map { "*?{".contains($0) } ?? false
        return isOptional ? prefix.dropLast() : prefix
    }
}
