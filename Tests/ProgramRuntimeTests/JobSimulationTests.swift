import ConnectorCatalog
import FluentSyntax
import Foundation
import JobExecution
import JobsCore
import SeedKit
import Testing

@testable import ProgramRuntime

@Suite struct JobSimulationTests {
    private final class Directory {
        let path = NSTemporaryDirectory() + "simulation-\(UUID().uuidString)"

        init(_ files: [String]) throws {
            try FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
            for (number, text) in files.enumerated() {
                try text.write(toFile: "\(self.path)/\(number).txt", atomically: true, encoding: .utf8)
            }
        }

        deinit { try? FileManager.default.removeItem(atPath: self.path) }
    }

    private static let files = (0..<9).map { file in
        (0..<400).map { "w\($0 * file % 90) all \($0)\n" }.joined()
    }

    private static func simulation(of options: String, in directory: Directory) throws -> JobSimulation {
        let text = """
            (define-mapreduce job
              :input (distributed-files "\(directory.path)/*.txt")
              :output (distributed-path "\(directory.path)/out")
              \(options))
            """
        let program = try #require(Frontend.check(SourceFile(name: "test.fl", text: text)).program)
        var options = RunOptions()
        options.settings.parallelism = 6
        let local = LocalProgram(
            program,
            connectors: ConnectorCatalog.standard,
            options: options,
            observer: Recorder()
        )
        return try #require(try local.simulations().get().jobs.first)
    }

    private static func run(_ simulation: JobSimulation, seed: UInt64) throws -> JobSimulation.Trial {
        var settings = SimulatedJob.Settings()
        settings.seed = seed
        return try simulation.run(settings, expecting: try simulation.undisturbedResult())
    }

    @Test(arguments: Seeds.first(14))
    func `word counts are correct despite injected failures`(seed: UInt64) throws {
        let directory = try Directory(Self.files)
        let simulation = try Self.simulation(
            of: """
                :map (lambda (line) (for (word (split line " ")) (emit word 1)))
                  :combiner sum
                  :reduce (lambda (word counts) (emit word (sum counts)))
                """,
            in: directory
        )

        let trial = try Self.run(simulation, seed: seed)

        #expect(trial.outcome.summary.state == .finished, "\(trial.outcome.summary.failure)")
        #expect(trial.difference.isEmpty, "\(trial.difference)")
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).count == Self.files.count)
    }

    @Test(arguments: Seeds.first(7))
    func `rejected records are also written exactly once`(seed: UInt64) throws {
        let directory = try Directory(Self.files)
        let simulation = try Self.simulation(
            of: """
                :map (lambda (line) (emit (/ 1 (- (string->number (last (split line " "))) 7)) 1))
                  :on-error (dead-letter (distributed-path "\(directory.path)/dead"))
                """,
            in: directory
        )

        let trial = try Self.run(simulation, seed: seed)

        #expect(trial.outcome.summary.state == .finished, "\(trial.outcome.summary.failure)")
        #expect(trial.outcome.summary.rejectedRecords == Int64(Self.files.count))
        #expect(trial.difference.isEmpty, "\(trial.difference)")
    }

    @Test func `a result that depends on the order of records is detected`() throws {
        let directory = try Directory(Self.files)
        let simulation = try Self.simulation(
            of: """
                :map (lambda (line) (emit (first (split line " ")) line))
                  :reduce (lambda (word lines) (emit word (first lines)))
                """,
            in: directory
        )

        let differing = try (0..<UInt64(5)).filter { try !Self.run(simulation, seed: $0).difference.isEmpty }

        #expect(!differing.isEmpty)
    }

    @Test func `equal seeds give equal runs`() throws {
        let directory = try Directory(Self.files)
        let simulation = try Self.simulation(of: ":map (lambda (line) (emit line 1))", in: directory)

        let (first, second) = (try Self.run(simulation, seed: 3).outcome, try Self.run(simulation, seed: 3).outcome)

        #expect(first.stepCount == second.stepCount && first.lostWorkers == second.lostWorkers)
        #expect(first.lostWorkers > 0)
    }

    @Test func `a result difference lists missing and surplus lines, and recognises rounding`() {
        let difference = ResultDifference(["a 1", "b 2", "b 2", "c 3"], ["a 1", "b 2", "d 4"])
        let rounding = ResultDifference(["mean\t0.30000000000000004"], ["mean\t0.3"])

        #expect(difference.missing == ["b 2", "c 3"] && difference.surplus == ["d 4"] && difference.count == 3)
        #expect(!difference.isRounding && rounding.isRounding)
        #expect(!ResultDifference(["x 1"], ["x 2"]).isRounding)
        #expect(!ResultDifference(["at 1700000000000"], ["at 1700000000001"]).isRounding)
        #expect(ResultDifference(["x"], ["x"]).isEmpty)
    }
}
