import CoreTypes
import Foundation
import SeedKit
import Testing

@testable import FilesConnector

@Suite struct DormantFileTests {
    private let directory = TemporaryDirectory()

    private func append(_ line: String, to name: String) throws {
        guard let file = FileHandle(forWritingAtPath: self.directory.file(name)) else {
            try self.directory.write(line + "\n", to: name)
            return
        }
        try file.seekToEnd()
        try file.write(contentsOf: Data((line + "\n").utf8))
        try file.close()
    }

    private func link(_ name: String, to target: String) throws {
        try? FileManager.default.removeItem(atPath: self.directory.file(name))
        try FileManager.default.createSymbolicLink(atPath: self.directory.file(name), withDestinationPath: target)
    }

    /// Returns a run that has read 20 files in `in/a/logs`, which have become dormant.
    private func settledRun(_ pattern: String = "in/*/logs/*.txt") throws -> FollowingRun {
        for number in 0..<20 { try self.directory.write("old \(number)\n", to: "in/a/logs/f\(number)x.txt") }
        let run = FollowingRun(self.directory.file(pattern), in: FollowingEnvironment(isWatched: true))
        try #require(try run.settle().count == 20)
        return run
    }

    @Test(arguments: ["in/*/logs/*.txt", "in/**/*.txt", "in", "in/a/logs/*"])
    func `a scan examines only the files that have changed`(pattern: String) throws {
        let run = try self.settledRun(pattern)

        try self.append("appended", to: "in/a/logs/f3x.txt")
        try self.append("created", to: "in/a/logs/new.txt")

        #expect(try run.read(after: 500).sorted() == ["appended", "created"])
        #expect(run.examinedCount == 2)
    }

    @Test func `a folder that appears below an unchanged one is read`() throws {
        try self.append("unmatched", to: "in/b/note")
        let run = try self.settledRun()

        try self.append("created", to: "in/b/logs/new.txt")

        #expect(try run.read(after: 500) == ["created"])
    }

    @Test func `the new target of a linked folder is read`() throws {
        try self.link("current", to: "in")
        let run = try self.settledRun("current/a/logs/*.txt")

        try self.append("created", to: "next/a/logs/new.txt")
        try self.link("current", to: "next")

        #expect(try run.read(after: 500) == ["created"])
    }

    @Test func `a link is read when its target appears elsewhere`() throws {
        let run = try self.settledRun()
        try self.link("in/a/logs/link.txt", to: self.directory.file("elsewhere"))
        _ = try run.settle()

        try self.append("created", to: "elsewhere")

        #expect(try run.read(after: 500) == ["created"])
    }

    @Test func `a write through an unmatched hard link in the same folder is read`() throws {
        let run = try self.settledRun()
        let path = self.directory.file("in/a/logs/f3x.txt")
        try FileManager.default.linkItem(atPath: path, toPath: self.directory.file("in/a/logs/current"))

        try self.append("appended", to: "in/a/logs/current")

        #expect(try run.read(after: 500) == ["appended"])
    }

    @Test func `a new file whose name starts with a combining mark is read`() throws {
        let run = try self.settledRun()
        try self.append("created", to: "new")

        _ = unsafe rename(self.directory.file("new"), self.directory.file("in/a/logs/\u{301}new.txt"))

        #expect(try run.read(after: 500) == ["created"])
    }

    @Test func `a write without an event is found by the next complete scan`() throws {
        let run = try self.settledRun()
        let path = self.directory.file("in/a/logs/f3x.txt")
        try FileManager.default.linkItem(atPath: path, toPath: self.directory.file("elsewhere"))

        try self.append("appended", to: "elsewhere")

        #expect(try run.read(after: 61_000) == ["appended"])
    }

    @Test func `a refresh finds a write without an event in a single complete scan`() throws {
        let run = try self.settledRun()
        let path = self.directory.file("in/a/logs/f3x.txt")
        try FileManager.default.linkItem(atPath: path, toPath: self.directory.file("elsewhere"))
        try self.append("appended", to: "elsewhere")
        try #require(try run.read(after: 500).isEmpty)

        run.files.requestCompleteScan()

        #expect(try run.read(after: 500) == ["appended"])
        #expect(try run.read(after: 500).isEmpty && run.examinedCount == 1)
    }

