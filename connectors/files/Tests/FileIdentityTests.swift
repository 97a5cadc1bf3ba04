import ConnectorKit
import CoreTypes
import Foundation
import Testing

@testable import FilesConnector

/// Tests of file identity in situations that the random histories do not generate.
@Suite struct FileIdentityTests {
    private let directory = TemporaryDirectory()

    /// A set of plain in-memory files on arbitrary devices.
    private struct MemoryDisk: FileInspector {
        var contents: [FileID: String]

        var files: [DiskFile] {
            self.contents.map { id, text in
                let stamp = FileStamp(size: Int64(text.utf8.count), modified: 0)
                return DiskFile(path: "disk\(id.device)/app.log", id: id, stamp: stamp)
            }
        }

        func file(at path: String) -> DiskFile? { self.files.first { $0.path == path } }
        func heldFile(_ id: FileID) -> (file: DiskFile, isUnlinked: Bool)? { nil }
        func target(of path: String) -> String { path }
        func names(in directory: String) -> [String] { ["app.log"] }
        func isDirectory(_ path: String) -> Bool { false }
        func length(of file: DiskFile) -> Int64? { file.stamp.size }

        func inspect(_ file: DiskFile) -> Inspection {
            let bytes = self.bytes(of: file, at: 0, count: .max) ?? []
            return .content(ContentSample(kind: .plain, start: 0, head: bytes, tail: ByteDigest(of: bytes, at: 0)))
        }

        func bytes(of file: DiskFile, at offset: Int64, count: Int) -> [UInt8]? {
            self.contents[file.id].map { Array($0.utf8.dropFirst(Int(offset)).prefix(count)) }
        }

        func scan(_ tracker: inout FileTracker, at now: Int64) -> [FileTracker.Effect] {
            let scan = FileTracker.Scan(matched: self.files, now: now, wallTime: 0, createsSplits: true)
            return tracker.step(.scan(scan), disk: self)
        }
    }

    private func write(_ text: String, to name: String, at offset: UInt64? = nil) throws {
        let file = try #require(FileHandle(forWritingAtPath: self.directory.file(name)))
        if let offset { try file.seek(toOffset: offset) } else { try file.seekToEnd() }
        try file.write(contentsOf: Data(text.utf8))
        try file.close()
    }

    private func remove(_ name: String) throws { try FileManager.default.removeItem(atPath: self.directory.file(name)) }

    private func rename(_ from: String, _ to: String) throws {
        try FileManager.default.moveItem(atPath: self.directory.file(from), toPath: self.directory.file(to))
    }

    @Test(
        arguments: [
            ("q1.csv.bak", 1), ("q1.csv~", 1), ("q1.csv.~1~", 1), ("q1 copy.csv", 1), ("q1.csv.old", 1),
            ("q1.csv.1", 0), ("q1-20260101.csv", 0), ("q1.csv.done", 0),
        ],
        [false, true]
    )
    func `a backup indicates an edit, but a rotation does not`(copy: (name: String, count: Int), restarts: Bool) throws
    {
        let path = self.directory.file("q1.csv")
        try "a\nb\n".write(toFile: path, atomically: false, encoding: .utf8)
        var run = FollowingRun(path)
        _ = try run.settle()

        try self.rename("q1.csv", copy.name)
        try "a\nc\n".write(toFile: path, atomically: false, encoding: .utf8)
        if restarts { run = FollowingRun(path, from: run.checkpoint, in: run.environment) }

        #expect(try run.settle() == ["a", "c"])
        #expect(run.environment.replacements.count == copy.count)
    }

    @Test(arguments: ["q1.csv.bak", "q1.csv.1", nil], [(true, true), (true, false), (false, true), (false, false)])
    func `a declaration decides whether a new file is a rotation`(
        copy: String?,
        source: (rotates: Bool, restarts: Bool)
    ) throws {
        let path = self.directory.file("q1.csv")
        var run = FollowingRun(path, in: FollowingEnvironment(rotates: source.rotates))
        _ = try run.settle()
        try self.directory.write("a\nb\n", to: "q1.csv")
        _ = try run.settle()

        if let copy { try self.rename("q1.csv", copy) } else { try self.remove("q1.csv") }
        _ = try run.settle()
        try self.directory.write("a\nc\n", to: "q1.csv")
        if source.restarts { run = FollowingRun(path, from: run.checkpoint, in: run.environment) }

        #expect(try run.settle() == ["a", "c"])
        #expect(run.environment.replacements.count == (source.rotates ? 0 : 1))
    }

