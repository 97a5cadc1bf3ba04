public import ConnectorKit
private import Glibc
private import Locks
internal import PathCalls

/// The streaming `distributed-path` sink, which adds completed part files to a directory.
///
/// | name                          | purpose                                                                        |
/// | ----------------------------- | ------------------------------------------------------------------------------ |
/// | `.weir-tmp-RUN/`              | the staging directory of run RUN, locked (`flock`) while its process runs      |
/// | `.weir-tmp-RUN/lock`          | the lock file, whose lock is visible to other machines                         |
/// | `.weir-tmp-RUN/part-S-E`      | the output of subtask S in the epoch that ends with checkpoint E               |
/// | `part-S-E`                    | the same file once that checkpoint is stored; it never changes afterwards      |
/// | `DATE/part-S-E`               | the same with `:directories`, per hour or day; staged as `DATE@part-S-E`       |
/// | `KEY=V/part-S-E`              | the same with partition columns; staged as ``FolderStreamWriter`` describes    |
/// | `.weir-pending/`              | with `:roll-after`, committed parts that ``PendingParts`` has yet to merge     |
/// | `_SUCCESS`                    | the marker that the stream has ended                                           |
///
/// A file is renamed after its checkpoint is stored, and a resumed run renames those that are still staged. Other
/// programs may move a file as soon as it has its final name.
public final class PathStreamSink: StreamSink {
    private struct State: ~Copyable {
        var lock: RunLock?
        var createdDirectories: [String] = []

        /// The tokens that were committed when the stream resumed.
        var resumedTokens: Set<String> = []

        /// The newest epoch in the directory when an appending run started.
        var usedEpoch: Int64 = 0

        /// In a worker, the manager's staging directory, and the way to send files to it if it is on another disk.
        var joined: (stageName: String, manager: WriterSharing.Call?)?
    }

    /// The epoch in the name of an existing file from which a stream cannot append, because its own could overflow.
    private static let epochLimit: Int64 = 1 << 59

    let path: String
    let options: PathSinkOptions
    private let stageName: String
    private let state = Mutex(State())
    private let pending: PendingParts
    private let shipped: ShippedFiles

    /// Creates a sink.
    ///
    /// - Parameters:
    ///   - path: The path of the directory, which need not exist.
    ///   - options: The options from the program and the command line.
    init(path: String, options: PathSinkOptions) {
        self.path = path
        self.options = options
        self.stageName = OutputDirectory.newStageName()
        self.shipped = ShippedFiles(stage: FileFinder.join(path, self.stageName))
        self.pending = PendingParts(output: OutputDirectory(path: path), options: options)
    }

    public var summary: String { self.path }

    public var recordForm: OutputForm { .lines }

    public var showsAtOnce: Bool { false }

    public func prepareStream() throws(ConnectorError) {
        try self.state.withLock { state throws(ConnectorError) in
            let output = OutputDirectory(path: self.path)
            state.createdDirectories = try output.create(isDurable: true)
            state.lock = try output.prepare { () throws(ConnectorError) in
                if self.options.appends { return try self.prepareToAppend(to: output) }
                let folders = self.options.folderKeys.isEmpty ? [] : try output.partitionFolders()
                // Check before removing anything, so that a run that mistakenly starts afresh does not delete the files
                // needed to resume.
                if try output.names().contains(where: { !$0.hasPrefix(OutputDirectory.stagePrefix) }) {
                    let dated = try output.datedDirectories()
                    try output.checkIsFree(
                        replacesOutput: self.options.replacesOutput,
                        folders: dated + folders,
                        isStream: true
                    )
                }
                try output.removeLeftovers()
                try self.pending.removeAll()
                try output.removeDated()
                for folder in folders { try output.removeTree(output.file(folder)) }
                for name in try output.names() where OutputDirectory.isOutput(name) {
                    try output.remove(output.file(name))
                }
                return try output.makeStage(self.stageName, isDurable: true)
            }
            if state.lock == nil { throw output.isTaken(by: nil) }
            if self.options.appends { state.usedEpoch = try self.usedEpoch() }
        }
    }

