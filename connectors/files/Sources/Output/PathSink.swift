public import ConnectorKit
private import Glibc
private import Locks

/// The options for writing an output directory.
struct PathSinkOptions: Sendable {
    /// Whether existing files are replaced when the job commits.
    var replacesOutput = false

    /// Whether part files are compressed with zstd.
    var compresses = false

    /// The extension of the part files, such as `.parquet`.
    var partSuffix = ""

    /// Whether each part is divided among folders such as `day=2024-03-05`.
    var isPartitioned = false

    /// The columns of partitioned output, which `_SUCCESS` stores if there is no file to read them from.
    var columns: String?

    /// Whether each file is synced to disk before the output is complete, so that it survives a power failure.
    ///
    /// This is not needed to survive a killed process.
    var isDurable = false

    /// The scheme for partitioning a stream's output into directories by event time, or nil if it is not partitioned.
    var directories: DatedDirectories?

    /// The binary format of a stream's files, or nil if records are written unchanged.
    var encoding: (any PartEncoding)?

    /// How long a stream accumulates output for one file, or nil if each checkpoint produces its own files.
    var rollAfter: Duration?

    /// How a batch job adds to existing output, or nil if it writes the whole directory.
    var update: OutputUpdate.Mode?

    /// The keys of a stream's partition folders, if the key of each record is the path of its folder.
    var folderKeys: [String] = []

    /// Whether a stream without a checkpoint adds to existing output.
    var appends = false

    /// Whether the user has confirmed that the missing objects of a checkpoint were published and then moved.
    var assumesMoved = false
}

/// The `distributed-path` sink, which writes a directory of part files and commits it atomically.
///
/// | name                        | purpose                                                                     |
/// | --------------------------- | --------------------------------------------------------------------------- |
/// | `.weir-tmp-RUN/`            | the staging directory of run RUN, locked (`flock`) while its process runs   |
/// | `.weir-tmp-RUN/lock`        | the lock file, whose lock is visible to other machines                      |
/// | `.weir-tmp-RUN/part-N.aM`   | partition N as written by attempt M                                         |
/// | `.weir-tmp-RUN/part-N.aM.K` | file K of a partitioned part, whose folders are listed in `part-N.aM`       |
/// | `.weir-tmp-RUN/new.KEY=V`   | a complete folder of partitioned output, which the commit renames           |
/// | `.weir-tmp-RUN/commit`      | the names that the commit assigns, one per line; a commit has started       |
/// | `.weir-tmp-RUN/undone`      | the same list, after the commit's files with these names were removed       |
/// | `.weir-tmp-RUN/old.NAME`    | a file that the commit replaces                                             |
/// | `part-N`                    | committed partition N, with `.zst` if it is compressed                      |
/// | `_SUCCESS`                  | JSON with the run and the sizes, written last; the output is complete       |
/// | `.weir-tmp-preparing/`      | exists while one run checks whether it can write here                       |
///
/// A killed run leaves its staging directory unlocked. The next `prepare` removes it, together with the part files
/// of an incomplete commit, and restores the files that they replaced. `abort` does the same if a commit fails.
public final class PathSink: Sink {
    private struct State: ~Copyable {
        var lock: RunLock?

        /// The directories that `prepare` created, outermost first.
        var createdDirectories: [String] = []

        /// The files that this run's commit published.
        var committedNames: [String] = []

        /// The directory's ``OutputClaims`` token, which is held while this sink is writing or has written to the
        /// directory.
        var claim: String?
    }

    let path: String
    let options: PathSinkOptions
    private let beforeChange: (@Sendable () throws(ConnectorError) -> Void)?
    private let stageName: String
    private let state = Mutex(State())

    /// Creates a sink.
    ///
    /// - Parameters:
    ///   - path: The path of the directory, which need not exist.
    ///   - options: The options from the program and the command line.
    ///   - beforeChange: A hook that is called before a finished file is renamed or removed, and may throw to fail that
    ///     step.
    init(
        path: String,
        options: PathSinkOptions,
        beforeChange: (@Sendable () throws(ConnectorError) -> Void)? = nil
    ) {
        self.path = path
        self.options = options
        self.beforeChange = beforeChange
        self.stageName = OutputDirectory.newStageName()
    }

    /// Creates a sink that writes part files for a run that was prepared by another process.
    private init(path: String, options: PathSinkOptions, stageName: String) {
        self.path = path
        self.options = options
        self.beforeChange = nil
        self.stageName = stageName
    }

