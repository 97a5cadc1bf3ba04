internal import ConnectorKit
private import Glibc

/// The commit operation of a ``PathSink``, which renames finished part files to their final names.
///
/// Every step is idempotent, so an interrupted commit is completed by running it again.
struct OutputCommit {
    let directory: OutputDirectory
    let parts: [SinkPart]

    /// The suffix that follows `part-N`.
    let suffix: String
    let options: PathSinkOptions

    /// Runs the commit.
    ///
    /// Returns the name of the staging directory for the caller to remove, or nil if it has already been removed.
    func run() throws(ConnectorError) -> String? {
        guard let stageName = self.parts.first?.token.split(separator: "/").first.map(String.init) else { return nil }
        let stage = self.directory.file(stageName)
        let success = self.directory.file(OutputDirectory.successName)
        if try OutputDirectory.status(stage) == nil, try OutputDirectory.status(success) != nil { return nil }

        let list = FileFinder.join(stage, OutputDirectory.commitName)
        let isResumed = try OutputDirectory.status(list) != nil
        if isResumed, try OutputDirectory.status(success) != nil, try self.hasNamedAll() {
            return stageName
        }
        if !isResumed {
            if !self.options.replacesOutput { try self.checkNamesAreFree() }
            try self.write(CommitList.text(self.parts.map(self.entry)), to: list)
        }
        if self.options.replacesOutput { try self.moveOldOutputAside(in: stageName, isResumed: isResumed) }
        for part in self.parts {
            try self.publish(part)
        }
        try self.synchronize()
        try self.write(self.summaryText(stageName), to: FileFinder.join(stage, OutputDirectory.successName))
        try self.directory.move(FileFinder.join(stage, OutputDirectory.successName), to: success)
        try self.synchronize()
        return stageName
    }

    /// Checks that none of the final file names has been taken since the run started, because renaming would overwrite
    /// that file.
    private func checkNamesAreFree() throws(ConnectorError) {
        for name in self.parts.map(self.finalName) where try OutputDirectory.status(self.directory.file(name)) != nil {
            let message =
                "cannot write to '\(self.directory.path)': '\(name)' was created there after the run started; run the "
                + "job again with a separate output directory"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Returns whether every part file has been renamed, in which case an existing `_SUCCESS` file belongs to this
    /// commit.
    private func hasNamedAll() throws(ConnectorError) -> Bool {
        for part in self.parts where try OutputDirectory.status(self.directory.file(part.token)) != nil { return false }
        return true
    }

    func finalName(_ part: SinkPart) -> String {
        OutputDirectory.partName(part.partition) + self.suffix
    }

    private func entry(_ part: SinkPart) -> CommitList.Entry {
        CommitList.Entry(name: self.finalName(part), draft: part.token.split(separator: "/").last.map(String.init))
    }

    /// Moves the files to be replaced into the staging directory, starting with the success marker.
    ///
    /// They are restored if the commit does not complete.
    private func moveOldOutputAside(in stageName: String, isResumed: Bool) throws(ConnectorError) {
        var kept: Set<String> = []
        for part in self.parts where isResumed {
            // A part that is no longer in the staging directory has already been renamed.
            if try OutputDirectory.status(self.directory.file(part.token)) == nil { kept.insert(self.finalName(part)) }
        }
        let names = try self.directory.names().filter { OutputDirectory.isOutput($0) && !kept.contains($0) }
        let success = OutputDirectory.successName
        for name in names.filter({ $0 == success }) + names.filter({ $0 != success }) {
            let aside = "\(stageName)/\(OutputDirectory.oldPrefix)\(name)"
            try self.directory.move(self.directory.file(name), to: self.directory.file(aside))
        }
    }

    private func publish(_ part: SinkPart) throws(ConnectorError) {
        let from = self.directory.file(part.token)
        let to = self.directory.file(self.finalName(part))
        if try OutputDirectory.status(from) == nil, try OutputDirectory.status(to) != nil { return }
        try self.directory.move(from, to: to)
    }

    /// Returns the content of the `_SUCCESS` file.
    ///
    /// It starts with the run's name, which the job manager uses to identify the file.
    private func summaryText(_ stageName: String) -> String {
        let files = self.parts.map { #"{"name":"\#(self.finalName($0))","bytes":\#($0.bytes)}"# }
        let bytes = self.parts.reduce(0) { $0 + $1.bytes }
        let sizes = #""parts":\#(self.parts.count),"bytes":\#(bytes),"files":[\#(files.joined(separator: ","))]"#
        return #"{"run":"\#(stageName)",\#(sizes)}"# + "\n"
    }

    /// Writes a small file atomically.
    private func write(_ text: String, to path: String) throws(ConnectorError) {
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

        /// The name in the staging directory, or nil if it is unknown.
        let draft: String?
    }

    /// The maximum size of a commit manifest, which lists one file per partition.
    private static let bytesLimit = 64 * 1_024 * 1_024

    static func text(_ entries: [Entry]) -> String {
        entries.map { "\($0.name)\($0.draft.map { "\t\($0)" } ?? "")\n" }.joined()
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
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: Int(min(status.size, Int64(self.bytesLimit))),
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
        return lines.filter { $0.hasPrefix(OutputDirectory.partPrefix) && !$0.contains("/") }.map { line in
            let words = line.split(separator: "\t", maxSplits: 1).map(String.init)
            return Entry(name: words[0], draft: words.count > 1 ? words[1] : nil)
        }
    }
}