    private func prepareToAppend(to output: OutputDirectory) throws(ConnectorError) -> RunLock {
        try PartitionTree(output).checkAccepts(keys: self.options.folderKeys, suffix: self.options.streamSuffix)
        guard try self.newestEpoch(besides: []) ?? 0 < Self.epochLimit else {
            let reason = "no part number can follow those of its files; choose another directory"
            throw ConnectorError(.user, retry: .never, "cannot append to '\(self.path)': \(reason)")
        }
        var staged: [String] = []
        for name in try output.names() where name.hasPrefix(OutputDirectory.stagePrefix) {
            staged += try OutputDirectory(path: output.file(name)).names()
        }
        try output.removeLeftovers()
        if staged.contains(where: { OutputDirectory.place(of: $0) != nil }) {
            ConnectorCaller.current?.warn?(
                "the output that an interrupted job had not published in '\(self.path)' is discarded"
            )
        }
        try output.remove(output.file(OutputDirectory.successName))
        try self.pending.roll()
        return try output.makeStage(self.stageName, isDurable: true)
    }

    private func usedEpoch() throws(ConnectorError) -> Int64 {
        min(try self.newestEpoch(besides: []) ?? 0, Self.epochLimit)
    }

    /// Returns the tokens whose files have not left their staging directory.
    private func staged(_ tokens: [String], in output: OutputDirectory) throws(ConnectorError) -> [String] {
        var (staged, unproven) = ([String](), Int64?.none)
        for token in tokens where token != PendingParts.dueToken {
            guard try OutputDirectory.status(self.path) != nil else {
                let message =
                    "cannot resume writing to '\(self.path)': the directory with the checkpoint's output does not "
                    + "exist; check the path and its disk, or create the directory if its files were moved on purpose"
                throw ConnectorError(.user, retry: .never, message)
            }
            let (stage, name) = BucketName.split(token)
            if try OutputDirectory.status(output.file(token)) != nil {
                staged.append(token)
            } else if try OutputDirectory.status(output.file(stage)) == nil {
                unproven = OutputDirectory.place(of: name).flatMap { OutputDirectory.streamPartEpoch($0.name) }
            }
        }
        if let unproven, try self.newestEpoch(besides: []) ?? 0 < unproven {
            ConnectorCaller.current?.warn?(
                "the files of checkpoint \(unproven) are no longer in '\(self.path)'; they are assumed to have been "
                    + "moved, and are not written again"
            )
        }
        return staged
    }

    public func resumeStream(keeping tokens: [String]) throws(ConnectorError) {
        try self.state.withLock { state throws(ConnectorError) in
            let output = OutputDirectory(path: self.path)
            let staged = try self.staged(tokens, in: output)
            state.resumedTokens = Set(tokens)
            state.createdDirectories = try output.create(isDurable: true)
            state.lock = try output.prepare { () throws(ConnectorError) in
                try output.remove(output.file(OutputDirectory.successName))
                // Publish the part files covered by the checkpoint before removing that run's other files.
                try self.publish(staged)
                // Merge the earlier run's pending parts now, because this run may have different columns or options.
                try self.pending.roll()
                try PartitionTree(output).checkAccepts(keys: self.options.folderKeys)
                try output.removeLeftovers()
                return try output.makeStage(self.stageName, isDurable: true)
            }
            if state.lock == nil { throw output.isTaken(by: nil) }
            if self.options.appends { state.usedEpoch = try self.usedEpoch() }
        }
    }

    public func newestEpoch(besides tokens: [String]) throws(ConnectorError) -> Int64? {
        let own = Set(tokens.compactMap { $0.split(separator: "/").last.map { PendingParts.name(of: $0) } })
        let output = OutputDirectory(path: self.path)
        var names = try output.names() + self.pending.partNames()
        for directory in names.filter(DatedDirectories.isName) {
            let inside = try OutputDirectory(path: output.file(directory)).names()
            names += inside.map { OutputDirectory.stagedName($0, in: directory) }
        }
        let tree = try PartitionTree(output)
        var partitioned = tree.files.filter { !$0.key.isEmpty }.flatMap(\.value)
        for folder in tree.pendingFolders { partitioned += try self.pending.inFolder(folder).partNames() }
        names += partitioned.map { String($0.prefix { $0 != "." }) + FolderStreamWriter.suffix }
        return names.filter { !own.contains($0) }
            .compactMap { OutputDirectory.place(of: $0).flatMap { OutputDirectory.streamPartEpoch($0.name) } }
            .max()
    }

