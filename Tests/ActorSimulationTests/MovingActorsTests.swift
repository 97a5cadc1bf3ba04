import ActorsCore
import CoreTypes
import Engine
import Testing

/// Tests rebalancing of keys under load, with each node learning of the change at a different time.
@Suite struct MovingActorsTests {
    private static let program = """
        (define-distributed-actor judge :placement 'keyed :durable false :state {}
          (receive
            ((number from n) (when (<= n (get state from -1)) (println "twice or late"))
                             (become (assoc state from n :count (inc (get state :count 0)))))
            ((total) (println (get state :count 0)))))
        (define-distributed-actor sender :state 0
          (receive
            ((next from) (for (key (range \(Cluster.keyCount))) (! (actor judge key) (number from state))) (become (inc state)))
            ((close) (for (key (range \(Cluster.keyCount))) (! (actor judge key) (total))))))
        """

    /// Three simulated nodes, connected by links that delay batches but keep their order.
    private final class Cluster {
        private final class Node {
            var actors: TransientActors

            init(_ actors: consuming TransientActors) { self.actors = actors }
        }

        static let keyCount = 12
        static let numbers: [UInt32] = [1, 2, 3]

        var random: SplitMix64
        private var nodes: [Node] = []
        private var now: Int64 = 0

        /// The batches in flight and their arrival times, by sender and receiver.
        private var links: [[UInt32]: [(time: Int64, batch: [UInt8])]] = [:]
        private var event: [(time: Int64, node: UInt32, owners: [UInt32])] = []
        private(set) var lines: [String] = []

        init(_ program: SimulatedProgram, seed: UInt64) throws {
            self.random = SplitMix64(seed: seed)
            let setting = ActorShard.Setting(program: "test.fl", limits: MachineLimits())
            for node in Self.numbers {
                self.nodes.append(Node(TransientActors(program.actors, setting, seed: UInt64(node)) { false }))
                self.notify(node, owners: [1, 2, 1, 2])
                self.step(node, [], [Signal.message(.spawn(nil)).message(to: Self.sender(on: node)).row])
            }
        }

        private static func sender(on node: UInt32) -> TransientID {
            TransientID(type: 1, key: ValueCodec.encoding(ofText: "sender@\(node)"))
        }

        func send(_ message: [UInt8], on node: UInt32) {
            self.step(node, [], [TransientMessage(to: Self.sender(on: node), message).row])
        }

        /// Reassigns the keys at random.
        ///
        /// Each node is notified within `milliseconds`.
        func share(within milliseconds: Int) {
            let owners = (0..<4).map { _ in Self.numbers[self.random.next(in: 0..<3)] }
            for node in Self.numbers {
                self.event.append((self.now + Int64(self.random.next(in: 0..<milliseconds)), node, owners))
            }
        }

        func pass(_ milliseconds: Int64) {
            self.now += milliseconds
            for (time, node, owners) in self.event where time <= self.now { self.notify(node, owners: owners) }
            self.event.removeAll { $0.time <= self.now }
            for node in Self.numbers {
                var batches: [[UInt8]] = []
                for other in Self.numbers {
                    while let first = self.links[[other, node]]?.first, first.time <= self.now {
                        batches.append(first.batch)
                        self.links[[other, node]]?.removeFirst()
                    }
                }
                self.step(node, [], batches)
            }
        }

        private func notify(_ node: UInt32, owners: [UInt32]) {
            let nodes = ActorNodes(up: Self.numbers, names: [:])
            self.step(node, [.homes(TransientPlacement(itself: node, nodes: nodes, owners: owners))], [])
        }

        private func step(_ number: UInt32, _ inputs: [TransientActors.Input], _ batches: [[UInt8]]) {
            let (node, moment) = (
                self.nodes[Int(number) - 1], TransientActors.Moment(now: self.now, version: 0, ClauseContext())
            )
            var effects = node.actors.step(inputs, batches, at: moment)
            while node.actors.hasWork { effects += node.actors.step([], [], at: moment) }
            for effect in effects {
                if case .line(let line) = effect { self.lines.append(String(decoding: line.text, as: UTF8.self)) }
                guard case .node(let other, let batch) = effect else { continue }
                self.links[[number, other], default: []].append((self.now + Int64(self.random.next(in: 0..<40)), batch))
            }
        }
    }

    /// Returns the printed lines and the number of messages sent to each judge.
    private static func run(seed: UInt64, lag: Int, roundsBetween: Int) throws -> (lines: [String], sentCount: Int) {
        let cluster = try Cluster(try SimulatedProgram(self.program), seed: seed)
        let messages = try Cluster.numbers.map { try SimulatedProgram.encoded("'(next \($0))") }
        let roundCount = 3 * roundsBetween
        for round in 0..<roundCount {
            if round % roundsBetween == 5 { cluster.share(within: lag) }
            for (node, message) in zip(Cluster.numbers, messages) { cluster.send(message, on: node) }
            cluster.pass(25)
        }
        for _ in 0..<200 { cluster.pass(50) }
        cluster.send(try SimulatedProgram.encoded("'(close)"), on: 1)
        cluster.pass(50)
        return (cluster.lines, roundCount * messages.count)
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func `no message is lost, duplicated or reordered if nodes agree on owners quickly`(seed: UInt64) throws {
        let (lines, sentCount) = try Self.run(seed: seed, lag: 150, roundsBetween: 90)

        #expect(lines == Array(repeating: "\(sentCount)", count: Cluster.keyCount), "seed \(seed): \(lines.prefix(14))")
    }

    @Test(arguments: 0..<10 as Range<UInt64>, [[2_500, 110], [150, 10], [150, 40], [600, 30]])
    func `no message is duplicated or reordered if nodes agree slowly or keys move again soon`(
        seed: UInt64,
        times: [Int]
    ) throws {
        let (lines, sentCount) = try Self.run(seed: seed, lag: times[0], roundsBetween: times[1])

        let totals = lines.compactMap { Int($0) }
        #expect(!lines.contains("twice or late"), "seed \(seed)")
        #expect(totals.count == Cluster.keyCount && totals.allSatisfy { $0 <= sentCount }, "seed \(seed): \(totals)")
    }
}
