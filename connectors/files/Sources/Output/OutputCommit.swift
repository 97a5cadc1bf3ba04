internal import ConnectorKit
private import Glibc

/// The commit operation of a ``PathSink``, which renames finished part files to their final names.
///
/// Every step is idempotent, so an interrupted commit is completed by running it again.
struct OutputCommit {
    /// A file of the output.
    struct File {
        /// The final path, relative to the output directory.
        let name: String
        /// The path at which the file was written.
        let draft: String
        let bytes: Int64
    }

    let directory: OutputDirectory
    let parts: [SinkPart]

    /// The file name suffix that follows `part-N`.
    let suffix: String
    let options: PathSinkOptions

    /// Runs the commit.
    ///
    /// Returns the published names and the name of the staging directory, which the caller must remove. Returns nil if
    /// that directory has already been removed.
    func run() throws(ConnectorError) -> (stageName: String, names: [String])? {
        guard let stageName = self.parts.first?.token.split(separator: "/").first.map(String.init) else { return nil }
        let stage = self.directory.file(stageName)
        let success = self.directory.file(OutputDirectory.successName)
        if try OutputDirectory.status(stage) == nil, try OutputDirectory.status(success) != nil { return nil }
        if let mode = self.options.update {
            return (stageName, try OutputUpdate(directory: self.directory, stageName: stageName).run(self, mode: mode))
        }

        let list = FileFinder.join(stage, OutputDirectory.commitName)
        let isResumed = try OutputDirectory.status(list) != nil
        var entries = try CommitList.read(list)
        // If everything has been renamed, an existing `_SUCCESS` file belongs to this commit.
        if isResumed, try OutputDirectory.status(success) != nil, try self.unpublished(entries, in: stage).isEmpty {
            return (stageName, entries.map(\.name))
        }
        let files = try self.files()
        if !isResumed {
            entries = self.options.isPartitioned ? try self.assemble(files, in: stage) : self.parts.map(self.entry)
            if !self.options.replacesOutput { try self.checkNamesAreFree(entries) }
            try self.write(CommitList.text(entries), to: list)
        }
        let unpublished = isResumed ? try self.unpublished(entries, in: stage) : entries
        if self.options.replacesOutput {
            try self.moveOldOutputAside(
                to: stage,
                keeping: Set(entries.map(\.name)).subtracting(unpublished.map(\.name))
            )
        }
        for entry in unpublished {
            try self.directory.move(FileFinder.join(stage, entry.draft ?? ""), to: self.directory.file(entry.name))
        }
        try self.synchronize()
        try self.markComplete(stageName, files)
        return (stageName, entries.map(\.name))
    }

    /// Writes `_SUCCESS` atomically.
    func markComplete(_ stageName: String, _ files: [File]) throws(ConnectorError) {
        let draft = self.directory.file("\(stageName)/\(OutputDirectory.successName)")
        try self.write(self.summaryText(stageName, files), to: draft)
        try self.directory.move(draft, to: self.directory.file(OutputDirectory.successName))
        try self.synchronize()
    }

