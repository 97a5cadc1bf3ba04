/// A pattern for the keys of a bucket, which selects the files that the same pattern selects in a directory.
struct KeyPattern {
    enum Match: Equatable {
        case file
        /// The key is in a folder that only a wildcard matches.
        case skippedFolder
        case nothing
    }

    /// The text before the first wildcard, which every matching key starts with.
    let prefix: String
    private let folderByteCount: Int
    private let components: [GlobPattern.Component]
    private let isRecursive: Bool?

    init(_ key: String, isRecursive: Bool?) {
        let literal = key.utf8.prefix { !"*?[\\".utf8.contains($0) }
        self.prefix = String(decoding: literal, as: UTF8.self)
        self.folderByteCount = literal.reversed().drop { $0 != UInt8(ascii: "/") }.count
        self.components =
            GlobPattern(String(decoding: key.utf8.dropFirst(self.folderByteCount), as: UTF8.self)).components
        self.isRecursive = isRecursive
    }

    /// Creates the pattern for the files below a prefix that ends with a slash.
    init(folder: String, isRecursive: Bool?) {
        (self.prefix, self.folderByteCount, self.components, self.isRecursive) = (
            folder, folder.utf8.count, [], isRecursive
        )
    }

    /// Whether keys with a slash after the prefix can match.
    var isDeep: Bool {
        guard let first = self.components.first else { return self.isRecursive != false }
        guard case .wildcard = first else { return true }
        return self.components.count > 1 || self.isRecursive == true
    }

    /// Matches a key that starts with the prefix.
    ///
    /// - Complexity: O(components × names), however many components are `**`.
    func match(_ key: String) -> Match {
        // Consoles and Hadoop represent folders by empty objects with these names.
        guard key.utf8.last != UInt8(ascii: "/"), !key.hasSuffix("_$folder$") else { return .nothing }
        let names = key.utf8.dropFirst(self.folderByteCount).split(separator: UInt8(ascii: "/"))
            .map { String(decoding: $0, as: UTF8.self) }
        let visibleFrom = names.lastIndex(where: GlobPattern.isHidden).map { $0 + 1 } ?? 0
        // Each element tells whether the components so far can match that many names.
        var reached = [true] + names.map { _ in false }
        for component in self.components {
            var next = [component == .anyDepth && reached[0]]
            for (index, name) in names.enumerated() {
                switch component {
                case .literal(let text): next.append(reached[index] && text.utf8.elementsEqual(name.utf8))
                case .wildcard(let tokens): next.append(reached[index] && GlobPattern.matches(name, tokens))
                case .anyDepth: next.append(reached[index + 1] || next[index] && !GlobPattern.isHidden(name))
                }
            }
            reached = next
        }
        if reached[names.count], self.components.last != .anyDepth { return .file }
        guard let depth = (visibleFrom..<names.count).last(where: { reached[$0] }) else { return .nothing }
        if case .wildcard? = self.components.last, self.isRecursive != true { return .skippedFolder }
        return self.isRecursive != false || depth == names.count - 1 ? .file : .nothing
    }
}
