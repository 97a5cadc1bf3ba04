import ClusterService
import Foundation
import JobExecution
import Testing

@testable import ProgramRuntime

/// Programs that use the forms of a cluster without having one.
@Suite struct ClusterOfOneTests {
    private static let countRuns = """
        (define-raft-node settings :election-timeout 60000 :heartbeat-interval 50)
        (define runs (+ 1 (or (raft:read settings "runs") 0)))
        (raft:propose settings {:operation 'set :key "runs" :value runs})
        (println runs)
        """

    private static func run(_ text: String, _ options: RunOptions = RunOptions()) throws -> Recorder {
        let recorder = Recorder()
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: recorder)
        if case .finished = outcome {} else { Issue.record("\(outcome)") }
        return recorder
    }

    private static func failure(of text: String, _ options: RunOptions = RunOptions()) throws -> String {
        let outcome = try MemoryCluster.outcome(of: text, options: options, observer: Recorder())
        return if case .failed(let reason) = outcome { reason } else { "" }
    }

    @Test func `the program is the only node and the leader, and hooks do not keep it running`() throws {
        let run = try Self.run(
            """
            (cluster:on-node-join (lambda (node) (println "joined")))
            (println (cluster:node-count) (count (cluster:nodes)) (= (cluster:self) (cluster:leader)))
            """
        )

        #expect(run.lines == ["1 1 true"])
    }

    @Test func `a Raft node is restored, changed and persisted`() throws {
        let run = try Self.run(
            """
            (define-raft-node settings :restore (lambda () {:n 1}) :persist (lambda (state) (println (get state "n"))))
            (raft:propose settings {:operation 'cas :key "n" :expected 1 :value 2})
            (println (raft:propose settings {:operation 'cas :key "n" :expected 1 :value 3}))
            """
        )

        #expect(run.lines == ["2", "false"])
    }

    @Test func `a state directory keeps a Raft node between runs`() throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-groups-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // harmless: the directory is temporary
        var options = RunOptions()
        options.streaming.stateDirectory = directory

        let runs = try (0..<2).map { _ in try Self.run(Self.countRuns, options) }

        #expect(runs.flatMap(\.lines) == ["1", "2"])
        #expect(runs.flatMap(\.notes).isEmpty)
    }

    @Test func `an actor is spawned on the only node without a warning`() throws {
        let run = try Self.run(
            """
            (define-distributed-actor echo (receive ((ping reply-to) (! reply-to "pong"))))
            (println (await (? (spawn-actor echo :node (cluster:self)) ping)))
            """
        )

        #expect(run.lines == ["pong"])
        #expect(run.notes.isEmpty)
    }

    @Test func `the number of groups has the limit of a cluster`() throws {
        let failure = try Self.failure(of: #"(for-each (lambda (n) (raft:node (str "g" n))) (range 65))"#)

        #expect(failure.contains("the limit is 64 groups"))
    }

    @Test func `a program cannot join a cluster after it has used a Raft node of its own`() throws {
        var options = RunOptions()
        options.joining = UnreachableCluster()

        let failure = try Self.failure(of: #"(define-raft-node settings) (cluster:join "shop")"#, options)

        #expect(failure.contains("move cluster:join before define-raft-node"))
    }

    @Test(arguments: ["(cluster:nodes)", "(define-raft-node settings)"])
    func `a program in a worker process is not a cluster of one`(program: String) throws {
        var options = RunOptions()
        options.actors = .nowhere("")

        #expect(try Self.failure(of: program, options).contains("a worker process"))
    }
}

private struct UnreachableCluster: ClusterJoining {
    func join(
        _ wish: JoinParameters,
        log: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) -> any ClusterMembership { throw .node("no seed is responding") }
}
