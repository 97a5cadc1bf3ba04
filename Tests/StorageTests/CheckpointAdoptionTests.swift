import CoreTypes
import Environment
import Testing

@testable import Storage

@Suite struct CheckpointAdoptionTests {
    @Test(arguments: 0..<UInt64(50))
    func `an adopted checkpoint is intact, and shares blobs with the previous one`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(3, &random)
        let source = try StoreWorld(states)
        let target = try StoreWorld([])

        for state in states { try target.store.adopt(state.number, from: source.store) }

        #expect(try target.store.list() == ([1, 2, 3], 3))
        for state in states {
            #expect(try state.isWhole(in: target.store), "checkpoint \(state.number), seed \(seed)")
            let digest = try source.store.manifest(state.number).digest
            #expect(target.store.holds(state.number, digest: digest))
        }
        #expect(try target.disk.list("state/job/blobs") == source.disk.list("state/job/blobs"))
    }

    @Test func `adopting a checkpoint copies the delivery records and the lineage`() throws {
        var random = SplitMix64(seed: 1)
        let source = try StoreWorld([TestState.random(1, &random)])
        try source.store.recordDelivery(of: 7, to: "output")
        _ = try source.store.lineage { "first" }
        let target = try StoreWorld([])

        try target.store.adopt(1, from: source.store)

        #expect(try target.store.deliveredCheckpoint(of: "output") == 7)
        #expect(try target.store.lineage { "second" } == "first")
    }

    @Test func `a copy of damaged counts is still known to be damaged`() throws {
        var random = SplitMix64(seed: 1)
        let source = try StoreWorld([TestState.random(1, &random)])
        try source.disk.createFile("state/job/checkpoint-1/counts").append(Array("garbage".utf8))
        let target = try StoreWorld([])

        try target.store.adopt(1, from: source.store)

        #expect(target.store.hasDamagedCounts(of: 1))
    }

    /// Crashes the adopting machine at every disk operation.
    @Test(arguments: 0..<UInt64(8))
    func `an interrupted copy leaves no partial checkpoint, and can be repeated`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(2, &random)
        let source = try StoreWorld(states)
        var operation = 1
        while true {
            let target = try StoreWorld([])
            try target.store.adopt(1, from: source.store)
            target.disk.arm(.crash(operation: operation))
            try? target.store.adopt(2, from: source.store)
            let isDone = target.disk.operationCount < operation
            target.disk.restart(losing: &random)

            for number in try target.store.list().numbers {
                #expect(try states[Int(number) - 1].isWhole(in: target.store), "operation \(operation), seed \(seed)")
            }
            try target.store.adopt(2, from: source.store)
            #expect(try states[1].isWhole(in: target.store), "retry after operation \(operation), seed \(seed)")
            if isDone { break }
            operation += 1
        }
        #expect(operation > 5)
    }

    @Test func `of two checkpoints with the same number, the one whose digest is in the log is kept`() throws {
        var random = SplitMix64(seed: 2)
        let given = try StoreWorld([TestState.random(1, &random)])
        let other = try StoreWorld([TestState.random(1, &random)])
        let digest = try other.store.manifest(1).digest

        try given.store.removeAll(but: [1: digest])
        #expect(try given.store.list().numbers.isEmpty)
        try other.store.removeAll(but: [1: digest])
        #expect(try other.store.list().numbers == [1])
    }
}
