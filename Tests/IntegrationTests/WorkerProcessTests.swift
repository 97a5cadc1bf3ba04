import Foundation
import Testing

/// Jobs over several worker processes: `weir run --processes`.
@Suite struct WorkerProcessTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        for file in 0..<6 {
            let text = (0..<3_000).map { "word-\($0 % 500) again file-\(file)\n" }.joined()
            try self.folder.write(text, to: "in/\(file)")
        }
    }

    @Test func `a word count on three processes has the same output and counts as on one process`() throws {
        try self.folder.writeWordCount()
        let alone = try self.folder.summary()
        let expected = try self.folder.lines()

        let summary = try self.folder.summary("--processes", "3", "--overwrite")

        #expect(try self.folder.lines() == expected)
        #expect(summary.inputBytes == alone.inputBytes)
        #expect(summary.inputRecords == alone.inputRecords)
        #expect(summary.mappedPairs == alone.mappedPairs)
        #expect(summary.reducedKeys == alone.reducedKeys)
        #expect(summary.outputRecords == alone.outputRecords)
    }

    @Test(arguments: [nil, "(emit key (sum values))"])
    func `killing workers during a job does not change its output`(reduce: String?) throws {
        try self.writeSlowJob(reduce: reduce)
        try self.folder.summary()
        let expected = try self.folder.lines()
        let process = try WeirProcess(["run", "job.fl", "--processes", "3", "--overwrite"], in: self.folder)

        try process.wait(until: "all workers compute") {
            // A job without a reduce has a subtask for each of its two partitions.
            process.children.count { Self.processorTicks(of: $0) > 20 } == (reduce == nil ? 2 : 3)
        }
        for victim in process.children.dropLast() { kill(victim, SIGKILL) }
        let outcome = try process.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        expect(outcome.notes, contains: ["was terminated by signal 9 (Killed); restarting its work"])
        #expect(try self.folder.lines() == expected)
    }

    @Test func `input on which three workers die in a row fails the job and is reported`() throws {
        try FileManager.default.removeItem(atPath: self.folder.file("in"))
        try self.folder.write("poison\n", to: "in/only")
        try self.writeSlowJob(reduce: nil, rounds: 900_000_000_000)
        let arguments = ["run", "job.fl", "--processes", "1", "--step-limit", "1000000000000"]
        let process = try WeirProcess(arguments, in: self.folder)

        for attempt in 1...3 {
            try process.wait(until: "a worker reads") { self.hasPart(ofAttempt: attempt) && !process.children.isEmpty }
            // The split is attributed to the worker only after its first block.
            try process.wait(until: "the worker computes") { Self.processorTicks(of: process.children.first) > 20 }
            for child in process.children { kill(child, SIGKILL) }
        }
        let outcome = try process.wait()

        #expect(outcome.code == 1)
        expect(
            outcome.notes,
            contains: [
                "3 worker processes were lost while processing the same input: in/only, in the records "
                    + "starting at byte 0"
            ]
        )
        #expect(self.folder.isWithoutOutput)
    }

    @Test func `no worker outlives a run that was killed`() throws {
        try self.writeSlowJob(reduce: nil, rounds: 900_000_000_000)
        let arguments = ["run", "job.fl", "--processes", "2", "--step-limit", "1000000000000"]
        let process = try WeirProcess(arguments, in: self.folder)
        try process.wait(until: "the workers are running") { process.children.count == 2 && self.isWriting }
        let workers = process.children

        process.send(SIGKILL)
        _ = try process.wait()

        let deadline = ContinuousClock.now + .seconds(WeirProcess.secondsLimit)
        while workers.contains(where: { kill($0, 0) == 0 }), ContinuousClock.now < deadline { poll(nil, 0, 2) }
        #expect(workers.allSatisfy { kill($0, 0) != 0 })
    }

    @Test(arguments: [(SIGINT, 130), (SIGTERM, 143)])
    func `a signal cancels the run, its workers and their output`(signal: Int32, code: Int) throws {
        try self.writeSlowJob(reduce: nil, rounds: 900_000_000_000)
        let arguments = ["run", "job.fl", "--processes", "2", "--step-limit", "1000000000000"]
        let process = try WeirProcess(arguments, in: self.folder)
        try process.wait(until: "the workers are running") { process.children.count == 2 && self.isWriting }

        process.send(signal)
        let outcome = try process.wait()

        #expect(Int(outcome.code) == code)
        #expect(self.folder.isWithoutOutput)
    }

    @Test func `values that a program computes at run time are available to its workers`() throws {
        try self.folder.write(
            """
            (define factors (map (lambda (x) (* 2 x)) [1 2 3]))
            (define scaled (lambda (x) (* x (sum factors))))
            (define-mapreduce job
              :input (distributed-files "in/0")
              :output (distributed-path "out")
              :map (lambda (line) (emit (param "name") (scaled 1)))
              :reduce (lambda (key values) (emit key (sum values))))
            """,
            to: "job.fl"
        )

        try self.folder.summary("--processes", "2", "-D", "name=x")

        #expect(try self.folder.lines() == ["x\t36000"])
    }

    /// Writes a job that spins for `rounds` rounds on each line.
    private func writeSlowJob(reduce: String?, rounds: Int = 400) throws {
        try self.folder.writeJob(
            map: "(do (spin \(rounds)) (emit line 1))",
            reduce: reduce,
            definitions: SlowFunction.definition
        )
    }

    /// Whether a run is in progress.
    private var isWriting: Bool {
        self.folder.names(in: "out")?.contains { $0.hasPrefix(".weir-tmp-") } == true
    }

    private func hasPart(ofAttempt attempt: Int) -> Bool {
        self.folder.names(in: "out")?.contains { $0.hasSuffix(".a\(attempt)") } == true
    }

    /// Returns the processor time of a process, in hundredths of a second.
    private static func processorTicks(of process: Int32?) -> Int {
        guard let process, let text = try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8),
            let end = text.lastIndex(of: ")")
        else { return 0 }
        return Int(text[end...].split(separator: " ")[12]) ?? 0
    }
}
