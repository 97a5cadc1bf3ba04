import ConnectorKit
import CoreTypes
import Foundation

@testable import FilesConnector

/// A random history of a log, its rotations, and a stream that follows it, on the real file system with a virtual clock.
final class RotationHistory {
    private enum Naming: CaseIterable {
        case numbered, dated, timestamped, archived
    }

    /// One generation of the log after its rotation.
    private struct Rotated {
        var name: String
        var bytes: [UInt8]
        var modified: Int64
        var isCompressed = false

        var path: String { self.name + (self.isCompressed ? ".gz" : "") }
    }

    private static let log = "logs/app.log"
    static let banner = "starting the service"

    let environment: FollowingEnvironment
    private let directory = TemporaryDirectory()
    private var random: SplitMix64
    private let naming: Naming
    let pattern: String
    private let padding: Int
    private let hasBanner: Bool
    private let keepsOffset: Bool
    private let heldLimit: Int
    private let isDistributed: Bool
    private let isDestructive: Bool

    private var bytes: [UInt8] = []
    private var modified: Int64 = 0

    /// The offset of a writer that does not append, after a truncation.
    private var holeLength = 0
    private var partialLine: String?
    private(set) var generation = 0

    /// The rotated generations, oldest first.
    private var rotated: [Rotated] = []

    private var run: FollowingRun?
    private var checkpoint: [StreamSplit] = []
    private var uncommitted: [String] = []
    private(set) var committed: [String] = []

    /// The generation of each line that was written.
    private(set) var written: [String: Int] = [:]

    /// The generations that were destroyed without a copy.
    private(set) var destroyed: Set<Int> = []

    /// Whether lines were written between a copy and its truncation.
    private(set) var hasRacedCopy = false
    private(set) var trace: [String] = []

    init(seed: UInt64, rotates: Bool?) {
        self.environment = FollowingEnvironment(rotates: rotates, isWatched: seed.isMultiple(of: 2))
        var random = SplitMix64(seed: seed)
        self.naming = Naming.allCases[Int(random.next() % 4)]
        self.pattern = ["logs/app.log", "logs/app*", "logs", "links/*.log"][Int(random.next() % 4)]
        self.padding = [0, 0, 40, 700][Int(random.next() % 4)]
        self.hasBanner = random.next() % 4 == 0
        self.keepsOffset = random.next() % 4 == 0
        self.heldLimit = [0, 1, 256, 256][Int(random.next() % 4)]
        self.isDistributed = random.next() % 5 == 0
        self.isDestructive = random.next() % 3 == 0
        self.random = random
        self.trace = ["\(self.naming) \(self.pattern) padding \(self.padding) banner \(self.hasBanner)"]
        self.trace += ["offset \(self.keepsOffset) held \(self.heldLimit) distributed \(self.isDistributed)"]
    }

    private func number(below limit: Int) -> Int { Int(self.random.next() % UInt64(limit)) }

    private func chance(_ percent: Int) -> Bool { self.number(below: 100) < percent }

    func play(steps: Int) throws {
        try self.prepare()
        for _ in 0..<steps {
            switch self.number(below: 20) {
            case 0..<5: try self.appendLines()
            case 5: try self.appendPartialLine()
            case 6, 7: try self.rotateByRename()
            case 8, 9: try self.rotateByCopy()
            case 10, 11: try self.compress(self.rotated.indices.filter { !self.rotated[$0].isCompressed }.first)
            case 12: try self.chance(50) ? self.deleteOldest() : self.replaceWithLongerVersion()
            case 13 where self.isDestructive: try self.destroy()
            default: try self.stepStream()
            }
        }
        // The last line of a rotated file is only known to be complete once the file is compressed.
        try self.appendLines()
        for index in self.rotated.indices where !self.rotated[index].isCompressed { try self.compress(index) }
        try self.catchUp()
    }

