import CoreTypes
import Environment
import RaftCore
import Simulation
import Testing

@testable import RaftStorage

/// Tests of a replica's log on a disk that loses power and corrupts bytes.
@Suite struct RaftLogStoreTests {
    @Test func `a founding member recovers the initial state of its group`() throws {
        let disk = SimulatedDisk()
        let founding = RecoveredState.founding(StoreWorld.founding)

        try RaftLogStore.create(founding, disk: disk, directory: "raft")
        let state = try RaftLogStore.open(disk: disk, directory: "raft").state

        #expect(state == founding)
        #expect(throws: RaftStorageError.notEmpty(directory: "raft")) {
            try RaftLogStore.create(founding, disk: disk, directory: "raft")
        }
    }

    @Test(arguments: 0..<UInt64(60))
    func `acknowledged writes survive a power loss at any time, and only written data is recovered`(
        seed: UInt64
    ) throws {
        var world = try StoreWorld(seed: seed)
        for _ in 0..<40 {
            try world.write()
            if world.random.chance(percent: 75) { try world.synchronize() }
            let isOver = !world.written.isEmpty || world.random.chance(percent: 20)
            if !isOver {
                if world.random.chance(percent: 20) { try world.store?.noteEnd() }
                if world.random.chance(percent: 20) { try world.discard() }
                continue
            }
            if world.random.chance(percent: 70) { world.disk.losePower(&world.random) }

            let state = try world.open()

            try #require(state.damagedEnd == nil, "seed \(seed)")
            try #require(state.hardState == world.hardState, "seed \(seed)")
            let isPossible = world.isPossible(state.entries)
            try #require(isPossible, "seed \(seed): \(state.entries.map(\.position))")
            world.accept(state)
        }
    }

    /// After a failed sync, Linux still returns the unwritten data until power is lost.
    @Test(arguments: 0..<UInt64(60))
    func `data that is recovered after a failed sync survives a later power loss`(seed: UInt64) throws {
        var world = try Self.filled(seed)
        for _ in 0..<8 {
            world.disk.failSync(after: world.random.next(in: 0..<2))
            do {
                try world.write()
                try world.synchronize()
            } catch is EnvironmentError {
                // The sync of the hard state or the log failed.
            } catch is RaftStorageError {
                // The sync of a snapshot failed.
            }
            world.disk.failSync(after: nil)
            let found = try world.open()
            world.disk.losePower(&world.random)

            let state = try world.open()

            try #require(state.damagedEnd == nil, "seed \(seed)")
            try #require(state.entries == found.entries && state.hardState == found.hardState, "seed \(seed)")
            world.hardState = state.hardState
            world.accept(state)
        }
    }

    /// Returns a store with several batches, which span several segments if the segments are small.
    private static func filled(_ seed: UInt64) throws -> StoreWorld {
        var world = try StoreWorld(seed: seed)
        for _ in 0..<world.random.next(in: 2..<12) {
            try world.write()
            try world.synchronize()
        }
        return world
    }

    private static func logFiles(_ disk: SimulatedDisk) -> [String] { disk.paths.filter { $0.contains("/log-") } }

    /// Returns the length of a file without its trailing zeros.
    private static func writtenCount(_ disk: SimulatedDisk, _ path: String) -> Int {
        (disk.content(path)?.lastIndex { $0 != 0 } ?? 0) + 1
    }

    @Test func `a segment is preallocated for many small batches, and its trailing zeros are not damage`() throws {
        var world = try StoreWorld(seed: 6)
        world.configuration.segmentBytes = 1 << 20
        world.configuration.preparedBytes = 100_000
        _ = try world.open()
        var sizes: Set<Int> = []
        for index in UInt64(2)..<30 {
            let entry = LogEntry(index: LogIndex(rawValue: index), term: Term(rawValue: 1), payload: .empty)
            try world.store?.write([LogWrite(id: WriteID(rawValue: index), entries: [entry])])
            try world.store?.synchronize()
            sizes.insert(Self.logFiles(world.disk).last.flatMap { world.disk.content($0)?.count } ?? 0)
        }
        try world.store?.noteEnd()

        let state = try world.open()

        #expect(sizes.sorted() == [100_000, 98_304 + 100_000])
        #expect(state.damagedEnd == nil)
        #expect(state.entries.last?.index == LogIndex(rawValue: 29))
    }

    @Test(arguments: 0..<UInt64(80))
    func `a flipped bit is reported as damage, and the log before it is recovered`(seed: UInt64) throws {
        var world = try Self.filled(seed)
        // Damage to the newest batch can be distinguished from a torn write only if the end was recorded.
        try world.store?.noteEnd()
        let path = world.random.pick(Self.logFiles(world.disk))
        let place = world.random.next(in: 0..<Self.writtenCount(world.disk, path))
        let bit = UInt8(1 << world.random.next(in: 0..<8))
        world.disk.change(path) { if place < $0.count { $0[place] ^= bit } }

        let state = try world.open()

        if world.durable.isFound(in: state.entries) {
            #expect(state.damagedEnd.map { $0 == world.durable.last } ?? true, "seed \(seed)")
        } else {
            let end = try #require(state.damagedEnd, "seed \(seed)")
            #expect(end >= world.durable.last, "seed \(seed): \(end) is less than \(world.durable.last)")
        }
        try Self.checkRepair(&world, from: state, seed)
    }

    @Test(arguments: 0..<UInt64(50))
    func `a truncated or missing segment is reported as damage`(seed: UInt64) throws {
        var world = try Self.filled(seed)
        try world.store?.noteEnd()
        let path = world.random.pick(Self.logFiles(world.disk))
        if world.random.chance(percent: 30) {
            try world.disk.remove(path)
        } else {
            let kept = world.random.next(in: 0..<Self.writtenCount(world.disk, path))
            world.disk.change(path) { $0.removeSubrange(min(kept, $0.count)...) }
        }

        let state = try world.open()

        if !world.durable.isFound(in: state.entries) {
            // A log without its first segment does not reach back to the group's start, which the replica detects.
            let isHeadless = (state.entries.first?.index ?? .zero) > LogIndex.zero.next()
            let isKnown = state.damagedEnd.map { $0 >= world.durable.last } ?? isHeadless
            #expect(
                isKnown,
                "seed \(seed): \(state.entries.map(\.position)) of \(world.durable.entries.map(\.position))"
            )
        }
        if state.damagedEnd != nil { try Self.checkRepair(&world, from: state, seed) }
    }

    /// Records the missing range as a replica would, and checks that later writes are not reported as damage.
    private static func checkRepair(_ world: inout StoreWorld, from state: RecoveredState, _ seed: UInt64) throws {
        let last = max(world.durable.last.index, state.snapshot?.position.index ?? .zero)
        var hardState = state.hardState
        hardState.term = hardState.term.next()
        hardState.repairFloor = state.damagedEnd
        let base = LogPosition(term: hardState.term, index: last.advanced(by: 3))
        let entry = LogEntry(index: base.index.next(), term: hardState.term, payload: .empty)
        try world.install(base)
        let write = LogWrite(id: WriteID(rawValue: 1_000), hardState: hardState, entries: [entry], reset: base)
        try world.store?.write([write])
        try world.store?.synchronize()
        world.disk.losePower(&world.random)

        let next = try world.open()

        #expect(next.damagedEnd == nil, "seed \(seed)")
        #expect(next.hardState == hardState, "seed \(seed)")
        #expect(next.entries == [entry], "seed \(seed)")
    }

    @Test(arguments: 0..<UInt64(20))
    func `one damaged block of the hard state loses nothing`(
        seed: UInt64
    ) throws {
        var world = try Self.filled(seed)
        let place = world.random.next(in: 0..<4) * 4_096 + world.random.next(in: 0..<64)
        world.disk.change("raft/state") { $0[place] ^= 1 }

        #expect(try world.open().hardState == world.hardState, "seed \(seed)")
    }

    @Test func `a replica without any hard state does not start, because its vote is unknown`() throws {
        let world = try Self.filled(1)
        world.disk.change("raft/state") { $0 = Array(repeating: 0, count: $0.count) }

        #expect(throws: RaftStorageError.hardStateLost(directory: "raft")) {
            try RaftLogStore.open(disk: world.disk, directory: "raft").state
        }
    }

    @Test func `obsolete segments are removed, and the rest of the log is recovered`() throws {
        var world = try StoreWorld(seed: 3)
        world.configuration.segmentBytes = 1
        _ = try world.open()
        for _ in 0..<20 {
            try world.write()
            try world.synchronize()
        }
        let before = Self.logFiles(world.disk).count

        try world.install(world.durable.last)
        try world.store?.discard(through: world.durable.last.index)
        let state = try world.open()

        #expect(before > 10)
        #expect(Self.logFiles(world.disk).count < 3)
        #expect(state.damagedEnd == nil)
        #expect(state.entries.last == world.durable.entries.last)
    }

    @Test(arguments: 0..<UInt64(20))
    func `erasing removes the log but keeps the vote and the last log position`(seed: UInt64) throws {
        var world = try Self.filled(seed)
        try world.install(world.durable.last)
        try world.store?.erase()
        world.disk.losePower(&world.random)

        let state = try world.open()

        #expect(state.entries.isEmpty && state.snapshot == nil && state.damagedEnd == nil, "seed \(seed)")
        #expect(state.hardState.term == world.hardState.term && state.hardState.votedFor == world.hardState.votedFor)
        #expect(state.hardState.repairFloor == world.durable.last, "seed \(seed)")
        try Self.checkRepair(&world, from: state, seed)
    }

    @Test(arguments: 0..<UInt64(20))
    func `erasing a damaged log keeps the position of the entries that were lost`(seed: UInt64) throws {
        var world = try Self.filled(seed)
        try world.store?.noteEnd()
        let path = try #require(Self.logFiles(world.disk).last)
        world.disk.change(path) { $0 = [] }
        _ = try world.open()

        try world.store?.erase()

        #expect(try world.open().hardState.repairFloor == world.durable.last, "seed \(seed)")
    }

    @Test func `a disk error fails both writing and opening the store`() throws {
        var world = try StoreWorld(seed: 4)
        world.disk.failure = EnvironmentError(
            "write to 'raft/log'",
            reason: .noSpace,
            detail: "No space left on device (ENOSPC)"
        )

        #expect(throws: EnvironmentError.self) {
            try world.write()
            try world.synchronize()
        }
        #expect(throws: RaftStorageError.self) { _ = try world.open() }
    }
}
