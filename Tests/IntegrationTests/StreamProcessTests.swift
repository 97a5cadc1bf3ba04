import Foundation
import Testing

/// Streams over several worker processes: `weir run --processes`.
@Suite struct StreamProcessTests {
    private let folder: TemporaryFolder
    private let events = ShopEvents(count: 10_000, seed: 29)

    /// Returns steps that number the events of each user.
    ///
    /// Reading is slow enough that a process can be killed midway, because an aligned checkpoint completes only after
    /// all records that were read before it.
    private static func steps(spin: Int) -> String {
        """
        (filter (lambda (e) (spin \(spin))))
        (process :user
          (on-event (lambda (e)
            (let ((n (inc (or state 0))))
              (set-state n)
              (emit (assoc e :spent n))))))
        """
    }

    private static let state = ["--state", "state", "--checkpoint-interval", "50ms"]

    init() throws {
        self.folder = try TemporaryFolder()
        // Each process gets files that overlap in time, and some malformed lines.
        let lines = self.events.lines.split(separator: "\n").map { $0 + "\n" }
        for part in 0..<4 {
            let share = lines.indices.filter { $0 % 4 == part }.map { lines[$0] }.joined()
            try self.folder.write(share + "broken \(part)\n", to: "in/events-\(part).jsonl")
        }
    }

    private func write(spin: Int) throws {
        let options = #":on-error (dead-letter (distributed-path "rejected")) :drift-limit 3600000"#
        let program = ShopEvents.program(steps: Self.steps(spin: spin), options: options)
        try self.folder.write(SlowFunction.definition + program, to: "job.fl")
    }