    /// Checks that none of the final file names has been taken since the run started, because renaming would overwrite
    /// that file.
    private func checkNamesAreFree(_ entries: [CommitList.Entry]) throws(ConnectorError) {
        for name in entries.map(\.name) where try OutputDirectory.status(self.directory.file(name)) != nil {
            let message =
                "cannot write to '\(self.directory.path)': '\(name)' was created there after the run started; run the "
                + "job again with a separate output directory"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Returns the entries that have not been renamed yet.
    private func unpublished(
        _ entries: [CommitList.Entry],
        in stage: String
    ) throws(ConnectorError) -> [CommitList.Entry] {
        var left: [CommitList.Entry] = []
        for entry in entries {
            let isStaged = try OutputDirectory.status(FileFinder.join(stage, entry.draft ?? "")) != nil
            let isTaken = try OutputDirectory.status(self.directory.file(entry.name)) != nil
            if isStaged || !isTaken { left.append(entry) }
        }
        return left
    }

    func finalName(_ part: SinkPart) -> String {
        let run = self.options.update == nil ? "" : OutputUpdate.infix(of: String(part.token.prefix { $0 != "/" }))
        return OutputDirectory.partName(part.partition) + run + self.suffix
    }

    private func entry(_ part: SinkPart) -> CommitList.Entry {
        CommitList.Entry(name: self.finalName(part), draft: part.token.split(separator: "/").last.map(String.init))
    }

    func files() throws(ConnectorError) -> [File] {
        guard self.options.isPartitioned else {
            return self.parts.map {
                File(name: self.finalName($0), draft: self.directory.file($0.token), bytes: $0.bytes)
            }
        }
        var files: [File] = []
        for part in self.parts {
            files += try PartitionedPartWriter.files(
                listedAt: self.directory.file(part.token),
                named: self.finalName(part)
            )
        }
        return files
    }

    /// Moves the files of partitioned output into their folders in the staging directory, and returns the top-level
    /// folders, each of which is then published by a single rename.
    private func assemble(_ files: [File], in stage: String) throws(ConnectorError) -> [CommitList.Entry] {
        let (staging, prefix) = (OutputDirectory(path: stage), "new.")
        let folders = try staging.makeFolders(above: files.map { prefix + $0.name })
        for file in files {
            let target = staging.file(prefix + file.name)
            if try OutputDirectory.status(target) == nil { try self.directory.move(file.draft, to: target) }
        }
        for folder in folders where self.options.isDurable { try OutputDirectory.synchronize(folder) }
        let outermost = Set(files.compactMap { OutputDirectory.folders(above: $0.name).first })
        return outermost.sorted().map { CommitList.Entry(name: $0, draft: prefix + $0) }
    }

    /// Moves the files to be replaced into the staging directory, starting with the success marker.
    ///
    /// They are restored if the commit does not complete.
    private func moveOldOutputAside(to stage: String, keeping kept: Set<String>) throws(ConnectorError) {
        let folders = self.options.isPartitioned ? try self.directory.partitionFolders() : []
        let names = try (self.directory.names().filter(OutputDirectory.isOutput) + folders).filter {
            !kept.contains($0)
        }
        let success = OutputDirectory.successName
        for name in names.filter({ $0 == success }) + names.filter({ $0 != success }) {
            try self.directory.move(
                self.directory.file(name),
                to: FileFinder.join(stage, OutputDirectory.oldPrefix + name)
            )
        }
    }

    /// Returns the content of the `_SUCCESS` file.
    ///
    /// It starts with the run's name, which the job manager uses to identify the file.
    private func summaryText(_ stageName: String, _ files: [File]) -> String {
        let list = files.map { #"{"name":"\#($0.name)","bytes":\#($0.bytes)}"# }.joined(separator: ",")
        let bytes = files.reduce(0) { $0 + $1.bytes }
        let columns = files.isEmpty ? self.options.columns.map { #","columns":"\#($0)""# } ?? "" : ""
        let head = #""run":"\#(stageName)",\#(TextShape(of: self.parts).member)"parts":\#(files.count),"#
        return #"{\#(head)"bytes":\#(bytes),"files":[\#(list)]\#(columns)}"# + "\n"
    }

    /// Writes a small file atomically.
    func write(_ text: String, to path: String) throws(ConnectorError) {
        let draft = path + ".new"
        try self.directory.remove(draft)
        do {
            let file = try OpenFile(creating: draft)
            try CommitList.write(text, to: file)
            if self.options.isDurable { try file.synchronize() }
        } catch {
            throw error.error("write \(text.utf8.count) bytes to '\(draft)'")
        }
        try self.directory.move(draft, to: path)
    }

    private func synchronize() throws(ConnectorError) {
        if self.options.isDurable { try OutputDirectory.synchronize(self.directory.path) }
    }
}

/// The manifest of a commit, which lists the files to rename.
///
/// Each line contains a part file's final name and its name in the staging directory.
enum CommitList {
    struct Entry {
        let name: String

        /// The part file's name in the staging directory, or nil if it is unknown.
        let draft: String?
    }

    /// The maximum size of a commit manifest, which has one line per part file or top-level partition folder.
    static let bytesLimit = 64 * 1_024 * 1_024

    static func text(_ entries: [Entry]) throws(ConnectorError) -> String {
        let text = entries.map { "\($0.name)\($0.draft.map { "\t\($0)" } ?? "")\n" }.joined()
        guard text.utf8.count <= self.bytesLimit else { throw PartitionedPartWriter.tooManyFolders }
        return text
    }

    static func write(_ text: String, to file: borrowing OpenFile) throws(SystemFailure) {
        let bytes = Array(text.utf8)
        try unsafe bytes.withUnsafeBufferPointer { buffer throws(SystemFailure) in
            try unsafe file.write(UnsafeRawBufferPointer(buffer))
        }
    }

    /// Reads a commit manifest and returns its part file entries, or an empty array if the manifest does not exist.
    static func read(_ path: String) throws(ConnectorError) -> [Entry] {
        guard let status = try OutputDirectory.status(path) else { return [] }
        return try self.lines(of: path, size: status.size).compactMap { words in
            guard let name = words.first, !name.contains("/") else { return nil }
            guard name.hasPrefix(OutputDirectory.partPrefix) || OutputDirectory.isPartitionFolder(name) else {
                return nil
            }
            return Entry(name: name, draft: words.count > 1 ? words[1] : nil)
        }
    }

    /// Reads a file whose lines have one or two fields, separated by a tab.
    static func lines(of path: String, size: Int64) throws(ConnectorError) -> [[String]] {
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: Int(min(size, Int64(self.bytesLimit))),
            alignment: 1
        )
        defer { unsafe buffer.deallocate() }
        let count: Int
        do {
            count = try unsafe OpenFile(reading: path).read(at: 0, into: buffer)
        } catch {
            throw error.error("read '\(path)'")
        }
        let lines = unsafe String(decoding: buffer[0..<count], as: UTF8.self).split(separator: "\n")
        return lines.map { $0.split(separator: "\t", maxSplits: 1).map(String.init) }
    }
}
