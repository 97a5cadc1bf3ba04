internal import ConnectorKit

/// The visible files of an output directory and of its partition folders.
struct PartitionTree {
    /// The file names in each folder, keyed by a relative path that is empty or ends with a slash.
    private(set) var files: [String: [String]] = [:]

    /// The partition folders that have ``PendingParts``.
    private(set) var pendingFolders: [String] = []

    private let directory: OutputDirectory

    /// The format of the table that the directory belongs to, if any.
    private var table: TableLayout?

    init(_ directory: OutputDirectory) throws(ConnectorError) {
        self.directory = directory
        try self.list("", depth: 0)
    }

    /// Creates the tree of the objects below a prefix from their relative keys.
    init(path: String, names: [String]) {
        self.directory = OutputDirectory(path: path)
        self.table = names.lazy.compactMap(TableLayout.owning).first
        for (folder, name) in names.map(BucketName.split) where !name.hasPrefix(".") && !name.hasPrefix("_") {
            guard folder.split(separator: "/").allSatisfy(OutputDirectory.isPartitionFolder) else { continue }
            self.files[folder, default: []].append(name)
        }
    }

    private mutating func list(_ folder: String, depth: Int) throws(ConnectorError) {
        let inner = OutputDirectory(path: self.directory.file(folder))
        for name in try inner.names() {
            if OutputDirectory.isPartitionFolder(name), depth < FolderFrame.depthLimit,
                try OutputDirectory.status(inner.file(name))?.kind == .directory
            {
                try self.list(folder + name + "/", depth: depth + 1)
            } else if depth == 0, let table = TableLayout.owning(name + "/") {
                self.table = table
            } else if name == PendingParts.folder, depth > 0 {
                self.pendingFolders.append(folder)
            } else if !name.hasPrefix("."), !name.hasPrefix("_") {
                self.files[folder, default: []].append(name)
            }
        }
    }

    /// Returns the folder of a relative file path, in the form of the keys of ``files``.
    static func folder(of path: String) -> String { path.lastIndex(of: "/").map { String(path[...$0]) } ?? "" }

    static func keys(of folder: String) -> [String] {
        folder.split(separator: "/").map { String(decoding: $0.utf8.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self) }
    }

    /// Returns the existing folders that differ from one of the written folders at most in their escapes.
    ///
    /// - Throws: An error if a new folder may hold the same value as an existing one, but with another type.
    func spellings(of written: Set<String>) throws(ConnectorError) -> Set<String> {
        let exact = Set(written.map(Self.unescaped))
        let same = Set(self.files.keys.filter { exact.contains(Self.unescaped($0)) })
        let added = Dictionary(written.subtracting(same).map { (Self.untyped($0), $0) }, uniquingKeysWith: min)
        for folder in self.files.keys.sorted() where !same.contains(folder) {
            guard let new = added[Self.untyped(folder)] else { continue }
            let message =
                "cannot replace partitions of '\(self.directory.path)': '\(new)' would not replace '\(folder)'; "
                + "cast the partition columns to their earlier types, or append the rows if the values are distinct"
            throw ConnectorError(.user, retry: .never, message)
        }
        return same
    }

    private static func unescaped(_ folder: String) -> [[UInt8]] {
        folder.utf8.split(separator: UInt8(ascii: "/")).map { name in
            let parts = name.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
            return parts.dropFirst().reduce(into: Array(parts[0])) { bytes, part in
                let byte = part.count < 2 ? nil : UInt8(String(decoding: part.prefix(2), as: UTF8.self), radix: 16)
                bytes.append(byte ?? UInt8(ascii: "%"))
                bytes += part.dropFirst(byte == nil ? 0 : 2)
            }
        }
    }

    /// Removes the endings that distinguish a double from an integer, and a timestamp from a date.
    private static func untyped(_ folder: String) -> [[UInt8]] {
        self.unescaped(folder).map { name in
            ["+00", " 00:00:00", ".0"].reduce(name) { (name: [UInt8], end: String) in
                name.suffix(end.count).elementsEqual(end.utf8) ? Array(name.dropLast(end.count)) : name
            }
        }
    }

    /// Checks that new files with the given partition keys and extension can be read together with the existing files.
    func checkAccepts(keys: [String], suffix: String = "") throws(ConnectorError) {
        func layout(_ keys: [String]) -> String {
            keys.isEmpty ? "not partitioned" : "partitioned by (\(keys.joined(separator: ", ")))"
        }
        let format = suffix.split(separator: ".").first { $0 != "zst" }
        if format != nil, let table = self.table {
            let reason = "it is \(table.title), whose log Weir cannot update; choose another directory"
            throw ConnectorError(.user, retry: .never, "cannot write to '\(self.directory.path)': \(reason)")
        }
        for (folder, names) in self.files.sorted(by: { $0.key < $1.key }) {
            let parts = names.filter { $0.hasPrefix(OutputDirectory.partPrefix) }
            var problem: String?
            if let name = folder.isEmpty ? parts.first : names.first, Self.keys(of: folder) != keys {
                problem =
                    "'\(folder + name)' is \(layout(Self.keys(of: folder))), but the new output is \(layout(keys))"
            } else if let format, let name = parts.first(where: { !$0.split(separator: ".").contains(format) }) {
                problem = "'\(folder + name)' is not a .\(format) file like the new output"
            }
            guard let problem else { continue }
            let advice = "keep the existing layout, or choose another directory"
            throw ConnectorError(
                .user,
                retry: .never,
                "cannot write to '\(self.directory.path)': \(problem); \(advice)"
            )
        }
    }
}

extension OutputDirectory {
    /// Returns whether a relative path consists of partition folders and can be listed in a manifest.
    static func isPartitionPath(_ path: String) -> Bool {
        let names = path.split(separator: "/", omittingEmptySubsequences: false)
        return names.count <= FolderFrame.depthLimit && names.allSatisfy(Self.isPartitionFolder)
            && path.utf8.allSatisfy { $0 > 0x20 && $0 != 0x7F }
    }

    /// Returns the folders on a relative file path, outermost first.
    static func folders(above path: String) -> [String] {
        path.indices.filter { path[$0] == "/" }.map { String(path[..<$0]) }
    }

    /// Creates the folders on the given relative file paths, and returns their full paths.
    func makeFolders(above paths: [String]) throws(ConnectorError) -> [String] {
        var seen: Set<String> = []
        let folders = paths.flatMap(Self.folders(above:)).filter { seen.insert($0).inserted }
        for folder in folders { try self.makeDirectory(folder) }
        return folders.map(self.file)
    }

    /// Removes a part file, and the folders above it that become empty.
    func removePart(_ name: String) throws(ConnectorError) {
        try self.remove(self.file(name))
        self.removeCreated(Self.folders(above: name).map(self.file))
    }
}
