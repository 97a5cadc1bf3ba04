import Foundation
import Testing

/// Streams with unaligned checkpoints, which do not wait for records in flight between stages.
@Suite struct UnalignedRunTests {
    private let folder: TemporaryFolder
    private let events = ShopEvents(count: 10_000, seed: 13)

    /// Returns steps that number the events of each user, so slowly that many records are always in flight.
    private static func steps(spin: Int) -> String {
        """
        (process :user
          (on-event (lambda (e)
            (let ((n (inc (or state 0))))
              (set-state n)
              (spin \(spin))
              (emit (assoc e :spent n))))))
        """
    }

    private static let options = ["--state", "state", "--checkpoint-interval", "20ms", "--unaligned-after", "1ms"]

    init() throws {
        self.folder = try TemporaryFolder()
        // There are malformed lines in the middle and at the end.
        let lines = self.events.lines.split(separator: "\n")
        let parts = [
            Array(lines.prefix(5_000)), ["broken 1", "broken 2"], Array(lines.dropFirst(5_000)), ["broken 3"],
        ]
        try self.folder.write(parts.joined().map { $0 + "\n" }.joined(), to: "in/events.jsonl")
    }

    private func write(spin: Int) throws {
        let options = #":on-error (dead-letter (distributed-path "rejected"))"#
        let program = ShopEvents.program(steps: Self.steps(spin: spin), options: options)
        try self.folder.write(SlowFunction.definition + program, to: "job.fl")
    }

    /// The manifests of the checkpoints that contain in-flight records.
    private var unaligned: Set<String> {
        let names = (self.folder.names(in: "state/shop") ?? []).filter { $0.hasSuffix("/manifest") }
        return Set(
            names.filter { name in
                guard let bytes = try? self.folder.read("state/shop/\(name)") else { return false }
                return String(decoding: bytes, as: UTF8.self).contains("piece channels/")
            }
        )
    }

    private func killAfterUnaligned(_ options: String...) throws {
        let process = try WeirProcess(["run", "job.fl"] + Self.options + options, in: self.folder)
        let known = self.unaligned
        try process.wait(until: "an unaligned checkpoint contains in-flight records") {
            !self.unaligned.subtracting(known).isEmpty
        }
        process.send(SIGKILL)
        _ = try process.wait()
    }

    @Test(arguments: [("1", 2_000), ("3", 8_000)])
    func `in-flight records are neither lost nor duplicated when the process is killed`(
        parallelism: String,
        spin: Int
    ) throws {
        try self.write(spin: spin)
        for round in 0..<3 {
            try self.killAfterUnaligned("--parallelism", parallelism, round == 0 ? "--quiet" : "--resume")
        }
        try self.write(spin: 1)

        let outcome = try self.folder.run("--state", "state", "--resume", "--keep-state", "--parallelism", parallelism)

        #expect(outcome.code == 0, "\(outcome.notes)")
        let expected = self.events.numbered.results(size: 300_000, slide: 60_000)
        #expect(try self.folder.lines().sorted() == expected)
        let rejected = try self.folder.lines(of: "rejected")
        for number in 1...3 {
            #expect(rejected.count { $0.contains(#""record":"broken \#(number)""#) } == 1, "\(rejected)")
        }
    }

    /// After the restart, a subtask that had finished reads the remaining input, although its channel had reached the
    /// final watermark.
    @Test func `no record becomes late because another subtask had finished its split`() throws {
        let program = """
            \(SlowFunction.definition)
            (define-stream-processor counts
              :source (distributed-files "parts/*")
              :sink (distributed-path "out" :format 'json)
              :late (distributed-path "late" :format 'json)
              :time :ts
              (process :k (on-event (lambda (e) (do (spin SPIN) (emit e)))))
              (window (tumbling-window "1 s") (group-by :k (aggregate :n (count)))))
            """
        for part in 0..<3 {
            let lines = (0..<2_000).map { #"{"ts":\#(($0 * 3 + part) * 10),"k":"k\#($0 % 7)"}"# + "\n" }
            try self.folder.write(lines.joined(), to: "parts/\(part).jsonl")
        }
        try self.folder.write(program.replacingOccurrences(of: "SPIN", with: "8000"), to: "job.fl")
        let process = try WeirProcess(["run", "job.fl", "--parallelism", "2"] + Self.options, in: self.folder)
        try process.wait(until: "there is a checkpoint") {
            (self.folder.names(in: "state/counts") ?? []).contains { $0.hasSuffix("/manifest") }
        }
        process.send(SIGKILL)
        _ = try process.wait()
        try self.folder.write(program.replacingOccurrences(of: "SPIN", with: "1"), to: "job.fl")

        let outcome = try self.folder.run("--state", "state", "--resume", "--keep-state", "--parallelism", "2")

        #expect(outcome.code == 0, "\(outcome.notes)")
        let counts = try self.folder.lines().compactMap { line in
            line.split(separator: ",").first { $0.hasPrefix(#""n":"#) }.flatMap { Int($0.dropFirst(4)) }
        }
        #expect(counts.reduce(0, +) == 6_000)
        #expect(try self.folder.lines(of: "late").isEmpty)
    }

    @Test(arguments: [
        ["--parallelism", "1"], ["--parallelism", "3", "--drain"], ["--parallelism", "4", "--processes", "2"],
    ])
    func `a stream resumes from an unaligned checkpoint at another parallelism`(options: [String]) throws {
        try self.write(spin: 2_000)
        try self.killAfterUnaligned("--parallelism", "2", "--retained-checkpoints", "1")
        try self.write(spin: 1)

        let resuming = ["run", "job.fl", "--state", "state", "--resume", "--keep-state"]
        let outcome = try WeirProcess(resuming + options, in: self.folder).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        expect(outcome.notes, contains: ["in-flight records are processed at parallelism 2 first"])
        #expect(try self.folder.lines().sorted() == self.events.numbered.results(size: 300_000, slide: 60_000))
        #expect(try self.folder.lines(of: "rejected").count == 3)
    }

    @Test func `another job cannot start from an unaligned checkpoint at another parallelism`() throws {
        try self.write(spin: 2_000)
        try self.killAfterUnaligned("--parallelism", "2", "--retained-checkpoints", "1")

        let outcome = try self.folder.run("--state", "other", "--from", "state", "--parallelism", "3", "--overwrite")

        #expect(outcome.code == 1)
        expect(
            outcome.notes,
            contains: ["can only be restored at its original parallelism, 2", "--parallelism 2", "savepoint"]
        )
    }
}