    public func commitEpoch(_ tokens: [String]) throws(ConnectorError) {
        try self.publish(self.state.withLock { state in tokens.filter { !state.resumedTokens.contains($0) } })
    }

    private func publish(_ tokens: [String]) throws(ConnectorError) {
        let output = OutputDirectory(path: self.path)
        for token in tokens where token.hasSuffix(FolderStreamWriter.suffix) {
            if try output.publishFolders(listedIn: token, pending: self.pending) { continue }
            let epoch = token.split(separator: "/").last.flatMap { OutputDirectory.streamPartEpoch(String($0)) }
            if let epoch, let newest = try self.newestEpoch(besides: []), newest >= epoch { continue }
            throw SystemFailure(code: ENOENT).error("commit '\(output.file(token))'")
        }
        let parts = tokens.filter { $0 != PendingParts.dueToken && !$0.hasSuffix(FolderStreamWriter.suffix) }
        try output.publish(parts.filter { !$0.hasSuffix(PendingParts.suffix) })
        try self.pending.add(parts.filter { $0.hasSuffix(PendingParts.suffix) }) { () throws(ConnectorError) in
            try self.newestEpoch(besides: [])
        }
        if self.pending.schedule.isDue { try self.pending.roll() }
    }

    public func endStream() throws(ConnectorError) {
        let output = OutputDirectory(path: self.path)
        try self.pending.roll()
        let success = output.file(OutputDirectory.successName)
        do {
            _ = try OpenFile(creating: success)
        } catch {
            throw error.error("create '\(success)'")
        }
        try OutputDirectory.synchronize(self.path)
        self.state.withLock { $0.lock = nil }
        try output.removeStage(self.stageName)
    }

    public func abortStream() {
        self.state.withLock { state in
            let output = OutputDirectory(path: self.path)
            // Parts that cannot be merged now remain pending until the stream resumes.
            if state.lock != nil { try? self.pending.roll() }
            state.lock = nil
            // The directory may hold part files covered by a checkpoint, which the next run publishes or removes.
            try? output.removeEmptyStage(self.stageName)
            output.removeCreated(state.createdDirectories)
        }
    }

    public func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        let (joined, usedEpoch) = self.state.withLock { ($0.joined, $0.usedEpoch) }
        let stageName = joined?.stageName ?? self.stageName
        var writer =
            if let manager = joined?.manager {
                try ShippingWriter(stageName: stageName, to: manager) {
                    self.makeWriter(in: $0, stageName, subtask: subtask)
                }
            } else {
                self.makeWriter(in: self.path, stageName, subtask: subtask)
            }
        if self.options.appends { writer = AppendingWriter(writer, after: usedEpoch) }
        return self.options.rollAfter == nil ? writer : RollingWriter(writer, schedule: self.pending.schedule)
    }

    private func makeWriter(in root: String, _ stageName: String, subtask: Int) -> any StreamWriter {
        guard self.options.folderKeys.isEmpty else {
            return FolderStreamWriter(root: root, stageName: stageName, subtask: subtask, options: self.options)
        }
        guard let directories = self.options.directories else {
            return PathStreamWriter(directory: root, stageName: stageName, subtask: subtask, options: self.options)
        }
        return DatedStreamWriter(
            root: root,
            stageName: stageName,
            subtask: subtask,
            options: self.options,
            directories: directories
        )
    }

    /// Makes a worker write to the staging directory of its manager, or encode files for it if it cannot see that.
    private func join(_ ticket: String, _ manager: @escaping WriterSharing.Call) throws(ConnectorError) -> Bool {
        let fields = ticket.split(separator: " ").map(String.init)
        guard fields.count == 2, fields[0].hasPrefix(OutputDirectory.stagePrefix), !fields[0].contains("/"),
            let usedEpoch = Int64(fields[1])
        else {
            throw ConnectorError(
                .internal,
                retry: .never,
                "'\(ticket)' does not identify a run that writes to '\(self.path)'"
            )
        }
        // The name is unique, so any process that can see it must be on the same file system.
        let isShared = (try? OutputDirectory.status(FileFinder.join(self.path, fields[0]))) != nil
        guard isShared || !self.options.streamSuffix.isEmpty else { return false }
        self.state.withLock { ($0.joined, $0.usedEpoch) = ((fields[0], isShared ? nil : manager), usedEpoch) }
        return true
    }
}

