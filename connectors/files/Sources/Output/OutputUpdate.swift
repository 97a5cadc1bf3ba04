internal import ConnectorKit

/// A commit that adds files to an existing output directory, and removes only the files that they replace.
///
/// The name of each new file contains the name of its run, so it never collides with an existing file.
///
/// | name in the staging directory | purpose                                                    |
/// | ----------------------------- | ---------------------------------------------------------- |
/// | `update/list`                 | the files that the commit adds (`+`) and removes (`-`)     |
/// | `update/_SUCCESS`             | the previous marker, which is moved before any other file  |
/// | `update/N`                    | the removed file on line N of the list                     |
///
/// The commit takes effect when the new `_SUCCESS` appears. Earlier releases cannot remove `update/`, so they fail
/// instead of deleting the files in it.
struct OutputUpdate {
    enum Mode: Hashable, Sendable {
        /// Existing files are kept, except those of the given runs, which are earlier attempts of the same job.
        case append(superseding: [String])
        /// The files of each folder that receives rows are replaced.
        case replacePartitions

        func supersedes(_ name: String) -> Bool {
            guard case .append(let runs) = self else { return false }
            return runs.contains { name.contains(OutputUpdate.infix(of: $0) + ".") }
        }
    }

    static let folder = "update"
    static let listName = "\(Self.folder)/list"

    let directory: OutputDirectory
    let stageName: String

    private var list: String { self.directory.file("\(self.stageName)/\(Self.listName)") }
    private var success: String { self.directory.file(OutputDirectory.successName) }
    private var oldSuccess: String { self.saved(OutputDirectory.successName) }

    private func saved(_ name: String) -> String { self.directory.file("\(self.stageName)/\(Self.folder)/\(name)") }

    /// Returns the part of a file name that identifies a run, which starts with the time so that names sort by age.
    static func infix(of stageName: String) -> String {
        "." + stageName.split(separator: "-").suffix(2).reversed().joined(separator: "-")
    }

    /// Runs or repeats the commit, and returns the names of the new files.
    func run(_ commit: OutputCommit, mode: Mode) throws(ConnectorError) -> [String] {
        let marker = try OutputDirectory.status(self.success).map { status throws(ConnectorError) in
            try CommitList.lines(of: self.success, size: min(status.size, 256)).joined().joined()
        }
        if marker?.contains("\"\(self.stageName)\"") == true { return [] }
        let files = try commit.files()
        let names = files.map(\.name)
        if try OutputDirectory.status(self.list) == nil {
            let removed = try self.replaced(by: names, suffix: commit.options.partSuffix, mode: mode)
            let text = (removed.map { "-\t\($0)\n" } + names.map { "+\t\($0)\n" }).joined()
            guard text.utf8.count <= CommitList.bytesLimit else { throw PartitionedPartWriter.tooManyFolders }
            _ = try OutputDirectory(path: OutputDirectory.parent(of: self.list)).create(
                isDurable: commit.options.isDurable
            )
            try commit.write(text, to: self.list)
        }
        func synchronize(_ folders: [String]) throws(ConnectorError) {
            guard commit.options.isDurable else { return }
            for folder in [self.saved("")] + folders + [self.directory.path] { try OutputDirectory.synchronize(folder) }
        }
        try self.moveIfPresent(self.success, to: self.oldSuccess)
        try synchronize([])
        // New files come first, because readers look for an open commit only if they find a part file.
        let folders = try self.directory.makeFolders(above: names)
        for file in files where try OutputDirectory.status(self.directory.file(file.name)) == nil {
            try self.directory.move(file.draft, to: self.directory.file(file.name))
        }
        for (line, change) in try self.changes().enumerated() where !change.isAdded {
            try self.moveIfPresent(self.directory.file(change.name), to: self.saved("\(line)"))
        }
        try synchronize(folders)
        try commit.markComplete(self.stageName, files)
        return names
    }

    /// Rolls back an incomplete commit, if there is one.
    func undo() throws(ConnectorError) {
        guard try OutputDirectory.status(self.list) != nil else { return }
        for (line, change) in try self.changes().enumerated() {
            if change.isAdded {
                try self.directory.removePart(change.name)
            } else {
                _ = try self.directory.makeFolders(above: [change.name])
                try self.moveIfPresent(self.saved("\(line)"), to: self.directory.file(change.name))
            }
        }
        try self.moveIfPresent(self.oldSuccess, to: self.success)
    }

    /// Returns the existing files that the new files replace, after checking that both have the same layout.
    private func replaced(by names: [String], suffix: String, mode: Mode) throws(ConnectorError) -> [String] {
        let tree = try PartitionTree(self.directory)
        let written = Set(names.map(PartitionTree.folder))
        if let folder = written.first { try tree.checkAccepts(keys: PartitionTree.keys(of: folder), suffix: suffix) }
        let targets = mode == .replacePartitions ? try tree.spellings(of: written) : []
        let root = OutputDirectory.realPath(self.directory.path) ?? self.directory.path
        for folder in targets.sorted() where !folder.isEmpty {
            guard let real = OutputDirectory.realPath(self.directory.file(folder)), !real.hasPrefix(root + "/") else {
                continue
            }
            let reason = "it is a link to '\(real)', which is outside the output; remove the link"
            throw ConnectorError(.user, retry: .never, "cannot overwrite '\(self.directory.file(folder))': \(reason)")
        }
        var replaced: [String] = []
        for (folder, names) in tree.files {
            for name in names where targets.contains(folder) || mode.supersedes(name) {
                guard name.hasPrefix(OutputDirectory.partPrefix), name.utf8.allSatisfy({ $0 >= 0x20 }),
                    try OutputDirectory.status(self.directory.file(folder + name))?.kind != .directory
                else {
                    let message =
                        "cannot overwrite '\(self.directory.file(folder))': it contains '\(name)', which is not job "
                        + "output; move that file elsewhere"
                    throw ConnectorError(.user, retry: .never, message)
                }
                replaced.append(folder + name)
            }
        }
        return replaced.sorted()
    }

    private func changes() throws(ConnectorError) -> [(isAdded: Bool, name: String)] {
        let lines = try CommitList.lines(of: self.list, size: OutputDirectory.status(self.list)?.size ?? 1)
        return try lines.map { words throws(ConnectorError) in
            let names = words.last?.split(separator: "/") ?? []
            guard words.count == 2, names.last?.hasPrefix(OutputDirectory.partPrefix) == true,
                names.dropLast().allSatisfy(OutputDirectory.isPartitionFolder)
            else { throw ConnectorError(.external, retry: .never, "cannot read '\(self.list)': it is damaged") }
            return (words[0] == "+", words[1])
        }
    }

    private func moveIfPresent(_ path: String, to target: String) throws(ConnectorError) {
        if try OutputDirectory.status(path, followsLinks: false) != nil { try self.directory.move(path, to: target) }
    }
}

extension OutputDirectory {
    /// Removes the files of a completed append, because another output of the same job could not be committed.
    func removeAppended(_ names: [String]) throws(ConnectorError) {
        guard !names.isEmpty else { return }
        let success = self.file(Self.successName)
        try self.remove(success)
        for name in names { try self.removePart(name) }
        guard try !self.names().isEmpty else { return }
        do { _ = try OpenFile(creating: success) } catch { throw error.error("create '\(success)'") }
    }
}
