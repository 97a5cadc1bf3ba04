internal import ConnectorKit
private import Glibc
private import Locks
internal import PathCalls
internal import Platform

/// The committed part files of a stream with `:roll-after`, which are hidden until they are merged into larger files.
///
/// A checkpoint commits a part by moving it to `.weir-pending/`. Rolling groups the parts by subtask and dated
/// directory, and merges each group into one file named after its last part. Rolling is atomic, so it needs no
/// checkpoint:
///
/// | name in `.weir-pending/` | purpose                                                                    |
/// | ------------------------ | -------------------------------------------------------------------------- |
/// | `part-S-E`               | a committed part                                                           |
/// | `merged/draft`           | an incomplete merged file, which is ignored after a crash                  |
/// | `merged/part-S-E`        | a complete file, which replaces all parts of its group and is then renamed |
///
/// Isolation: ``schedule`` may be read from any thread. The other methods are called by one thread at a time.
final class PendingParts: Sendable {
    /// The extension that marks a staged part as pending, so that a run resumed with other options can still commit it.
    static let suffix = ".pending"

    /// The token that triggers a commit even if a checkpoint has no output.
    static let dueToken = "roll"

    static let folder = ".weir-pending"
    static let mergedFolder = "\(PendingParts.folder)/merged"

    private let output: OutputDirectory
    private let options: PathSinkOptions
    let schedule: RollSchedule

    init(output: OutputDirectory, options: PathSinkOptions) {
        self.output = output
        self.options = options
        self.schedule = RollSchedule(after: options.rollAfter)
    }

    private var parts: OutputDirectory { self.directory(Self.folder) }
    private var merged: OutputDirectory { self.directory(Self.mergedFolder) }

    private func directory(_ name: String) -> OutputDirectory {
        OutputDirectory(path: self.output.file(name), beforeChange: self.output.beforeChange)
    }

    /// Returns the name that a staged part has after its commit.
    static func name(of staged: Substring) -> String {
        String(staged.hasSuffix(self.suffix) ? staged.dropLast(self.suffix.count) : staged)
    }

    func partNames() throws(ConnectorError) -> [String] {
        try (self.parts.names() + self.merged.names()).filter { OutputDirectory.place(of: $0) != nil }
    }

    /// Commits staged parts, skipping those that were already committed.
    ///
    /// `newestEpoch` returns the newest checkpoint that has committed output.
    func add(_ tokens: [String], newestEpoch: () throws(ConnectorError) -> Int64?) throws(ConnectorError) {
        var (moved, newest) = (0, Int64?.none)
        for token in tokens {
            let name = Self.name(of: token.split(separator: "/").last ?? "")
            guard let size = try OutputDirectory.status(self.output.file(token))?.size else {
                if newest == nil { newest = try newestEpoch() }
                if let newest, newest >= Self.epoch(of: name) { continue }
                throw SystemFailure(code: ENOENT).error("commit '\(self.output.file(token))'")
            }
            if moved == 0 {
                // Finish any interrupted merge first, because it would otherwise remove the new parts too.
                try self.publishMerged()
                _ = try self.parts.create(isDurable: true)
            }
            try self.output.move(self.output.file(token), to: self.parts.file(name))
            moved += 1
            self.schedule.add(bytes: size)
        }
        if moved > 0 { try OutputDirectory.synchronize(self.parts.path) }
    }

    /// Commits one part from outside the output directory.
    func add(_ path: String, named name: String) throws(ConnectorError) {
        try self.publishMerged()
        _ = try self.parts.create(isDurable: true)
        try self.output.move(path, to: self.parts.file(name))
        try OutputDirectory.synchronize(self.parts.path)
    }

    /// Records a part that is about to be committed in a partition folder, which ``roll()`` merges too.
    ///
    /// The existence of this directory's own `.weir-pending/` marks that its folders may have pending parts.
    func willAddToFolders(bytes: Int64) throws(ConnectorError) {
        _ = try self.parts.create(isDurable: true)
        self.schedule.add(bytes: bytes)
    }

    func inFolder(_ folder: String) -> PendingParts {
        PendingParts(output: self.directory(folder), options: self.options)
    }

    /// Merges and publishes all parts.
    func roll() throws(ConnectorError) {
        if try OutputDirectory.status(self.parts.path) != nil {
            for folder in try PartitionTree(self.output).pendingFolders { try self.inFolder(folder).rollOwn() }
        }
        try self.rollOwn()
    }