extension PathStreamSink: CapableSink {
    package var sinkCapabilities: SinkCapabilities {
        .init {
            ($0.writesFiles, $0.variants.encoded) = (true, self.encoding(with:))
            $0.sharing = WriterSharing(
                ticket: { "\(self.stageName) \(self.state.withLock { $0.usedEpoch })" },
                join: self.join,
                serve: { message throws(ConnectorError) in try self.shipped.receive(message) }
            )
        }
    }

    package func encoding(with encoding: any PartEncoding) -> any StreamSink {
        var options = self.options
        options.encoding = encoding
        return PathStreamSink(path: self.path, options: options)
    }
}

extension PathSinkOptions {
    /// The extension of a stream's part files.
    var streamSuffix: String { self.encoding?.suffix ?? (self.compresses ? ".zst" : "") }

    /// The extension of a stream's part files in the staging directory.
    var stagedSuffix: String { self.streamSuffix + (self.rollAfter == nil ? "" : PendingParts.suffix) }

    /// Creates a part file of a stream, and returns the writer for its records.
    func openStreamPart(at path: String) throws(ConnectorError) -> any SinkWriter {
        let options = PathSinkOptions(compresses: self.compresses, isDurable: true)
        let file = try PartWriter(path: path, token: "", partition: 0, attempt: 0, options: options)
        return try self.encoding?.makeWriter(to: file) ?? file
    }
}

extension OutputDirectory {
    /// Renames the staged files at the given relative paths, skipping those that were already renamed.
    func publish(_ paths: [String]) throws(ConnectorError) {
        guard !paths.isEmpty else { return }
        var changed: Set<String> = []
        for path in paths {
            guard let place = Self.place(of: path.split(separator: "/").last.map(String.init) ?? "") else {
                throw ConnectorError(.internal, retry: .never, "'\(path)' is not a part file of '\(self.path)'")
            }
            let from = self.file(path)
            var to = self.file(place.name)
            if let directory = place.directory {
                to = FileFinder.join(self.file(directory), place.name)
                changed.insert(self.file(directory))
            }
            if try Self.status(from) == nil, try Self.status(to) != nil { continue }
            try self.publish(from, as: FileFinder.join(place.directory ?? "", place.name))
        }
        try self.synchronize(folders: changed.sorted())
    }

    /// The number of times that a file's folders are created while another program removes them, before a commit fails.
    private static let folderAttemptLimit = 8

    /// Renames a file to a relative path, and creates the folders on that path.
    func publish(_ file: String, as name: String) throws(ConnectorError) {
        for attempt in 1...Self.folderAttemptLimit {
            do throws(ConnectorError) {
                _ = try self.makeFolders(above: [name])
                return try self.move(file, to: self.file(name))
            } catch {
                let isFolderMissing = try Self.status(Self.parent(of: self.file(name))) == nil
                guard isFolderMissing, attempt < Self.folderAttemptLimit else { throw error }
            }
        }
    }

    /// Syncs this directory, and those of the given folders that no other program has moved.
    func synchronize(folders: [String]) throws(ConnectorError) {
        for folder in folders {
            do throws(ConnectorError) { try Self.synchronize(folder) } catch {
                guard try Self.status(folder) == nil else { throw error }
            }
        }
        try Self.synchronize(self.path)
    }

    /// Removes a staging directory if it contains no part files.
    func removeEmptyStage(_ stageName: String) throws(ConnectorError) {
        let names = try OutputDirectory(path: self.file(stageName)).names()
        if names.allSatisfy({ $0 == RunLock.fileName }) { try self.removeStage(stageName) }
    }

    /// Parses the epoch from the name of a stream's part file.
    ///
    /// A file written after the last checkpoint has the maximum epoch.
    static func streamPartEpoch(_ name: String) -> Int64? {
        let fields = name.prefix { $0 != "." }.split(separator: "-")
        guard fields.count == 3, fields[0] == "part" else { return nil }
        return fields[2] == "end" ? .max : Int64(fields[2])
    }

    /// Returns the name of a stream's part file.
    ///
    /// Names sort by subtask and then by epoch.
    static func streamPartName(subtask: Int, epoch: Int64) -> String {
        guard epoch < .max else { return "\(self.partName(subtask))-end" }
        let digits = String(epoch)
        return "\(self.partName(subtask))-" + String(repeating: "0", count: max(0, 8 - digits.count)) + digits
    }
}
