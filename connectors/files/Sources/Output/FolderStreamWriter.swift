internal import ConnectorKit

/// A stream writer that divides one subtask's output among partition folders, and has at most two files open.
///
/// | name in the staging directory | purpose                                                         |
/// | ----------------------------- | --------------------------------------------------------------- |
/// | `draft-S-N`                   | a complete part file                                            |
/// | `part-S-E.folders`            | the drafts of epoch E with their final paths; the epoch's token |
final class FolderStreamWriter: StreamWriter {
    static let suffix = ".folders"

    private let stage: OutputDirectory
    private let stageName: String
    private let subtask: Int
    private let options: PathSinkOptions
    private var spool: FolderSpool
    private var draftCount = 0
    private var drafts: [(name: String, folder: String)] = []

    init(root: String, stageName: String, subtask: Int, options: PathSinkOptions) {
        self.stage = OutputDirectory(path: FileFinder.join(root, stageName))
        self.stageName = stageName
        self.subtask = subtask
        self.options = options
        self.spool = FolderSpool(in: self.stage.path)
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.spool.append(keyed: records, from: first)
        guard self.drafts.count + self.spool.folderCount <= PartitionedPartWriter.folderLimit else {
            throw PartitionedPartWriter.tooManyFolders
        }
        if self.spool.isFull { try self.writeDrafts() }
        return records.count - first
    }

    private func writeDrafts() throws(ConnectorError) {
        try exchange(&self.spool, with: FolderSpool(in: self.stage.path)).writeParts { path throws(ConnectorError) in
            guard OutputDirectory.isPartitionPath(path) else {
                throw ConnectorError(.internal, retry: .never, "cannot write to '\(path)': it is not a partition")
            }
            let name = "draft-\(self.subtask)-\(self.draftCount)"
            self.draftCount += 1
            self.drafts.append((name, path))
            return try self.options.openStreamPart(at: self.stage.file(name))
        }
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        try self.writeDrafts()
        guard !self.drafts.isEmpty else { return [] }
        let name = OutputDirectory.streamPartName(subtask: self.subtask, epoch: checkpoint)
        var counts: [String: Int] = [:]
        let entries = self.drafts.map { draft in
            let count = counts[draft.folder, default: 0] + 1
            counts[draft.folder] = count
            let suffix = (count == 1 ? "" : ".\(count)") + self.options.stagedSuffix
            return CommitList.Entry(name: "\(draft.folder)/\(name)\(suffix)", draft: draft.name)
        }
        let list = try PathSinkOptions().openStreamPart(at: self.stage.file(name + Self.suffix))
        try list.write(all: Array(CommitList.text(entries).utf8))
        _ = try list.finish()
        // The next checkpoint requires the new file names to be durable.
        try OutputDirectory.synchronize(self.stage.path)
        self.drafts = []
        return ["\(self.stageName)/\(name)\(Self.suffix)"]
    }

    func close() {
        for draft in self.drafts { try? self.stage.remove(self.stage.file(draft.name)) }
        (self.drafts, self.spool) = ([], FolderSpool(in: self.stage.path))
    }
}

extension OutputDirectory {
    /// Commits the remaining drafts of a ``FolderStreamWriter``'s token, or returns false if its list is already gone.
    func publishFolders(listedIn token: String, pending: PendingParts) throws(ConnectorError) -> Bool {
        let list = self.file(token)
        guard let size = try Self.status(list)?.size else { return false }
        let lines = try CommitList.lines(of: list, size: size)
        guard
            lines.allSatisfy({ $0.count == 2 && Self.isPartitionPath(Self.parent(of: $0[0])) && !$0[1].contains("/") })
        else { throw ConnectorError(.external, retry: .never, "cannot read '\(list)': it is damaged") }
        let folders = Set(lines.flatMap { Self.folders(above: $0[0]) }).sorted().map(self.file)
        for line in lines {
            let (target, draft) = (line[0], FileFinder.join(Self.parent(of: list), line[1]))
            guard let bytes = try Self.status(draft)?.size else { continue }
            if target.hasSuffix(PendingParts.suffix) {
                try pending.willAddToFolders(bytes: bytes)
                let name = PendingParts.name(of: target.split(separator: "/").last ?? "")
                try pending.inFolder(Self.parent(of: target)).add(draft, named: name)
            } else {
                try self.publish(draft, as: target)
            }
        }
        try self.synchronize(folders: folders)
        try self.remove(list)
        return true
    }
}