    @Test(arguments: [("", false), ("z\n", false), ("", true), ("z\n", true)], [false, true])
    func `an edit outside the fingerprint stops the stream`(
        edit: (end: String, restarts: Bool),
        replacesInode: Bool
    ) throws {
        let (path, line) = (self.directory.file("a.csv"), String(repeating: "a", count: 5_000) + "\n")
        try (line + "x\n" + line).write(toFile: path, atomically: false, encoding: .utf8)
        var run = FollowingRun(path)
        _ = try run.settle()
        func save(_ middle: String, age: Double) throws {
            try (line + middle + line + edit.end).write(toFile: path, atomically: replacesInode, encoding: .utf8)
            let time = Date(timeIntervalSinceNow: -age)
            try FileManager.default.setAttributes([.modificationDate: time], ofItemAtPath: path)
            if edit.restarts { run = FollowingRun(path, from: run.checkpoint, in: run.environment) }
            _ = try run.read(after: 600)
        }

        try save("x\n", age: 60)
        #expect(run.environment.replacements.isEmpty)

        #expect(throws: ConnectorError.self) {
            try save("y\n", age: 30)
            _ = try run.settle()
        }
    }

    @Test(arguments: [false, true])
    func `an edit with an append is found although the comparison is postponed`(restarts: Bool) throws {
        let line = String(repeating: "a", count: 5_000) + "\n"
        try self.directory.write(line + "x\n" + line, to: "a.csv")
        var run = FollowingRun(self.directory.file("a.csv"))
        _ = try run.settle()
        try self.directory.write(line + "x\n" + line + "1\n", to: "a.csv")
        _ = try run.read(after: 600)

        try (line + "y\n" + line + "1\n2\n").write(
            toFile: self.directory.file("a.csv"),
            atomically: false,
            encoding: .utf8
        )
        #expect(try run.read(after: 600) == ["2"])
        if restarts { run = FollowingRun(self.directory.file("a.csv"), from: run.checkpoint, in: run.environment) }

        #expect(throws: ConnectorError.self) { try run.settle() }
    }

    @Test func `a longer copy may be written slowly in place`() throws {
        let (path, line) = (self.directory.file("a.csv"), String(repeating: "a", count: 5_000) + "\n")
        try (line + line).write(toFile: path, atomically: false, encoding: .utf8)
        let run = FollowingRun(path)
        _ = try run.settle()

        try line.write(toFile: path, atomically: false, encoding: .utf8)
        _ = try run.read(after: 600)
        try (line + line + "z\n").write(toFile: path, atomically: false, encoding: .utf8)

        #expect(try run.read(after: 600) == ["z"])
    }

    @Test func `files with the same inode number on two devices are different files`() {
        let (first, second) = (FileID(device: 1, inode: 2), FileID(device: 2, inode: 2))
        var tracker = FileTracker(FileTracker.Configuration(summary: "disk*/app.log"))
        _ = MemoryDisk(contents: [first: "a\n", second: "b\n"]).scan(&tracker, at: 0)

        _ = MemoryDisk(contents: [first: "a\naa\n", second: "b\nbbb\n"]).scan(&tracker, at: 500)

        #expect(tracker.files.map(\.record.path) == ["disk1/app.log", "disk2/app.log"])
        #expect(tracker.files.map(\.readableLength) == [5, 6])
    }

    @Test func `no more files are held open than the limit allows`() {
        let contents = (1...5).map { (number: UInt64) in (FileID(device: number, inode: 2), "\(number)\n") }
        var tracker = FileTracker(FileTracker.Configuration(summary: "disk*/app.log", heldLimit: 2))

        let effects = MemoryDisk(contents: Dictionary(uniqueKeysWithValues: contents)).scan(&tracker, at: 0)

        let counts = effects.compactMap { if case .hold(let files) = $0 { files.count } else { nil } }
        #expect(counts == [2])
    }

    @Test func `a removed file is read to its end through its descriptor`() throws {
        try self.directory.write("one\n", to: "a.log")
        let run = FollowingRun(self.directory.file("a.log"))
        #expect(try run.read() == ["one"])

        try self.write("two\nthree", to: "a.log")
        try self.remove("a.log")

        #expect(try run.settle() == ["two", "three"])
        #expect(run.environment.warnings == [])
    }

    @Test func `a copy of a file that still exists is treated as a separate file after a delay`() throws {
        try self.directory.write("one\n", to: "a.log")
        let run = FollowingRun(self.directory.file("*.log"))
        #expect(try run.read() == ["one"])

        try self.directory.write("one\n", to: "b.log")

        #expect(try run.read(after: 500) == [])
        #expect(try run.read(after: 2_000) == ["one"])
    }

    @Test func `files with the same first line are different files`() throws {
        try self.directory.write("day\n", to: "a.log")
        let run = FollowingRun(self.directory.file("*.log"))
        #expect(try run.read() == ["day"])
        try self.write("monday\n", to: "a.log")
        #expect(try run.read() == ["monday"])

        try self.remove("a.log")
        try self.directory.write("day\ntuesday\n", to: "b.log")

        #expect(try run.settle() == ["day", "tuesday"])
    }

    @Test func `a separate log with a number in its name is not mistaken for a rotated file`() throws {
        try self.directory.write("one\n", to: "worker.log")
        let run = FollowingRun(self.directory.file("worker.log"))
        #expect(try run.read() == ["one"])

        try self.directory.write("other\n", to: "worker-2.log")
        try self.rename("worker.log", "worker.log.1")
        try self.directory.write("two\n", to: "worker.log")

        #expect(try run.settle() == ["two"])
    }

    @Test func `the output of the stream is not followed as a copy of its input`() throws {
        try self.directory.write("one\n", to: "a.log")
        let run = FollowingRun(self.directory.file("a.log"))
        #expect(try run.read() == ["one"])
        try self.directory.write("one\n", to: "output")
        try self.remove("a.log")
        try self.directory.write("two\n", to: "a.log")
        #expect(try run.settle() == ["two"])

        try self.write("two\n", to: "output")

        #expect(try run.settle() == [])
    }

    @Test func `a preallocated log is read as its zeros are overwritten`() throws {
        try self.directory.write(Array("one\n".utf8) + Array(repeating: 0, count: 100_000), to: "a.log")
        let run = FollowingRun(self.directory.file("a.log"))
        #expect(try run.read() == ["one"])

        try self.write("two\n", to: "a.log", at: 4)
        let later = Date(timeIntervalSinceNow: 10)
        try FileManager.default.setAttributes([.modificationDate: later], ofItemAtPath: self.directory.file("a.log"))

        #expect(try run.settle() == ["two"])
        #expect(run.environment.warnings == [])
    }

    @Test func `a log whose start is replaced by a hole is not read again`() throws {
        try self.directory.write(String(repeating: "line\n", count: 2_000), to: "a.log")
        let run = FollowingRun(self.directory.file("a.log"))
        #expect(try run.read().count == 2_000)

        try self.write(String(repeating: "\0", count: 8_192), to: "a.log", at: 0)
        try self.write("last\n", to: "a.log")

        #expect(try run.settle() == ["last"])
    }

    @Test func `a stream that starts at the end still reads a file that appears while it is stopped`() throws {
        let former = FollowingRun(self.directory.file("*.log"), startsAtEnd: true)
        #expect(try former.read() == [])
        try self.directory.write("one\n", to: "a.log")

        let run = FollowingRun(self.directory.file("*.log"), from: former.checkpoint, startsAtEnd: true)

        #expect(try run.read() == ["one"])
    }

    @Test func `an oversized line is delivered once, also across a restart in its middle`() throws {
        try self.directory.write(Array("one\n".utf8) + Array(repeating: 120, count: 17 << 20), to: "a.log")
        let former = FollowingRun(self.directory.file("a.log"))
        #expect(try former.read() == ["one", "oversized"])
        try self.write("xx\ntwo\n", to: "a.log")

        let run = FollowingRun(self.directory.file("a.log"), from: former.checkpoint)

        #expect(try run.read() == ["two"])
    }

    @Test func `a damaged split name is rejected or parsed to values that can be written again`() throws {
        try self.directory.write("one\n", to: "a.log")
        let run = FollowingRun(self.directory.file("a.log"))
        _ = try run.read()
        let split = try #require(run.checkpoint.first)
        let pieces = ["", ".", "#", "-", "0", "g", "ffffffffffffffff", "7fffffffffffffff"]
        var random = SplitMix64(seed: 1)
        #expect(FileBookmark(split)?.name == split.name)

        for _ in 0..<2_000 {
            var fields = split.name.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
            fields[Int(random.next() % UInt64(fields.count))] = pieces[Int(random.next() % UInt64(pieces.count))]
            let damaged = StreamSplit(name: fields.joined(separator: "."), position: split.position)
            guard let bookmark = FileBookmark(damaged) else { continue }
            let again = FileBookmark(StreamSplit(name: bookmark.name, position: split.position))
            #expect(again?.record == bookmark.record)
        }
    }
}
