import CoreTypes
import SeedKit
import Testing

@testable import JobsCore

/// Workers that grow towards their demands, and use as much as their parts allow.
private struct Node {
    static let budget: Int64 = 1 << 30
    static let overhead: Int64 = 16 << 20

    var division = MemoryDivision(budgetBytes: Node.budget, plannedBytes: Node.budget / 2)
    var workers: [Int: (demand: Int64, planned: Int64, used: Int64, isFixed: Bool)] = [:]
    var decision = MemoryDivision.Decision()
    var now = Duration.zero

    var usedBytes: Int64 { self.workers.values.reduce(0) { $0 + $1.used } }

    mutating func add(_ id: Int, demand: Int64, streams: Int64 = 1, isFixed: Bool = false) {
        self.workers[id] = (demand, streams * Self.budget / 2, 0, isFixed)
    }

    mutating func run(seconds: Int) {
        for _ in 0..<10 * seconds {
            let samples = self.workers.map { MemoryDivision.Sample(id: $0, usedBytes: $1.used, isFixed: $1.isFixed) }
            self.decision = self.division.step(samples, otherBytes: 0, now: self.now)
            for (id, worker) in self.workers {
                let limit = Int64(Double(worker.planned) * (self.decision.parts[id] ?? 0)) + Self.overhead
                self.workers[id]?.used = min(worker.demand, limit, worker.used + (10 << 20))
            }
            self.now += .milliseconds(100)
        }
    }
}

@Suite struct MemoryDivisionTests {
    @Test func `a large job keeps its planned memory beside many small ones`() {
        var node = Node()
        for id in 1...10 { node.add(id, demand: 5 << 20) }
        node.run(seconds: 5)

        node.add(0, demand: .max)
        node.run(seconds: 10)

        #expect(node.decision.parts[0] == 1)
    }

    @Test func `a job gets its memory back when the others end`() {
        var node = Node()
        for id in 0..<8 { node.add(id, demand: .max) }
        node.run(seconds: 10)
        let shared = node.decision.parts[0] ?? 1

        node.workers = node.workers.filter { $0.key == 0 }
        node.run(seconds: 1)

        #expect(shared < 0.25)
        #expect(node.decision.parts[0] == 1)
    }

    @Test func `a job with its own limit is not reduced, and can leave no room for another`() {
        var node = Node()
        node.add(0, demand: Node.budget, streams: 2, isFixed: true)

        node.run(seconds: 20)

        #expect(node.decision.parts[0] == 1)
        #expect(node.decision.spareWorkers == 0)
    }

    @Test func `many small workers that all grow stay within the budget`() {
        var node = Node()
        for id in 0..<50 { node.add(id, demand: 5 << 20) }
        node.run(seconds: 5)

        for id in 0..<50 { node.workers[id]?.demand = .max }
        node.run(seconds: 10)

        #expect(node.usedBytes <= Node.budget)
    }

    @Test func `small workers are admitted only while all of them could spill`() {
        var division = Node().division
        let samples = (0..<56).map { MemoryDivision.Sample(id: $0, usedBytes: 5 << 20) }

        let decisions = [0, 5].map { division.step(samples, otherBytes: 0, now: .seconds($0)) }

        #expect(decisions[1].spareWorkers == 0)
    }

    @Test func `an exceeded budget is reported every ten minutes`() {
        var division = Node().division

        let reports = [1, 2, 601].map { division.step([], otherBytes: 2 << 30, now: .seconds($0)).excessiveBytes }

        #expect(reports == [2 << 30, nil, 2 << 30])
    }

    @Test(arguments: Seeds.first(8)) func `admitted workers settle within the budget`(seed: UInt64) {
        var (node, random) = (Node(), SplitMix64(seed: seed))
        node.run(seconds: 1)

        for id in 0..<30 {
            if node.decision.spareWorkers > 0 {
                node.add(id, demand: (4 << 20) << Int64(random.next() % 10), streams: random.next() % 4 == 0 ? 3 : 1)
            }
            if random.next() % 3 == 0 { node.workers[Int(random.next() % UInt64(id + 1))] = nil }
            node.run(seconds: 15)

            #expect(node.usedBytes <= Node.budget)
        }
    }
}
