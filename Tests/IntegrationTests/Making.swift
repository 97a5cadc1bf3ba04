import Foundation
import Testing

/// Helpers that write and run programs.
extension TemporaryFolder {
    /// Writes a job `job.fl` that reads `in/*` and writes `out`.
    func writeJob(
        map: String,
        reduce: String? = "(emit key (sum values))",
        options: String = "",
        definitions: String = "",
        input: String = "in/*",
        sink: String = ""
    ) throws {
        let reduction = reduce.map { "  :reduce (lambda (key values) \($0))\n" } ?? ""
        try self.write(
            """
            \(definitions)
            (define-mapreduce job
              :input (distributed-files "\(input)")
              :output (distributed-path "out" \(sink))
              :map (lambda (line) \(map))
            \(reduction)  :partitions 2 \(options))
            """,
            to: "job.fl"
        )
    }

    /// Writes a job that counts words separated by white space.
    func writeWordCount(input: String = "in/*", sink: String = "") throws {
        try self.writeJob(
            map: #"(for (word (split line #"\s+")) (emit word 1))"#,
            options: ":combiner sum",
            input: input,
            sink: sink
        )
    }

    /// Runs `weir run job.fl` to completion.
    func run(
        _ arguments: String...,
        prefix: [String] = [],
        environment: [String: String] = [:]
    ) throws -> WeirProcess.Outcome {
        try WeirProcess(["run", "job.fl"] + arguments, in: self, prefix: prefix, environment: environment).wait()
    }

    /// Runs the job, which must succeed.
    @discardableResult
    func summary(_ arguments: String..., sourceLocation: SourceLocation = #_sourceLocation) throws -> RunSummary.Job {
        try self.summary(arguments, sourceLocation: sourceLocation)
    }

    @discardableResult
    func summary(_ arguments: [String], sourceLocation: SourceLocation = #_sourceLocation) throws -> RunSummary.Job {
        let outcome = try WeirProcess(["run", "job.fl", "--json"] + arguments, in: self).wait()
        #expect(outcome.code == 0, "\(outcome.notes)", sourceLocation: sourceLocation)
        return try #require(try outcome.report().jobs.first, sourceLocation: sourceLocation)
    }

    /// Whether the run left neither output nor temporary files.
    var isWithoutOutput: Bool { self.names(in: "out") == nil }
}

/// The function `(spin n)`, which slows down programs that a test interrupts.
///
/// Each unit of `n` takes about a third of a microsecond.
enum SlowFunction {
    #if DEBUG
    private static let factor = 1
    #else
    /// The number of steps that an optimised build runs in the time of one debug step.
    private static let factor = 16
    #endif

    /// The comparison with a float keeps the loop slow in native code too.
    static let definition = """
        (define count-down (lambda (n) (if (= n 0.0) true (count-down (- n 1)))))
        (define spin (lambda (n) (count-down (* \(Self.factor) n))))

        """
}

/// Checks that `text` contains each of `pieces`.
func expect(
    _ text: String,
    contains pieces: [String],
    sourceLocation: SourceLocation = #_sourceLocation
) {
    for piece in pieces {
        #expect(text.contains(piece), "'\(piece)' is missing in: \(text)", sourceLocation: sourceLocation)
    }
}
