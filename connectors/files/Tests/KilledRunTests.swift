import ConnectorKit
import Foundation
import Locks
import Testing

@testable import FilesConnector

/// Tests of runs that are killed before they can clean up, and of full disks.
@Suite struct KilledRunTests {
    private let directory = TemporaryDirectory()

    @Test func `a run that is killed leaves no output, and the next one cleans up`() async throws {
        let path = self.directory.file("out")
        await #expect(processExitsWith: .signal(SIGKILL)) { [path = path as String] in
            let sink = PathSink(path: path, options: PathSinkOptions())
            try sink.prepare()
            _ = try sink.part(0, "a\n")
            let writer = try sink.makeWriter(partition: 1, attempt: 1, contentType: .text)
            kill(getpid(), SIGKILL)
            writer.discard()
        }
        let left = self.directory.names().filter { $0.hasPrefix("out/") && !$0.hasPrefix("out/.weir-tmp-") }

        let sink = PathSink(path: path, options: PathSinkOptions())
        try sink.prepare()
        try sink.commit([try sink.part(0, "b\n")])

        #expect(left == [])
        #expect(self.directory.names() == ["out", "out/_SUCCESS", "out/part-00000"])
        #expect(try self.directory.read("out/part-00000") == Array("b\n".utf8))
    }

    @Test func `two concurrent runs cannot write to the same directory`() throws {
        let first = self.makeSink()
        try first.prepare()
        let part = try first.part(0, "a\n")

        let error = #expect(throws: ConnectorError.self) { try self.makeSink(replacesOutput: true).prepare() }
        try first.commit([part])

        #expect(error?.message.contains("another job of this program, or another sink of this job, is writing") == true)
        #expect(try self.directory.read("out/part-00000") == Array("a\n".utf8))
    }

    /// Machines that share a file system see each other's locks on files that are open for writing.
    @Test func `a run on another machine is detected by its lock file`() throws {
        let stage = self.directory.file("out/.weir-tmp-1-a")
        try FileManager.default.createDirectory(atPath: stage, withIntermediateDirectories: true)
        let theirs = try OpenFile(locking: "\(stage)/\(RunLock.fileName)", creates: true)
        let isTheirs = try theirs.lock()

        let isTaken = try RunLock.take(stage, creates: false, waiting: 0) == nil

        #expect(isTheirs && isTaken)
        _ = consume theirs
        let isFree = try RunLock.take(stage, creates: false, waiting: 0) != nil
        #expect(isFree)
    }

    @Test func `a run holds its lock file, which is removed at the commit`() throws {
        let sink = self.makeSink()
        try sink.prepare()
        let lock = try #require(self.directory.names().first { $0.hasSuffix("/\(RunLock.fileName)") })
        let isFree = try OpenFile(locking: self.directory.file(lock), creates: false).lock(waiting: 0)

        try sink.commit([try sink.part(0, "a\n")])

        #expect(!isFree)
        #expect(self.directory.names() == ["out", "out/_SUCCESS", "out/part-00000"])
    }

    /// Earlier versions lock only the directory.
    @Test func `a run of an earlier version is detected`() throws {
        let stage = self.directory.file("out/.weir-tmp-1-a")
        try FileManager.default.createDirectory(atPath: stage, withIntermediateDirectories: true)
        let theirs = try OpenFile(directory: stage)
        let isTheirs = try theirs.lock()

        let error = #expect(throws: ConnectorError.self) { try self.makeSink().prepare() }

        #expect(isTheirs)
        #expect(error?.message.contains("another run is writing there ('.weir-tmp-1-a')") == true)
        _ = consume theirs
    }

    @Test func `of many runs that start concurrently, one writes and the others report why they cannot`() {
        let path = self.directory.file("new/out")
        let messages = Mutex<[String]>([])
        // Keep all sinks alive, so that no lock is released before all have tried.
        let sinks = (0..<8).map { _ in PathSink(path: path, options: PathSinkOptions()) }

        DispatchQueue.concurrentPerform(iterations: sinks.count) { index in
            do {
                try sinks[index].prepare()
            } catch {
                messages.withLock { $0.append("\(error)") }
            }
        }

        let found = messages.withLock { $0 }
        #expect(found.count == 7)
        #expect(
            found.allSatisfy { $0.contains("another job of this program") && $0.contains("writing there") },
            "\(found)"
        )
        withExtendedLifetime(sinks) {}
    }

    @Test func `a second job of a program learns that an earlier job wrote to the same directory`() throws {
        let first = self.makeSink()
        try first.prepare()
        try first.commit([try first.part(0, "a\n")])

        let error = #expect(throws: ConnectorError.self) { try self.makeSink().prepare() }

        #expect(
            error?.message.contains("('_SUCCESS', 'part-00000'), because a job of this program has already written")
                == true
        )
    }

    @Test func `a directory whose job was aborted is treated like any other directory`() throws {
        let first = self.makeSink()
        try first.prepare()
        first.abort()
        try self.directory.write("a\n", to: "out/part-00000")

        let error = #expect(throws: ConnectorError.self) { try self.makeSink().prepare() }

        #expect(error?.message.contains("the directory is not empty ('part-00000')") == true)
    }

    /// Kills the process at every step of a commit of three parts.
    @Test(arguments: 0...3, [false, true])
    func `an interrupted commit is completed by a second commit`(renamedCount: Int, replacesOutput: Bool) throws {
        let parts = try self.interruptCommit(renamedCount: renamedCount, replacesOutput: replacesOutput)

        try self.makeSink(replacesOutput: replacesOutput).commit(parts)

        #expect(
            self.directory.names()
                == ["out", "out/_SUCCESS", "out/part-00000", "out/part-00001", "out/part-00002"]
        )
        for partition in 0..<3 {
            #expect(try self.directory.read("out/part-0000\(partition)") == Array("new \(partition)\n".utf8))
        }
    }

    @Test(arguments: 0...3)
    func `an interrupted commit that is never completed is removed by the next run`(renamedCount: Int) throws {
        _ = try self.interruptCommit(renamedCount: renamedCount, replacesOutput: false)

        let next = self.makeSink()
        try next.prepare()
        next.abort()

        #expect(self.directory.names().filter { $0 != "out" } == [])
    }

    /// Kills the process after each rename and removal of a replacing commit, and of the cleanup after it.
    @Test func `wherever a replacing run dies, either the old or the new output remains complete`() throws {
        let old = [
            "out/part-00000": "old 0", "out/part-00001": "old 1", "out/part-00003": "old 3", "out/_SUCCESS": "{}",
        ]
        var outcomes: Set<String> = []
        for commitSteps in 0..<100 {
            var hasCommitted = false
            for cleaningSteps in 0..<30 {
                try? FileManager.default.removeItem(atPath: self.directory.file("out"))
                for (name, text) in old { try self.directory.write(text, to: name) }
                hasCommitted = try self.commitNew(diesAfter: commitSteps)
                let isCleaned = self.clean(diesAfter: cleaningSteps)
                if !isCleaned { #expect(self.clean(diesAfter: .max)) }

                let files = try self.visible()
                let isOld = files == old
                #expect(isOld || files.filter { !$0.key.hasSuffix("_SUCCESS") } == Self.new, "\(commitSteps), \(files)")
                #expect(isOld || files["out/_SUCCESS"]?.contains(#""parts":3"#) == true)
                #expect(self.directory.names().allSatisfy { !$0.contains("/.") })
                outcomes.insert(isOld ? "old" : "new")
                guard !isCleaned else { break }
            }
            guard !hasCommitted else { break }
        }
        #expect(outcomes == ["old", "new"])
    }

    private static let new = ["out/part-00000": "new 0\n", "out/part-00001": "new 1\n", "out/part-00002": "new 2\n"]

    /// Commits the new output.
    ///
    /// Returns whether the commit finished before the process died.
    private func commitNew(diesAfter steps: Int) throws -> Bool {
        let incarnation = Incarnation(steps: steps)
        let sink = self.makeSink(replacesOutput: true, incarnation: incarnation)
        try sink.prepare()
        incarnation.begin()
        let parts = try (0..<3).map { try sink.part($0, "new \($0)\n") }
        return (try? sink.commit(parts)) != nil
    }

    private func clean(diesAfter steps: Int) -> Bool {
        let incarnation = Incarnation(steps: steps)
        incarnation.begin()
        let next = self.makeSink(replacesOutput: true, incarnation: incarnation)
        guard (try? next.prepare()) != nil else { return false }
        next.abort()
        return incarnation.isAlive
    }

    @Test(arguments: 0...2)
    func `the part files of an interrupted commit are not read as complete output`(renamedCount: Int) throws {
        _ = try self.interruptCommit(renamedCount: renamedCount + 1, replacesOutput: true)
        try self.directory.write("x\n", to: "out/other.txt")

        for pattern in ["out", "out/*", "out/part-*"] {
            let error = #expect(throws: ConnectorError.self) {
                try FileFinder.files(of: [self.directory.file(pattern)], isRecursive: nil)
            }
            #expect(
                error?.message.contains("some part files are missing, because a job is committing its output there")
                    == true
            )
        }
        let other = try FileFinder.files(of: [self.directory.file("out/other.txt")], isRecursive: nil)
        #expect(other.count == 1)
    }

    @Test func `a run that died right after its success stays successful`() throws {
        _ = try self.interruptCommit(renamedCount: 3, replacesOutput: false)
        try self.directory.write("{}", to: "out/_SUCCESS")

        let error = #expect(throws: ConnectorError.self) { try self.makeSink().prepare() }

        #expect(error?.message.contains("is not empty") == true)
        #expect(
            self.directory.names()
                == ["out", "out/_SUCCESS", "out/part-00000", "out/part-00001", "out/part-00002"]
        )
    }

    @Test func `a failed commit leaves nothing after the abort`() throws {
        let sink = self.makeSink()
        try sink.prepare()
        let parts = try [sink.part(0, "a\n"), sink.part(1, "b\n")]
        try FileManager.default.removeItem(atPath: self.directory.file("out/\(parts[1].token)"))

        let error = #expect(throws: ConnectorError.self) { try sink.commit(parts) }
        sink.abort()

        #expect(error?.message.contains("cannot rename") == true)
        #expect(self.directory.names() == [])
    }

    @Test func `a file that would be too large is an error with the path and the bytes`() async {
        let path = self.directory.file("out")
        await #expect(processExitsWith: .success) { [path = path as String] in
            signal(SIGXFSZ, SIG_IGN)
            var limit = rlimit(rlim_cur: 100_000, rlim_max: 100_000)
            _ = unsafe setrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit)
            let sink = PathSink(path: path, options: PathSinkOptions())
            try sink.prepare()
            do {
                _ = try sink.part(0, String(repeating: "x", count: 300_000))
                exit(1)
            } catch let error as ConnectorError {
                let text = error.message
                sink.abort()
                let isGone = unsafe access(path, F_OK) != 0
                exit(text.contains("bytes to '\(path)/.weir-tmp-") && text.contains("(EFBIG)") && isGone ? 0 : 2)
            }
        }
    }

    @Test(.enabled(if: SmallDisk.isPossible, "only root may mount"))
    func `a full disk is an error with the path and the bytes, and leaves nothing`() throws {
        let disk = try SmallDisk(bytes: 1 << 20)
        let path = disk.path + "/out"
        let sink = PathSink(path: path, options: PathSinkOptions())
        try sink.prepare()

        let error = #expect(throws: ConnectorError.self) {
            _ = try sink.part(0, String(repeating: "x", count: 3_000_000))
        }
        sink.abort()

        #expect(error?.message.hasPrefix("cannot write 3000000 bytes to '\(path)/.weir-tmp-") == true)
        #expect(error?.message.contains("No space left on device (ENOSPC); free some space") == true)
        #expect(error?.domain == .external)
        #expect(try FileManager.default.contentsOfDirectory(atPath: disk.path) == [])
    }

    private func makeSink(replacesOutput: Bool = false, incarnation: Incarnation? = nil) -> PathSink {
        PathSink(path: self.directory.file("out"), options: PathSinkOptions(replacesOutput: replacesOutput)) {
            () throws(ConnectorError) in
            try incarnation?.change()
        }
    }

    /// Returns the non-hidden files in the output directory, with their contents.
    private func visible() throws -> [String: String] {
        var files: [String: String] = [:]
        for name in self.directory.names() where name.hasPrefix("out/") && !name.contains("/.") {
            files[name] = String(decoding: try self.directory.read(name), as: UTF8.self)
        }
        return files
    }

    /// Puts the directory into the state that a process leaves if it dies after `renamedCount` renames.
    private func interruptCommit(renamedCount: Int, replacesOutput: Bool) throws -> [SinkPart] {
        if replacesOutput { try self.directory.write("old", to: "out/part-00009") }
        let sink = self.makeSink(replacesOutput: replacesOutput)
        try sink.prepare()
        let parts = try (0..<3).map { try sink.part($0, "new \($0)\n") }
        let stage = try #require(parts[0].token.split(separator: "/").first)
        let list = parts.map { "part-0000\($0.partition)\t\($0.token.split(separator: "/")[1])\n" }.joined()
        try self.directory.write(list, to: "out/\(stage)/commit")
        for part in parts.prefix(renamedCount) {
            try FileManager.default.moveItem(
                atPath: self.directory.file("out/\(part.token)"),
                toPath: self.directory.file("out/part-0000\(part.partition)")
            )
        }
        return parts
    }
}