    public var ticket: String? { self.stageName }

    public func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        guard ticket.hasPrefix(OutputDirectory.stagePrefix), !ticket.contains("/") else {
            throw ConnectorError(
                .internal,
                retry: .never,
                "'\(ticket)' does not identify a run that writes to '\(self.path)'"
            )
        }
        // The name is unique, so any process that can see it must be on the same file system.
        guard try OutputDirectory.status(FileFinder.join(self.path, ticket)) != nil else { return nil }
        return PathSink(path: self.path, options: self.options, stageName: ticket)
    }

    private var directory: OutputDirectory {
        OutputDirectory(path: self.path, beforeChange: self.beforeChange)
    }

    public var summary: String { self.path }

    public func checkSpares(_ resources: [String]) throws(ConnectorError) {
        if let update = self.options.update, let file = resources.first(where: update.supersedes),
            (try? self.directory.checkHoldsNone(of: [file])) == nil
        {
            let message =
                "cannot append to '\(self.path)' again: the job reads '\(file)', which it appended before it was "
                + "restarted; check that the output is complete"
            throw ConnectorError(.user, retry: .never, message)
        }
        guard self.options.replacesOutput else { return }
        try self.directory.checkHoldsNone(of: resources)
    }

    public func prepare() throws(ConnectorError) {
        try self.state.withLock { state throws(ConnectorError) in
            precondition(state.lock == nil, "a sink must be prepared only once")
            let output = self.directory
            state.createdDirectories = try output.create(isDurable: self.options.isDurable)
            state.claim = OutputClaims.claim(self.path)
            let isOurs = OutputClaims.hasOthers(state.claim)
            do throws(ConnectorError) {
                // If two runs start concurrently, one must see the staging directory of the other.
                state.lock = try output.prepare { () throws(ConnectorError) in
                    try output.removeLeftovers()
                    if self.options.update == nil {
                        try output.checkIsFree(
                            replacesOutput: self.options.replacesOutput,
                            isOurs: isOurs,
                            folders: self.options.isPartitioned ? output.partitionFolders() : []
                        )
                    }
                    return try output.makeStage(self.stageName, isDurable: self.options.isDurable)
                }
            } catch {
                Self.release(&state)
                output.removeCreated(state.createdDirectories)
                state.createdDirectories = []
                throw error
            }
            if state.lock == nil {
                // Keep the created directories, because another run is using them.
                state.createdDirectories = []
                let isOurs = isOurs || OutputClaims.hasOthers(state.claim)
                Self.release(&state)
                throw output.isTaken(by: nil, isOurs: isOurs)
            }
        }
    }

    public func makeWriter(
        partition: Int,
        attempt: Int,
        contentType: SinkContent
    ) throws(ConnectorError) -> any SinkWriter {
        let token = "\(self.stageName)/\(OutputDirectory.partName(partition)).a\(attempt)"
        let path = FileFinder.join(self.path, token)
        let part = try PartWriter(
            path: path,
            token: token,
            partition: partition,
            attempt: attempt,
            options: self.options
        )
        return self.options.isPartitioned ? PartitionedPartWriter(index: part, at: path, options: self.options) : part
    }

    public func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        let commit = OutputCommit(
            directory: self.directory,
            parts: parts,
            suffix: self.options.partSuffix + (self.options.compresses ? ".zst" : ""),
            options: self.options
        )
        let served = try commit.run()
        self.state.withLock { $0.lock = nil }
        if let served { try self.directory.removeStage(served.stageName) }
        guard let names = self.options.isPartitioned ? served?.names : parts.map(commit.finalName) else { return }
        self.state.withLock { $0.committedNames = names }
    }

    public func abort() {
        self.state.withLock { state in
            let output = self.directory
            // Anything that cannot be removed is left for the next `prepare`, which reports it.
            try? output.recover(self.stageName, under: state.lock.take())
            switch self.options.update {
            case nil: try? output.unpublish(state.committedNames)
            case .append: try? output.removeAppended(state.committedNames)
            // The replaced files are gone, and running the job again gives the same result.
            case .replacePartitions: break
            }
            state.committedNames = []
            output.removeCreated(state.createdDirectories)
            state.createdDirectories = []
            Self.release(&state)
        }
    }

    private static func release(_ state: inout State) {
        OutputClaims.release(state.claim)
        state.claim = nil
    }
}