    @Test func `the search for a removed file leaves the others dormant`() throws {
        let run = try self.settledRun()

        try FileManager.default.removeItem(atPath: self.directory.file("in/a/logs/f3x.txt"))

        for _ in 0..<20 { #expect(try run.read(after: 500).isEmpty && run.examinedCount <= 1) }
        #expect(run.examinedCount == 0)
    }

    @Test func `the fallback to complete scans is logged once, and is not a warning`() throws {
        let run = try self.settledRun()
        let path: [CChar] =
            self.directory.file("in/a/logs/x").utf8CString.dropLast() + [CChar(truncatingIfNeeded: 0xFF), 0]
        close(unsafe creat(path, 0o600))
        defer { _ = unsafe unlink(path) }

        for _ in 0..<3 { _ = try run.read(after: 61_000) }

        #expect(run.environment.advice.map { $0.hasSuffix("not valid UTF-8; rename it") } == [true])
        #expect(run.environment.warnings.isEmpty)
    }

    @Test func `a pool grants no more inotify permits than its limit`() {
        let pool = "weir-test-\(UUID())"

        let permits = (0..<3).map { _ in InotifyPermit(pool: pool, limit: 2) }

        #expect(permits.map { $0 != nil } == [true, true, false])
    }

    @Test func `half of the user's inotify instances are left to other programs`() throws {
        let file = try #require(FileHandle(forReadingAtPath: "/proc/sys/fs/inotify/max_user_instances"))

        let text = String(decoding: try file.read(upToCount: 32)?.dropLast() ?? Data(), as: UTF8.self)

        #expect(InotifyPermit.limit == Int(text).map { $0 / 2 })
    }

    @Test func `a write is read although the queue of events has overflowed`() throws {
        let run = try self.settledRun()
        let files = try ["one", "two"].map { name in
            try #require(FileHandle(forWritingAtPath: try self.directory.write("", to: "in/a/logs/" + name)))
        }

        for number in 0..<40_000 { try files[number % 2].write(contentsOf: Data([1])) }
        try self.append("appended", to: "in/a/logs/f3x.txt")

        #expect(try run.read(after: 500) == ["appended"])
    }

    @Test(arguments: Seeds.first(20))
    func `partial scans deliver the same lines and warnings as complete ones`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let pattern = ["in/*/logs/*.txt", "in/**/*.txt", "in"][Int(seed % 3)]
        let watched = try self.settledRun(pattern)
        let polled = FollowingRun(self.directory.file(pattern))
        _ = try polled.settle()

        for step in 0..<60 {
            for change in 0..<random.next() % 3 { try self.change("line \(step) \(change)", &random) }
            let pause: Int64 = random.next() % 2 == 0 ? 600 : 6_000

            try #require(try watched.read(after: pause) == polled.read(after: pause), "seed \(seed), step \(step)")
        }

        #expect(watched.environment.warnings == polled.environment.warnings)
        #expect(watched.environment.replacements == polled.environment.replacements)
    }

    private func change(_ line: String, _ random: inout SplitMix64) throws {
        let folders = (0..<2).map { _ in "in/" + ["a", "a", "a", "b", "c"][Int(random.next() % 5)] }
        let names = folders.map { "\($0)/logs/f\(random.next() % 25)x.txt" }
        let (source, target) = (self.directory.file(names[0]), self.directory.file(names[1]))
        // An operation on a missing file fails, which leaves the tree unchanged.
        switch random.next() % 20 {
        case 0, 1: _ = unsafe rename(source, target)
        case 2: _ = unsafe rename(source, source + ".1")
        case 3: _ = unsafe unlink(source)
        case 4: _ = unsafe truncate(source, 0)
        case 5: _ = unsafe Glibc.link(source, target)
        case 6: try? FileManager.default.copyItem(atPath: source, toPath: target)
        case 7: _ = unsafe rename(self.directory.file(folders[0]), self.directory.file(folders[1]))
        default: try self.append(line, to: names[0])
        }
    }
}