/// A simulated process that dies after a given number of file system changes, and makes no further changes.
private final class Incarnation: Sendable {
    private let left: Mutex<Int?>
    private let steps: Int

    init(steps: Int) {
        self.steps = steps
        self.left = Mutex(nil)
    }

    var isAlive: Bool { self.left.withLock { $0 != 0 } }

    /// Starts counting changes.
    func begin() { self.left.withLock { $0 = self.steps } }

    func change() throws(ConnectorError) {
        let isAlive = self.left.withLock { left in
            guard let count = left else { return true }
            if count > 0 { left = count - 1 }
            return count > 0
        }
        if !isAlive { throw ConnectorError(.internal, retry: .never, "the process is dead") }
    }
}

/// A small in-memory file system that fills up quickly.
final class SmallDisk {
    static var isPossible: Bool { geteuid() == 0 }

    let path: String

    init(bytes: Int) throws {
        self.path = FileManager.default.temporaryDirectory.path + "/weir-disk-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
        let options = "size=\(bytes)"
        let result = unsafe options.withCString { unsafe mount("tmpfs", self.path, "tmpfs", 0, $0) }
        try #require(result == 0, "errno \(errno)")
    }

    deinit {
        unsafe umount2(self.path, Int32(MNT_DETACH))
        // Ignore errors, because at most an empty temporary directory remains.
        try? FileManager.default.removeItem(atPath: self.path)
    }
}
