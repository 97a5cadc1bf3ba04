import ClusterService
import DataCore
import DataService
import JobExecution
import Synchronization
import Testing

@testable import ProgramRuntime

/// Tests of jobs that are replayed on another node after the first node was lost.
@Suite struct ReplayedProgramTests {
    /// The log as seen by a node that crashes during a given transaction, before it receives the response.
    final class DyingLog: DataLog {
        private let log: LocalDataLog
        private let left: Atomic<Int>

        init(_ log: LocalDataLog, with transaction: Int) {
            self.log = log
            self.left = Atomic(transaction)
        }

        var isAlive: Bool { self.left.load(ordering: .relaxed) > 0 }

        func commit(_ requests: [DataRequest]) {
            for request in requests {
                let left = self.left.subtract(1, ordering: .relaxed).newValue
                if left >= 0 { self.log.commit([left > 0 ? request : DataRequest(request.transaction) { _ in }]) }
                if left <= 0 { request.give(.failure(.unknownOutcome)) }
            }
        }

        func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
            self.log.ask(query, give)
        }
        func add(_ follower: any DataFollower) { self.log.add(follower) }
        func remove(_ follower: any DataFollower) { self.log.remove(follower) }
        func show(to follower: any DataFollower) { self.log.show(to: follower) }
    }

    private func run(
        _ text: String,
        on log: DyingLog,
        epoch: UInt64,
        parameters: [String: String] = [:]
    ) throws -> (outcome: RunOutcome, lines: [String]) {
        var options = RunOptions()
        options.data = log
        options.parameters = parameters
        options.isWanted = { log.isAlive }
        options.actors = .cluster(ClusterActors(job: 1, epoch: epoch, endsWhenIdle: true, isOpen: { _ in true }))
        let observer = Recorder()
        return (try MemoryCluster.outcome(of: text, options: options, observer: observer), observer.lines)
    }

    private static let bank = """
        (define m (distributed-map "m"))
        (define q (distributed-queue "q"))
        (define id (uuid))
        (println (cas! m :a nil 500) (put! m :b 0) (put! m id 1) ((get m :none inc) 1))
        (define (transfer n)
          (distributed-transaction (lambda ()
            (update! m :b + n)
            (if (< (update! m :a - n) 0) (throw "not enough") (get m :a)))))
        (println (transfer 100) (try (transfer 450) (catch e e)) (transfer 100))
        (println (distributed-transaction (lambda () (get m :a))) (try (put! m :f (get m :none inc)) (catch _ "no value")))
        (with-lock (distributed-lock "l" :timeout 1000)
          (enqueue! q 1)
          (enqueue! q nil)
          (enqueue! q 3))
        (println (dequeue! q) (dequeue! q :wait 10) (dequeue! q) (dequeue! q))
        (println (get m :a) (get m :b) (get m id) (count (keys m)))
        """

    @Test(arguments: 1...16)
    func `each call takes effect once and returns the same result, wherever the first run crashed`(
        last: Int
    ) throws {
        let log = try LocalDataLog()
        defer { log.close() }
        _ = try self.run(Self.bank, on: DyingLog(log, with: last), epoch: 1)

        let second = try self.run(Self.bank, on: DyingLog(log, with: .max), epoch: 2)
        let third = try self.run(Self.bank, on: DyingLog(log, with: .max), epoch: 3)

        let expected = ["true nil nil 2", "400 not enough 300", "300 no value", "1 nil 3 nil", "300 200 1 3"]
        #expect(second.lines == expected, "\(second.outcome)")
        #expect(third.lines == expected, "\(third.outcome)")
    }

    @Test func `a replay that diverges fails before it changes anything, even if it catches the error`() throws {
        let text = #"(for (n [1 2]) (try (put! (distributed-map "m") (str (param "key") n) n) (catch _ nil)))"#
        let log = try LocalDataLog()
        defer { log.close() }
        _ = try self.run(text, on: DyingLog(log, with: 2), epoch: 1, parameters: ["key": "a"])

        let second = try self.run(text, on: DyingLog(log, with: .max), epoch: 2, parameters: ["key": "b"])

        #expect("\(second.outcome)".contains("its behaviour differs from the earlier run"))
        #expect(log.inspect { $0.keys(in: "map:m", prefix: []).count } == 1)
    }
}
