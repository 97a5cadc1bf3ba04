internal import ConnectorKit
private import Glibc
internal import PathCalls

/// A writer that splits the ``FolderFrame``s of one part into files, keeping only one file open at a time.
///
/// The files are numbered. The part's own file is an index that lists the folder and size of each file. The commit
/// moves the files into their folders.
final class PartitionedPartWriter: SinkWriter {
    /// The maximum number of folders per part.
    static let folderLimit = 100_000

    static let tooManyFolders = ConnectorError(
        .user,
        retry: .never,
        "cannot write partitioned output: it has too many folders (the limit is \(PartitionedPartWriter.folderLimit), or "
            + "fewer if their names are very long); partition by columns with fewer distinct values"
    )

    private let index: PartWriter
    private let path: String
    private let options: PathSinkOptions
    private var current: (folder: String, file: PartWriter)?
    private var fileCount = 0
    private var indexBytes = 0
    private var bytes: Int64 = 0
    private var frames = FolderFrameParser()

    init(index: PartWriter, at path: String, options: PathSinkOptions) {
        self.index = index
        self.path = path
        self.options = options
    }

    /// Returns the files listed in an index, each of which is called `name` in its own folder.
    static func files(listedAt path: String, named name: String) throws(ConnectorError) -> [OutputCommit.File] {
        try CommitList.lines(of: path, size: OutputDirectory.status(path)?.size ?? 1).enumerated().map {
            number,
            words in
            OutputCommit.File(
                name: "\(words.first ?? "")/\(name)",
                draft: "\(path).\(number)",
                bytes: words.last.flatMap { Int64($0) } ?? 0
            )
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        try unsafe self.frames.parse(bytes, opening: self.open)
    }

    private func open(_ folder: String) throws(ConnectorError) -> any SinkWriter {
        try self.closeFile()
        guard self.fileCount < Self.folderLimit else { throw Self.tooManyFolders }
        let path = "\(self.path).\(self.fileCount)"
        let file = try PartWriter(path: path, token: "", partition: 0, attempt: 0, options: self.options)
        self.current = (folder, file)
        self.fileCount += 1
        return file
    }

    private func closeFile() throws(ConnectorError) {
        guard let (folder, file) = self.current.take() else { return }
        let size = try file.finish().bytes
        let line = Array("\(folder)\t\(size)\n".utf8)
        self.bytes += size
        self.indexBytes += line.count
        guard self.indexBytes <= CommitList.bytesLimit else { throw Self.tooManyFolders }
        try self.index.write(all: line)
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try self.frames.finish()
        try self.closeFile()
        let part = try self.index.finish()
        return SinkPart(partition: part.partition, attempt: part.attempt, bytes: self.bytes, token: part.token)
    }

    func discard() {
        self.index.discard()
        for number in 0..<self.fileCount { _ = PathCalls.unlink("\(self.path).\(number)") }
    }
}

/// A parser that passes the content of ``FolderFrame``s to a writer for each folder.
struct FolderFrameParser {
    private static let damaged = ConnectorError(.internal, retry: .never, "the partitioned output is malformed")

    /// The bytes received so far of the current frame's header and folder path.
    private var head: [UInt8] = []
    private var contentLeft = 0
    private var file: (any SinkWriter)?

    mutating func parse(
        _ bytes: UnsafeRawBufferPointer,
        opening open: (_ folder: String) throws(ConnectorError) -> any SinkWriter
    ) throws(ConnectorError) {
        var offset = 0
        while offset < bytes.count {
            let count = min(self.contentLeft, bytes.count - offset)
            guard count > 0 else {
                if let folder = try unsafe self.takeHead(bytes[offset]) { self.file = try open(folder) }
                offset += 1
                continue
            }
            guard let file = self.file else { throw Self.damaged }
            try unsafe file.write(UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count]))
            offset += count
            self.contentLeft -= count
        }
    }

    /// Returns the path of the next folder if the byte completes it.
    private mutating func takeHead(_ byte: UInt8) throws(ConnectorError) -> String? {
        self.head.append(byte)
        guard self.head.count >= FolderFrame.headerBytes else { return nil }
        let frame = FolderFrame.parse(header: self.head.prefix(FolderFrame.headerBytes))
        guard frame.isFolder else {
            self.contentLeft = frame.byteCount
            self.head.removeAll(keepingCapacity: true)
            return nil
        }
        guard frame.byteCount <= FolderFrame.depthLimit * (FolderFrame.nameBytesLimit + 1) else { throw Self.damaged }
        guard self.head.count - FolderFrame.headerBytes == frame.byteCount else { return nil }
        let folder = String(decoding: self.head.dropFirst(FolderFrame.headerBytes), as: UTF8.self)
        guard OutputDirectory.isPartitionPath(folder) else { throw Self.damaged }
        (self.head, self.file) = ([], nil)
        return folder
    }

    mutating func finish() throws(ConnectorError) {
        guard self.head.isEmpty, self.contentLeft == 0 else { throw Self.damaged }
        self.file = nil
    }
}

extension OutputDirectory {
    /// Returns whether a name has the form `key=value`.
    static func isPartitionFolder(_ name: some StringProtocol) -> Bool {
        name.utf8.dropFirst().contains(UInt8(ascii: "=")) && !name.hasPrefix(".") && !name.hasPrefix("_")
    }

    /// Returns a directory followed by the parent of each trailing `key=value` folder in its path, innermost first.
    static func possibleRoots(of path: String) -> [String] {
        Array(
            sequence(first: path) { path in
                path.split(separator: "/").last.map(Self.isPartitionFolder) == true ? Self.parent(of: path) : nil
            }
        )
    }

    /// Returns the partition folders that contain only part files and nested partition folders.
    func partitionFolders() throws(ConnectorError) -> [String] {
        var folders: [String] = []
        for name in try self.names() where try self.partCount(inFolder: name) != nil { folders.append(name) }
        return folders
    }

    /// Counts the part files in a partition folder, or returns nil if it is not such a folder or has other files.
    func partCount(inFolder name: String, depth: Int = 1) throws(ConnectorError) -> Int? {
        guard Self.isPartitionFolder(name), depth <= FolderFrame.depthLimit,
            try Self.status(self.file(name), followsLinks: false)?.kind == .directory
        else { return nil }
        let folder = OutputDirectory(path: self.file(name))
        var total = 0
        for name in try folder.names() where name != PendingParts.folder {
            let isPart = name.hasPrefix(Self.partPrefix) && !Self.isPartitionFolder(name)
            guard let count = isPart ? 1 : try folder.partCount(inFolder: name, depth: depth + 1) else { return nil }
            total += count
        }
        return total
    }

    /// Removes a file, or a partition or working folder with its contents, if it exists.
    func removeTree(_ path: String, depth: Int = 1) throws(ConnectorError) {
        let isWorking = [OutputUpdate.folder, PendingParts.folder, PendingParts.mergedFolder].contains {
            path.hasSuffix("/" + $0)
        }
        let isPartition = path.split(separator: "/").last.map(Self.isPartitionFolder) == true
        guard isWorking || isPartition, depth <= FolderFrame.depthLimit + 2,
            try Self.status(path, followsLinks: false)?.kind == .directory
        else { return try self.remove(path) }
        let folder = OutputDirectory(path: path)
        for name in try folder.names() { try self.removeTree(folder.file(name), depth: depth + 1) }
        try self.beforeChange?()
        guard PathCalls.removeDirectory(path) == 0 else { throw SystemFailure.last.error("remove '\(path)'") }
    }
}
