internal import ConnectorKit
internal import CoreTypes
private import Glibc
internal import PathCalls

/// The scheme for partitioning a stream's part files into directories by the records' event time, in UTC.
enum DatedDirectories: String, CaseIterable, Sendable {
    /// One directory per hour, such as `2026-03-01T14`.
    case hourly
    /// One directory per day, such as `2026-03-01`.
    case daily

    static let missingTime = ConnectorError(
        .user,
        retry: .never,
        "cannot write a record without an event time to a dated directory"
    )

    /// The span of event time that one directory covers, in milliseconds.
    private var size: Int64 { self == .hourly ? 3_600_000 : 86_400_000 }

    /// Returns the number of the directory that covers the given time.
    ///
    /// Numbers increase with time.
    func number(of time: Int64) -> Int64 {
        let (quotient, remainder) = time.quotientAndRemainder(dividingBy: self.size)
        return remainder < 0 ? quotient - 1 : quotient
    }

    /// Returns the name of the directory with the given number.
    ///
    /// The name is the directory's start timestamp, truncated to the hour or the day.
    func name(_ number: Int64) -> String {
        String(Timestamp.text(number * self.size).dropLast(self == .hourly ? 7 : 10))
    }

    /// Returns whether `name` has the form of a dated directory's name.
    static func isName(_ name: String) -> Bool {
        let digits = name.utf8.map { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) ? UInt8(ascii: "0") : $0 }
        let shape = String(decoding: digits, as: UTF8.self)
        return shape == "0000-00-00" || shape == "0000-00-00T00"
    }
}

extension OutputDirectory {
    /// The separator between the directory name and the part name in a staged file's name.
    ///
    /// It is needed because a run's staging directory has no subdirectories.
    private static let separator: Character = "@"

    /// Returns the staging file name of a part file whose destination is `directory`.
    static func stagedName(_ name: String, in directory: String) -> String { "\(directory)\(Self.separator)\(name)" }

    /// Returns the destination of a part file from its staging file name, or nil if the name does not denote a part
    /// file.
    static func place(of stagedName: String) -> (directory: String?, name: String)? {
        let fields = stagedName.split(separator: Self.separator, omittingEmptySubsequences: false).map(String.init)
        guard let name = fields.last, Self.isOutput(name), fields.count <= 2 else { return nil }
        guard fields.count == 2 else { return (nil, name) }
        return DatedDirectories.isName(fields[0]) ? (fields[0], name) : nil
    }

    /// Returns the dated directories that contain only part files.
    func datedDirectories() throws(ConnectorError) -> [String] {
        var directories: [String] = []
        for name in try self.names() where DatedDirectories.isName(name) {
            guard try Self.status(self.file(name), followsLinks: false)?.kind == .directory else { continue }
            let inside = try OutputDirectory(path: self.file(name)).names()
            if inside.allSatisfy({ Self.isOutput($0) }) { directories.append(name) }
        }
        return directories
    }

    /// Removes the dated directories and their part files.
    func removeDated() throws(ConnectorError) {
        for directory in try self.datedDirectories() {
            let inner = OutputDirectory(path: self.file(directory))
            for name in try inner.names() { try inner.remove(inner.file(name)) }
            guard PathCalls.removeDirectory(inner.path) == 0 || errno == ENOENT else {
                throw SystemFailure.last.error("remove '\(inner.path)'")
            }
        }
    }

    /// Creates a subdirectory unless it already exists.
    func makeDirectory(_ name: String) throws(ConnectorError) {
        guard PathCalls.makeDirectory(self.file(name), 0o777) == 0 || errno == EEXIST else {
            throw SystemFailure.last.error("create the directory '\(self.file(name))'")
        }
    }
}

/// A stream writer that writes one subtask's part files into dated directories.
///
/// In each epoch it writes one or more part files for every directory that receives records.
final class DatedStreamWriter: StreamWriter {
    private struct Draft {
        let path: String
        let directory: Int64
        /// The writer, or nil once the part is finished.
        var part: (any SinkWriter)?
        var usedAt: Int
    }

    private let root: String
    private let stageName: String
    private let subtask: Int
    private let options: PathSinkOptions
    private let directories: DatedDirectories
    private var drafts: [Draft] = []
    private var open: [Int64: Int] = [:]
    private var draftCount = 0
    private var useCount = 0

    /// The maximum number of open part files.
    ///
    /// At the limit, the least recently used file is closed.
    private static let openLimit = 64

    init(root: String, stageName: String, subtask: Int, options: PathSinkOptions, directories: DatedDirectories) {
        self.root = root
        self.stageName = stageName
        self.subtask = subtask
        self.options = options
        self.directories = directories
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        for index in first..<records.count {
            // A typed error cannot be rethrown through the closure.
            let result = unsafe records.withRecord(index) { _, value, time in
                Result { () throws(ConnectorError) in
                    guard let time, let value = unsafe value else { throw DatedDirectories.missingTime }
                    try unsafe self.part(self.directories.number(of: time)).write(value)
                }
            }
            try result.get()
        }
        return records.count - first
    }

    private func part(_ directory: Int64) throws(ConnectorError) -> any SinkWriter {
        self.useCount += 1
        if let number = self.open[directory], let part = self.drafts[number].part {
            self.drafts[number].usedAt = self.useCount
            return part
        }
        try self.finishOldest()
        let draft = "\(self.stageName)/draft-\(self.subtask)-\(self.draftCount)"
        self.draftCount += 1
        let path = FileFinder.join(self.root, draft)
        let part = try self.options.openStreamPart(at: path)
        self.open[directory] = self.drafts.count
        self.drafts.append(Draft(path: path, directory: directory, part: part, usedAt: self.useCount))
        return part
    }

    private func finishOldest() throws(ConnectorError) {
        guard self.open.count >= Self.openLimit else { return }
        let oldest = self.open.values.min { self.drafts[$0].usedAt < self.drafts[$1].usedAt }
        guard let oldest, let part = self.drafts[oldest].part else { return }
        _ = try part.finish()
        self.drafts[oldest].part = nil
        self.open[self.drafts[oldest].directory] = nil
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        guard !self.drafts.isEmpty else { return [] }
        var tokens: [String] = []
        var counts: [Int64: Int] = [:]
        for draft in self.drafts {
            _ = try draft.part?.finish()
            counts[draft.directory, default: 0] += 1
            let count = counts[draft.directory] ?? 1
            let suffix = (count == 1 ? "" : ".\(count)") + self.options.stagedSuffix
            let name = OutputDirectory.streamPartName(subtask: self.subtask, epoch: checkpoint) + suffix
            let staged = OutputDirectory.stagedName(name, in: self.directories.name(draft.directory))
            let token = "\(self.stageName)/\(staged)"
            let to = FileFinder.join(self.root, token)
            guard PathCalls.rename(draft.path, to: to) == 0 else {
                throw SystemFailure.last.error("rename '\(draft.path)' to '\(to)'")
            }
            tokens.append(token)
        }
        // The next checkpoint requires the new file names to be durable.
        try OutputDirectory.synchronize(FileFinder.join(self.root, self.stageName))
        self.drafts.removeAll()
        self.open.removeAll()
        return tokens
    }

    func close() {
        for draft in self.drafts { _ = PathCalls.unlink(draft.path) }
        self.drafts.removeAll()
        self.open.removeAll()
    }
}