    private func rollOwn() throws(ConnectorError) {
        try self.publishMerged()
        for (_, group) in Dictionary(grouping: try self.partNames(), by: Self.group).sorted(by: { $0.key < $1.key }) {
            let names = group.sorted { (Self.epoch(of: $0), $0.count, $0) < (Self.epoch(of: $1), $1.count, $1) }
            // Parts that an earlier run wrote in a different format are published without merging.
            guard names.count > 1, let last = names.last,
                names.allSatisfy({ Self.format(of: $0) == self.options.streamSuffix })
            else {
                try self.output.publish(names.map { "\(Self.folder)/\($0)" })
                continue
            }
            _ = try self.merged.create(isDurable: true)
            let draft = self.merged.file("draft")
            try self.merged.remove(draft)
            try self.merge(names.map(self.parts.file), to: draft)
            try self.merged.move(draft, to: self.merged.file(last))
            try OutputDirectory.synchronize(self.merged.path)
            try self.publishMerged()
        }
        try self.removeAll()
    }

    private func publishMerged() throws(ConnectorError) {
        for name in try self.merged.names() where OutputDirectory.place(of: name) != nil {
            for part in try self.parts.names() where Self.group(of: part) == Self.group(of: name) {
                try self.parts.remove(self.parts.file(part))
            }
            try OutputDirectory.synchronize(self.parts.path)
            try self.output.publish(["\(Self.mergedFolder)/\(name)"])
        }
    }

    func removeAll() throws(ConnectorError) {
        for directory in [self.merged, self.parts] {
            for name in try directory.names() { try directory.remove(directory.file(name)) }
            _ = PathCalls.removeDirectory(directory.path)
        }
        self.schedule.reset()
    }

    private func merge(_ paths: [String], to draft: String) throws(ConnectorError) {
        let file = try PartWriter(
            path: draft,
            token: "",
            partition: 0,
            attempt: 0,
            options: PathSinkOptions(isDurable: true)
        )
        if let encoding = self.options.encoding {
            try encoding.merge(paths, of: FilesSource(patterns: [], isRecursive: nil), to: file)
        } else {
            // Lines and zstd frames remain valid if they are concatenated.
            let block = SourceBlock(capacity: 1 << 20)
            defer { extendLifetime(block) }
            for path in paths {
                let part = try StoredFile(path)
                for offset in stride(from: 0, to: part.byteCount, by: block.capacity) {
                    let count = min(block.capacity, Int(part.byteCount - offset))
                    try unsafe part.read(
                        at: offset,
                        into: UnsafeMutableRawBufferPointer(start: block.base, count: count)
                    )
                    try unsafe file.write(UnsafeRawBufferPointer(start: block.base, count: count))
                }
            }
        }
        _ = try file.finish()
    }

    private static func epoch(of name: String) -> Int64 {
        OutputDirectory.place(of: name).flatMap { OutputDirectory.streamPartEpoch($0.name) } ?? .max
    }

    /// Returns the prefix of a part's name that identifies its dated directory and subtask.
    private static func group(of name: String) -> Substring { name[..<(name.lastIndex(of: "-") ?? name.endIndex)] }

    /// Returns the extension of a part, without the number that distinguishes several parts of one epoch.
    static func format(of name: String) -> String {
        name.split(separator: ".").dropFirst().filter { Int($0) == nil }.map { ".\($0)" }.joined()
    }
}

/// The age, number and size of the parts that a run has added since its last merge.
final class RollSchedule: Sendable {
    /// The total size at which parts are merged early, which limits how long a merge can delay checkpoints.
    private static let bytesLimit: Int64 = 64 << 20

    /// The number of pending parts that triggers an early merge.
    static let countLimit = 10_000

    private let age: Duration
    private let added = Mutex<(since: ContinuousClock.Instant, count: Int, bytes: Int64)?>(nil)

    init(after age: Duration?) { self.age = age ?? .zero }

    /// Whether the parts are old or large enough to be merged.
    var isDue: Bool {
        guard let added = self.added.withLock({ $0 }) else { return false }
        return added.since.duration(to: .current) >= self.age || added.bytes >= Self.bytesLimit
            || added.count >= Self.countLimit
    }

    func add(bytes: Int64) {
        self.added.withLock { $0 = ($0?.since ?? .current, ($0?.count ?? 0) + 1, ($0?.bytes ?? 0) + bytes) }
    }

    func reset() { self.added.withLock { $0 = nil } }
}

/// A writer that requests a commit when a merge is due, so that pending parts are published even on an idle stream.
final class RollingWriter: ForwardingWriter {
    let base: any StreamWriter
    private let schedule: RollSchedule

    init(_ writer: any StreamWriter, schedule: RollSchedule) {
        self.base = writer
        self.schedule = schedule
    }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        try self.base.endEpoch(checkpoint) + (self.schedule.isDue ? [PendingParts.dueToken] : [])
    }
}