    private func expectAllOnce(sourceLocation: SourceLocation = #_sourceLocation) throws {
        let expected = self.events.results(size: 300_000, slide: 60_000).count
        let lines = try self.folder.lines()
        #expect(lines.count == expected, sourceLocation: sourceLocation)
        #expect(Set(lines).count == expected, sourceLocation: sourceLocation)
        let rejected = try self.folder.lines(of: "rejected")
        for part in 0..<4 {
            let count = rejected.count { $0.contains(#""record":"broken \#(part)""#) }
            #expect(count == 1, "\(rejected)", sourceLocation: sourceLocation)
        }
    }

    @Test(arguments: [("2", "2"), ("3", "4"), ("2", "5")])
    func `a stream on several processes has the same output and counts as on one process`(
        processes: String,
        parallelism: String
    ) throws {
        try self.folder.write(ShopEvents.program(options: ":on-error 'skip"), to: "job.fl")

        let summary = try self.folder.summary("--processes", processes, "--parallelism", parallelism)

        #expect(try self.folder.lines() == self.events.results(size: 300_000, slide: 60_000))
        #expect(summary.inputRecords == 10_000)
        #expect(summary.outputRecords == self.events.results(size: 300_000, slide: 60_000).count)
    }

    @Test(arguments: [["--unaligned-after", "never"], ["--unaligned-after", "1ms"]])
    func `a stream resumes from its newest checkpoint when its processes are killed in turn`(
        unaligned: [String]
    ) throws {
        try self.write(spin: 1_000)
        let arguments = ["run", "job.fl", "--processes", "3", "--parallelism", "3"] + Self.state + unaligned
        let process = try WeirProcess(arguments, in: self.folder)
        for round in 0..<3 {
            let known = self.newestCheckpoint
            try process.wait(until: "round \(round): a checkpoint is complete") {
                self.newestCheckpoint > known && process.children.count == 2
            }
            kill(process.children[round % 2], SIGKILL)
        }

        let outcome = try process.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        expect(
            outcome.notes,
            contains: ["was terminated by signal 9 (Killed); the stream resumes from its newest checkpoint"]
        )
        try self.expectAllOnce()
    }

    private var newestCheckpoint: Int {
        let names = (self.folder.names(in: "state/shop") ?? []).filter { $0.hasSuffix("/manifest") }
        return names.compactMap { Int($0.dropFirst("checkpoint-".count).dropLast("/manifest".count)) }.max() ?? 0
    }

    @Test func `one process can resume from a checkpoint of three processes, and vice versa`() throws {
        try self.write(spin: 1_000)
        for (round, processes) in ["3", "1", "2"].enumerated() {
            let resumes = round == 0 ? [] : ["--resume"]
            let arguments = ["run", "job.fl", "--processes", processes, "--parallelism", "3"] + Self.state + resumes
            let process = try WeirProcess(arguments, in: self.folder)
            let known = self.newestCheckpoint
            try process.wait(until: "a checkpoint is complete") { self.newestCheckpoint > known }
            process.send(round == 1 ? SIGTERM : SIGKILL)
            _ = try process.wait()
        }
        try self.write(spin: 1)

        let outcome = try self.folder.run("--state", "state", "--resume", "--processes", "2", "--parallelism", "4")

        #expect(outcome.code == 0, "\(outcome.notes)")
        try self.expectAllOnce()
    }

    @Test func `a stream resumes without a process that is frozen`() throws {
        try self.write(spin: 1_000)
        let arguments = ["run", "job.fl", "--processes", "2", "--parallelism", "2"] + Self.state
        let process = try WeirProcess(arguments, in: self.folder)
        try process.wait(until: "a checkpoint is complete") { self.newestCheckpoint > 0 }
        for child in process.children { kill(child, SIGSTOP) }

        let outcome = try process.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        expect(
            outcome.notes,
            contains: ["the peer sent nothing for 15 s", "the stream resumes from its newest checkpoint"]
        )
        try self.expectAllOnce()
    }

    @Test func `a resumed stream keeps its parallelism unless another is requested`() throws {
        let folder = self.folder
        func parallelism() throws -> String? {
            let outcome = try WeirProcess(["checkpoint", "inspect", "state/shop"], in: folder).wait()
            #expect(outcome.code == 0, "\(outcome.notes)")
            return outcome.results.split(separator: "\n").last { $0.contains("at parallelism") }
                .map { String($0.split(separator: " ").last ?? "") }
        }
        try self.write(spin: 1)
        for (options, expected) in [
            (["--parallelism", "5"], "5"), (["--resume"], "5"), (["--resume", "--parallelism", "3"], "3"),
        ] {
            let outcome = try WeirProcess(["run", "job.fl", "--processes", "2"] + Self.state + options, in: folder)
                .wait()
            #expect(outcome.code == 0, "\(outcome.notes)")

            #expect(try parallelism() == expected)
        }
    }

    @Test func `a lost process is replaced even if the path of the state directory contains dots`() throws {
        try self.write(spin: 1_000)
        let name = URL(filePath: self.folder.path).lastPathComponent
        let options = ["--state", "../\(name)/state", "--checkpoint-interval", "50ms"]
        let process = try WeirProcess(
            ["run", "job.fl", "--processes", "2", "--parallelism", "2"] + options,
            in: self.folder
        )
        try process.wait(until: "a checkpoint is complete") { self.newestCheckpoint > 0 }
        for child in process.children { kill(child, SIGKILL) }

        let outcome = try process.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        try self.expectAllOnce()
    }

    @Test func `without a state directory, the loss of a process fails the stream with advice`()
        throws
    {
        try self.write(spin: 100_000)
        let process = try WeirProcess(["run", "job.fl", "--processes", "2"], in: self.folder)
        try process.wait(until: "the other process is running") { process.children.count == 1 && self.isWriting }

        for child in process.children { kill(child, SIGKILL) }
        let outcome = try process.wait()

        #expect(outcome.code == 1)
        expect(outcome.notes, contains: ["worker 1 was terminated by signal 9 (Killed)", "--state"])
    }

    /// Whether a sink was opened.
    private var isWriting: Bool { self.folder.names(in: "out") != nil }

    @Test func `a function that fails in another process fails the stream and reports its location`() throws {
        let steps = #"(filter (lambda (e) (if (= (get e :user) "u7") (get 5 :x) true)))"#
        try self.folder.write(ShopEvents.program(steps: steps), to: "job.fl")
        // Only the second process reads anything.
        try FileManager.default.removeItem(atPath: self.folder.file("in"))
        try self.folder.write("", to: "in/a.jsonl")
        try self.folder.write(self.events.lines, to: "in/b.jsonl")

        let outcome = try self.folder.run("--processes", "2", "--parallelism", "2")

        #expect(outcome.code == 1)
        expect(outcome.notes, contains: ["of in/b.jsonl, offset", "job.fl:"])
    }

    @Test func `results of all processes appear on standard output as whole lines`() throws {
        let program = ShopEvents.program(options: ":on-error 'skip")
            .replacing(#"(distributed-path "out")"#, with: "(stdout)")
        try self.folder.write(program, to: "job.fl")

        let outcome = try self.folder.run("--processes", "2", "--quiet")

        #expect(outcome.code == 0, "\(outcome.notes)")
        let lines = outcome.results.split(separator: "\n").map { String($0) }
        #expect(lines.sorted() == self.events.results(size: 300_000, slide: 60_000))
    }
}