    private func prepare() throws {
        for name in ["links", "logs/old"] {
            try FileManager.default.createDirectory(
                atPath: self.directory.file(name),
                withIntermediateDirectories: true
            )
        }
        let link = self.directory.file("links/service.log")
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "../" + Self.log)
        try self.write([], to: Self.log)
        if self.pattern.hasSuffix(".log"), self.chance(40) {
            // This generation predates the stream and no pattern matches it, so it must never be read.
            let (name, bytes) = (try self.nextRotatedName(), Array("older than the stream\n".utf8))
            self.rotated.append(Rotated(name: name, bytes: bytes, modified: try self.write(bytes, to: name)))
            self.environment.pass(10_000)
        }
        if self.chance(70) { try self.appendLines() }
        try self.process(limit: self.number(below: 4))
        self.commit()
    }

    // MARK: The stream

    private func process(limit: Int) throws {
        let run =
            self.run
            ?? FollowingRun(
                self.directory.file(self.pattern),
                from: self.checkpoint,
                in: self.environment,
                heldLimit: self.heldLimit,
                isDistributed: self.isDistributed
            )
        self.run = run
        self.uncommitted += try run.process(limit: limit)
    }

    private func commit() {
        guard let run = self.run else { return }
        self.checkpoint = run.checkpoint
        self.committed += self.uncommitted
        self.uncommitted = []
    }

    private func kill() { (self.run, self.uncommitted) = (nil, []) }

    private func stepStream() throws {
        let action = ["read", "read", "read", "read some", "checkpoint", "stop", "kill"][self.number(below: 7)]
        self.trace.append(action)
        if action.hasPrefix("read") {
            self.environment.pass(self.chance(80) ? 600 : 3_000)
            try self.process(limit: action == "read" ? .max : self.number(below: 5))
        }
        if action == "checkpoint" || action == "stop" { self.commit() }
        if action == "kill" || action == "stop" { self.kill() }
    }

    private func catchUp() throws {
        self.trace.append("catch up")
        for _ in 0..<5 {
            self.environment.pass(2_600)
            try self.process(limit: .max)
        }
        self.commit()
    }

    // MARK: The writer

    /// Writes to a file, which is created if necessary, and returns its new modification time.
    @discardableResult
    private func write(_ bytes: [UInt8], to name: String, at offset: Int = 0, modified: Int64? = nil) throws -> Int64 {
        let descriptor = unsafe open(self.directory.file(name), O_WRONLY | O_CREAT, 0o644)
        defer { close(descriptor) }
        guard unsafe pwrite(descriptor, bytes, bytes.count, offset) == bytes.count else { throw POSIXError(.EIO) }
        self.environment.pass(1)
        let time = modified ?? self.environment.wallTime
        let stamp = timespec(tv_sec: Int(time / 1_000_000_000), tv_nsec: Int(time % 1_000_000_000))
        guard unsafe futimens(descriptor, [stamp, stamp]) == 0 else { throw POSIXError(.EIO) }
        return time
    }

    private func rename(_ name: String, to newName: String) throws {
        guard unsafe Glibc.rename(self.directory.file(name), self.directory.file(newName)) == 0 else {
            throw POSIXError(.EIO)
        }
    }

    private func remove(_ name: String) throws {
        guard unsafe unlink(self.directory.file(name)) == 0 else { throw POSIXError(.EIO) }
    }

    private func truncateLog() throws {
        guard unsafe truncate(self.directory.file(Self.log), 0) == 0 else { throw POSIXError(.EIO) }
        try self.write([], to: Self.log)
    }

    private func append(_ text: String) throws {
        if self.bytes.isEmpty { self.bytes = Array(repeating: 0, count: self.holeLength) }
        let isFirst = self.bytes.count == self.holeLength
        let added = Array(((isFirst && self.hasBanner ? Self.banner + "\n" : "") + text).utf8)
        self.modified = try self.write(added, to: Self.log, at: self.bytes.count)
        self.bytes += added
    }

    private func makeLine() -> String {
        let line = "line \(self.written.count) " + String(repeating: "x", count: self.padding)
        self.written[line] = self.generation
        return line
    }

    private func appendLines() throws {
        var text = ""
        if let partial = self.partialLine.take() {
            self.written[partial + "end"] = self.written.removeValue(forKey: partial)
            text = "end\n"
        }
        for _ in 0...self.number(below: 6) { text += self.makeLine() + "\n" }
        self.trace.append("append up to \(self.written.count - 1)")
        try self.append(text)
    }

    private func appendPartialLine() throws {
        guard self.partialLine == nil else { return }
        self.trace.append("partial \(self.written.count)")
        let line = self.makeLine()
        self.partialLine = line
        try self.append(line)
    }

    private func beginGeneration(holeLength: Int = 0) {
        (self.bytes, self.partialLine, self.holeLength) = ([], nil, holeLength)
        self.generation += 1
    }

    // MARK: Rotation

    private func nextRotatedName() throws -> String {
        let serial = self.trace.count + 1_000
        switch self.naming {
        case .dated: return "logs/app.log-2024\(serial)"
        case .timestamped: return "logs/app-2024-03-05T10-00-00.\(serial).log"
        case .numbered, .archived:
            let base = self.naming == .archived ? "logs/old/app.log." : "logs/app.log."
            for index in self.rotated.indices {
                let path = self.rotated[index].path
                self.rotated[index].name = base + "\(self.rotated.count - index + 1)"
                try self.rename(path, to: self.rotated[index].path)
            }
            return base + "1"
        }
    }

    private func rotateByRename() throws {
        guard !self.bytes.isEmpty else { return }
        let name = try self.nextRotatedName()
        self.trace.append("rename to \(name)")
        try self.rename(Self.log, to: name)
        if self.chance(20) { try self.stepStream() }
        try self.write([], to: Self.log)
        if self.partialLine == nil, self.chance(30) {
            // The writer has not reopened its log yet.
            try self.stepStream()
            self.trace.append("late \(self.written.count)")
            let added = Array((self.makeLine() + "\n").utf8)
            self.modified = try self.write(added, to: name, at: self.bytes.count)
            self.bytes += added
        }
        self.rotated.append(Rotated(name: name, bytes: self.bytes, modified: self.modified))
        self.beginGeneration()
    }

    private func rotateByCopy() throws {
        guard !self.bytes.isEmpty else { return }
        let name = try self.nextRotatedName()
        self.trace.append("copy to \(name)")
        if self.chance(20) {
            try self.write(Array(self.bytes.prefix(self.bytes.count / 2)), to: name)
            try self.stepStream()
        }
        self.rotated.append(Rotated(name: name, bytes: self.bytes, modified: try self.write(self.bytes, to: name)))
        if self.chance(30) { try self.stepStream() }
        if self.partialLine == nil, self.chance(10) {
            // These lines are in no file after the truncation, so the stream has to read them now.
            self.hasRacedCopy = true
            try self.appendLines()
            try self.catchUp()
        }
        self.trace.append("truncate")
        try self.truncateLog()
        self.beginGeneration(holeLength: self.keepsOffset ? self.bytes.count : 0)
    }

    private func compress(_ index: Int?) throws {
        guard let index else { return }
        let (file, compressed) = (self.rotated[index], StoredGzip.make(self.rotated[index].bytes))
        self.trace.append("compress \(file.name)")
        if self.chance(30) {
            try self.write(Array(compressed.prefix(self.number(below: compressed.count))), to: file.name + ".gz")
            self.environment.pass(600)
            if self.run != nil { try self.process(limit: .max) }
        }
        try self.write(compressed, to: file.name + ".gz", modified: self.chance(50) ? file.modified : nil)
        if self.chance(30) { try self.stepStream() }
        self.trace.append("remove \(file.name)")
        try self.remove(file.name)
        self.rotated[index].isCompressed = true
    }

    private func deleteOldest() throws {
        guard self.rotated.first?.isCompressed == true else { return }
        try self.catchUp()
        if self.chance(50) { self.kill() }
        self.trace.append("delete oldest, running \(self.run != nil)")
        try self.remove(self.rotated.removeFirst().path)
    }

    /// Replaces the log atomically, as an editor or rsync does.
    private func replaceWithLongerVersion() throws {
        guard !self.bytes.isEmpty else { return }
        self.trace.append("replace")
        try self.write(self.bytes, to: "logs/.new")
        try self.rename("logs/.new", to: Self.log)
        try self.appendLines()
    }

    /// Destroys a generation that a checkpoint has recorded.
    ///
    /// A generation that was never seen leaves no evidence to warn about.
    private func destroy() throws {
        try self.appendLines()
        try self.catchUp()
        if self.chance(70) { try self.appendLines() }
        if self.chance(50) { try self.stepStream() }
        self.destroyed.insert(self.generation)
        let way = ["recreate", "overwrite", "reuse the inode"][self.number(below: 3)]
        self.trace.append(way)
        if way == "recreate" { try self.remove(Self.log) }
        try self.write([], to: way == "overwrite" ? "logs/.new" : Self.log)
        if way == "overwrite" { try self.rename("logs/.new", to: Self.log) }
        if way == "reuse the inode" { try self.truncateLog() }
        self.beginGeneration()
    }
}
