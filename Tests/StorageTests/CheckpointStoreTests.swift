import CoreTypes
import Environment
import Foundation
import Platform
import SeedKit
import Testing

@testable import Storage

@Suite struct CheckpointStoreTests {
    @Test(arguments: 0..<UInt64(20))
    func `state round-trips through a local disk`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let directory = "/tmp/weir-checkpoints-\(SystemEntropy().next())"
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: directory + "/a/job")
        defer { Self.removeAll(directory) }
        let states = TestState.series(2, &random)

        #expect(try store.list() == ([], 0))
        for state in states { try state.write(to: store) }

        #expect(try store.list() == ([1, 2], 2))
        #expect(try states[1].isWhole(in: store), "seed \(seed)")
        store.remove(1)
        #expect(try store.list() == ([2], 2))
        #expect(try states[1].isWhole(in: store), "seed \(seed)")
        store.remove(2)
        #expect(((try? LocalDisk().list(directory + "/a/job/blobs")) ?? []).isEmpty)
    }

    @Test(arguments: [true, false])
    func `a checkpoint that is too large to read is not committed`(isInTable: Bool) throws {
        let directory = "/tmp/weir-checkpoints-\(SystemEntropy().next())"
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: directory, byteLimit: 1_000)
        defer { Self.removeAll(directory) }
        var manifest = CheckpointManifest(number: 1, job: "job", parallelism: 1, createdAt: 0, watermark: 0)
        try store.commit(manifest)
        let name = String(repeating: "x", count: 1_000)
        manifest.number = 2
        if isInTable { manifest.fingerprints = [name: ["a": 1]] } else { manifest.operators[name] = "a" }

        #expect(throws: CheckpointError.self) { try store.commit(manifest) }

        #expect(try store.list().numbers == [1])
    }

    /// Crashes the process or the machine at every operation while a checkpoint is written.
    @Test(arguments: 0..<UInt64(12))
    func `a crash leaves the new checkpoint complete or absent, and earlier ones intact`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(3, &random)
        var operation = 1
        while true {
            let world = try StoreWorld(Array(states[..<2]))
            world.disk.arm(.crash(operation: operation))

            let hasReturned = (try? states[2].write(to: world.store)) != nil
            let isDone = world.disk.operationCount < operation
            if random.chance(percent: 30) { world.disk.restart() } else { world.disk.restart(losing: &random) }

            let (numbers, last) = try world.store.list()
            #expect(numbers == [1, 2] || numbers == [1, 2, 3], "operation \(operation), seed \(seed)")
            #expect(numbers.contains(3) || !hasReturned, "operation \(operation), seed \(seed)")
            #expect(last >= numbers.last ?? 0)
            for state in states.prefix(numbers.count) {
                #expect(try state.isWhole(in: world.store), "\(state.number) at \(operation), seed \(seed)")
            }
            if isDone { break }
            operation += 1
        }
        #expect(operation > 10)
    }

    @Test(arguments: 0..<UInt64(8))
    func `the checkpoint in a cluster's log survives a power loss at any operation`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(4, &random)
        for operation in 1... {
            let world = try StoreWorld([states[0]])
            let store = AgreedCheckpointStore(world.store) { _ in }
            var logged = states[0]
            world.disk.arm(.crash(operation: operation))

            for state in states.dropFirst() where (try? state.write(to: store)) != nil {
                store.remove(exchange(&logged, with: state).number)
            }
            let isDone = world.disk.operationCount < operation
            world.disk.restart(losing: &random)
            try world.store.removeAll(but: [logged.number: try world.store.manifest(logged.number).digest])

            #expect(try store.list().numbers == [logged.number] && logged.isWhole(in: world.store), "\(operation)")
            if isDone { break }
        }
    }

    /// The next attempt has a new number, whatever the previous attempt left on disk.
    @Test func `a later checkpoint can be written after any failure`() throws {
        var random = SplitMix64(seed: 4)
        let first = TestState.random(1, &random)
        let (second, third) = (TestState.random(2, &random), TestState.random(3, &random))
        for operation in 1...60 {
            let world = try StoreWorld([first])
            world.disk.arm(.failure(operation: operation))
            let isWritten = (try? second.write(to: world.store)) != nil
            world.disk.restart()
            if !isWritten { world.store.remove(2) }

            try third.write(to: world.store)

            #expect(try world.store.list() == (isWritten ? [1, 2, 3] : [1, 3], 3), "operation \(operation)")
            #expect(try third.isWhole(in: world.store))
        }
    }

    @Test func `chunks that span several frames round-trip`() throws {
        let chunks = [2_500_000, 1, 1 << 20].map { count in (0..<count).map { UInt8(truncatingIfNeeded: $0 / 3) } }
        let state = TestState.single(chunks)

        #expect(try state.isWhole(in: try StoreWorld([state]).store))
    }

    @Test(arguments: Seeds.first(3))
    func `a crash during removal leaves no partial checkpoint, and does not damage others`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(4, &random)
        var isDone = false
        var operation = 1
        while !isDone {
            for fault in [CrashingDisk.Fault.crash(operation: operation), .failure(operation: operation)] {
                let world = try StoreWorld(states)
                world.disk.arm(fault)

                world.store.remove(2)
                isDone = world.disk.operationCount < operation
                world.disk.restart(losing: &random)

                let numbers = try world.store.list().numbers
                #expect(numbers == [1, 3, 4] || numbers == [1, 2, 3, 4], "\(fault), seed \(seed)")
                for number in numbers {
                    let state = states[Int(number) - 1]
                    #expect(try state.isWhole(in: world.store), "\(number) at \(fault), seed \(seed)")
                }
            }
            operation += 1
        }
    }

    @Test(arguments: 0..<UInt64(20))
    func `removing checkpoints keeps only the blobs that a remaining checkpoint references`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(8, &random)
        let world = try StoreWorld([])
        var kept: [TestState] = []

        for state in states {
            try state.write(to: world.store)
            kept.append(state)
            while kept.count > 3 { world.store.remove(kept.removeFirst().number) }
            for state in kept { #expect(try state.isWhole(in: world.store), "seed \(seed)") }
        }

        var named: Set<String> = []
        for state in kept where !state.isSavepoint {
            named.formUnion(try world.store.manifest(state.number).blobs.map(\.file))
        }
        let files = (try? world.disk.list("state/job/blobs")) ?? []
        #expect(Set(files) == named, "seed \(seed)")
    }

    @Test(arguments: 0..<UInt64(20))
    func `a savepoint is self-contained`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var states = TestState.series(3, &random)
        for index in states.indices { states[index].isSavepoint = false }
        states[2] = .random(3, after: states[1], &random)
        states[2].isSavepoint = true
        let world = try StoreWorld(states)

        world.store.remove(1)
        world.store.remove(2)
        for name in try world.disk.list("state/job/blobs") { try world.disk.remove("state/job/blobs/\(name)") }

        #expect(try states[2].isWhole(in: world.store), "seed \(seed)")
    }

    @Test(arguments: 0..<UInt64(20))
    func `a checkpoint that is exported as a savepoint survives removal of the original`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(3, &random)
        let world = try StoreWorld(states)
        let copies = DiskCheckpointStore(disk: world.disk, directory: "state/kept")

        _ = try world.store.export(3, to: copies)
        for number: Int64 in 1...3 { world.store.remove(number) }
        var savepoint = states[2]
        savepoint.isSavepoint = true

        #expect(try copies.list().numbers == [3])
        #expect(try savepoint.isWhole(in: copies), "seed \(seed)")
        #expect(throws: CheckpointError.self) { try world.store.export(3, to: copies) }
    }

    @Test func `a second export to the same directory is refused, and the first stays intact`() throws {
        var random = SplitMix64(seed: 31)
        let states = TestState.series(2, &random)
        let world = try StoreWorld(states)
        let copies = DiskCheckpointStore(disk: world.disk, directory: "state/kept")
        let manifest = try world.store.export(2, to: copies)

        #expect(throws: CheckpointError.self) { try world.store.export(2, to: copies) }

        #expect(try copies.list().numbers == [2])
        try copies.verify(manifest)
    }

    @Test func `an export with a damaged blob leaves no checkpoint, and can be retried`() throws {
        var random = SplitMix64(seed: 12)
        let states = TestState.series(2, &random)
        let world = try StoreWorld(states)
        let copies = DiskCheckpointStore(disk: world.disk, directory: "state/kept")
        let blob = try #require(try world.disk.list("state/job/blobs").first)
        let path = "state/job/blobs/\(blob)"
        let content = try #require(world.disk.content(path))
        world.disk.change(path) { $0.removeLast() }

        #expect(throws: CheckpointError.self) {
            for number: Int64 in [2, 1] { _ = try world.store.export(number, to: copies) }
        }
        #expect(try copies.list().numbers.count < 2)
        for number in try copies.list().numbers { copies.remove(number) }
        world.disk.change(path) { $0 = content }

        let manifest = try world.store.export(2, to: copies)
        try copies.verify(manifest)
    }

    @Test func `a savepoint is intact when it has several blobs with equal content`() throws {
        let chunks = [Array("what all subtasks keep, and keep on keeping".utf8)]
        let first = TestState.Piece(checkpoint: 1, index: 0, chunks: chunks)
        let second = TestState.Piece(checkpoint: 2, index: 0, chunks: chunks)
        let world = try StoreWorld([TestState(number: 1, parts: [[first], [first], [first]])])
        let savepoint = TestState(number: 2, isSavepoint: true, parts: [[second, first], [second, first], [second]])

        try savepoint.write(to: world.store)
        world.store.remove(1)

        #expect(try savepoint.isWhole(in: world.store))
    }

    @Test func `leftovers of failed attempts are removed, unless they are newer than the last checkpoint`() throws {
        var random = SplitMix64(seed: 21)
        let states = [Int64(2), 4].map { TestState.random($0, &random) }
        let world = try StoreWorld(states)
        for number in [1, 3, 5] {
            try world.disk.createDirectory("state/job/checkpoint-\(number)")
            _ = try world.disk.createFile("state/job/checkpoint-\(number)/manifest.new")
        }

        world.store.removeLeftovers()

        let names = try world.disk.list("state/job").filter { $0.hasPrefix("checkpoint-") }
        #expect(names.sorted() == ["checkpoint-2", "checkpoint-4", "checkpoint-5"])
        #expect(try world.store.list() == ([2, 4], 5))
        for state in states { #expect(try state.isWhole(in: world.store)) }
    }

    @Test func `unrelated files in a checkpoint's directory are kept when it is removed`() throws {
        var random = SplitMix64(seed: 6)
        let world = try StoreWorld([.random(2, &random), .random(3, &random)])
        try world.disk.createDirectory("state/job/checkpoint-1")
        for file in ["checkpoint-1/notes.txt", "checkpoint-1/blob.new", "checkpoint-2/holidays.jpg"] {
            _ = try world.disk.createFile("state/job/\(file)")
        }

        world.store.removeLeftovers()
        world.store.remove(2)

        #expect(try world.disk.list("state/job/checkpoint-1") == ["notes.txt"])
        #expect(try world.disk.list("state/job/checkpoint-2") == ["holidays.jpg"])
        #expect(try world.store.list().numbers == [3])
    }

    @Test func `unrelated files in the blob directory are kept`() throws {
        var random = SplitMix64(seed: 6)
        let world = try StoreWorld([.random(1, &random), .random(2, &random)])
        _ = try world.disk.createFile("state/job/blobs/holidays.jpg")
        _ = try world.disk.createFile("state/job/blobs/blob.new")

        world.store.remove(1)

        let names = try world.disk.list("state/job/blobs").filter { !$0.hasSuffix(".blob") }
        #expect(names == ["holidays.jpg"])
    }

    @Test func `no blobs are removed while a manifest is unreadable`() throws {
        var random = SplitMix64(seed: 6)
        let world = try StoreWorld([.random(1, &random), .random(2, &random)])
        let manifest = try #require(world.disk.content("state/job/checkpoint-2/manifest"))
        world.disk.change("state/job/checkpoint-2/manifest") { $0[$0.count / 2] ^= 4 }

        world.store.remove(1)

        world.disk.change("state/job/checkpoint-2/manifest") { $0 = manifest }
        try world.store.verify(try world.store.manifest(2))
    }

    @Test func `a full disk is reported, damages nothing, and is usable again once it has space`() throws {
        var random = SplitMix64(seed: 9)
        let first = TestState.random(1, &random)
        let (second, third) = (TestState.random(2, &random), TestState.random(3, &random))
        let world = try StoreWorld([first])
        let used = world.disk.usedBytes
        try second.write(to: world.store)
        let more = world.disk.usedBytes - used
        for space in stride(from: 0, to: more, by: max(more / 20, 1)) {
            let world = try StoreWorld([first])
            world.disk.limit(used + space)

            let error = #expect(throws: CheckpointError.self) { try second.write(to: world.store) }
            world.store.remove(2)
            world.disk.limit(.max)
            try third.write(to: world.store)

            #expect(error?.description.contains("free some space") == true)
            #expect(try world.store.list() == ([1, 3], 3))
            #expect(try first.isWhole(in: world.store) && third.isWhole(in: world.store))
        }
    }

    @Test func `a directory with a malformed name is not a checkpoint`() throws {
        var random = SplitMix64(seed: 2)
        let world = try StoreWorld([TestState.random(1, &random)])
        for name in ["-", "-x", "-+7", "-08", "--9", "-0", "s-5"] {
            try world.disk.createDirectory("state/job/checkpoint\(name)")
        }

        #expect(try world.store.list() == ([1], 1))
    }

    @Test func `the manifest of another checkpoint is rejected`() throws {
        var random = SplitMix64(seed: 2)
        let world = try StoreWorld([TestState.random(1, &random), TestState.random(2, &random)])
        let other = try #require(world.disk.content("state/job/checkpoint-1/manifest"))
        world.disk.change("state/job/checkpoint-2/manifest") { $0 = other }

        let error = #expect(throws: CheckpointError.self) { try world.store.manifest(2) }

        #expect(error?.description.contains("it is the manifest of another checkpoint") == true)
    }

    @Test func `a damaged manifest is rejected with advice`() throws {
        var random = SplitMix64(seed: 2)
        let world = try StoreWorld([TestState.random(1, &random)])
        world.disk.change("state/job/checkpoint-1/manifest") { $0[$0.count / 2] ^= 4 }

        let error = #expect(throws: CheckpointError.self) { try world.store.manifest(1) }

        #expect(error?.description.contains("an older checkpoint may still be intact") == true)
    }

    @Test func `a truncated or extended blob is rejected`() throws {
        let chunk = Array("a state of some length, and of another one".utf8)
        let world = try StoreWorld([.single([chunk])])
        let path = try world.onlyBlob()
        let whole = try #require(world.disk.content(path))
        let manifest = try world.store.manifest(1)

        for count in 0..<whole.count {
            world.disk.change(path) { $0 = Array(whole[..<count]) }
            #expect(throws: CheckpointError.self, "cut to \(count)") { try world.store.verify(manifest) }
        }
        world.disk.change(path) { $0 = whole + [0] }
        #expect(throws: CheckpointError.self) { try world.store.verify(manifest) }
    }

    /// Unused bits in a frame header may change without effect.
    @Test func `a blob with a flipped bit is rejected or still yields the correct state`() throws {
        let chunk = Array("a state of some length, and of another one, and of another one".utf8)
        let state = TestState.single([chunk, chunk])
        let world = try StoreWorld([state])
        let path = try world.onlyBlob()
        let whole = try #require(world.disk.content(path))
        var refusedCount = 0

        for index in whole.indices {
            for bit in 0..<8 {
                world.disk.change(path) { bytes in
                    bytes = whole
                    bytes[index] ^= 1 << bit
                }
                do {
                    #expect(try state.isWhole(in: world.store), "bit \(bit) of byte \(index)")
                } catch {
                    refusedCount += 1
                }
            }
        }

        #expect(refusedCount >= whole.count * 8 - 16)
    }

    @Test(arguments: 0..<UInt64(30))
    func `selected pieces can be read even if the blobs of other pieces are missing`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let states = TestState.series(4, &random)
        let world = try StoreWorld(states)
        let manifest = try world.store.manifest(4)
        let owner = manifest.pieces[0].owner
        let pieces = states[3].parts[0].sorted { ($0.checkpoint, $0.index) < ($1.checkpoint, $1.index) }
        // The first piece is read before the others.
        let needed = pieces.filter { $0.name != states[3].parts[0][0].name && random.chance(percent: 50) }
        let read = manifest.blobs.filter { blob in
            blob.owner == owner && needed.contains { $0.checkpoint == blob.checkpoint }
        }
        for file in try world.disk.list("state/job/blobs") where !read.map(\.file).contains(file) {
            try world.disk.remove("state/job/blobs/" + file)
        }

        var reader = CheckpointReader(of: owner, in: manifest, of: world.store)
        var found: [[UInt8]] = []
        while let next = try reader.next(needing: { name in needed.contains { $0.name == name } }) {
            found.append(next.chunk)
        }

        #expect(found == needed.flatMap(\.chunks), "seed \(seed)")
    }

    @Test func `a blob whose length or pieces differ from its manifest is rejected`() throws {
        for other in [TestState.single([[1, 2, 3, 4]]), .single([[1, 2, 3]], index: 1)] {
            let world = try StoreWorld([.single([[1, 2, 3]])])
            let content = try #require(try StoreWorld([other]).content())
            world.disk.change(try world.onlyBlob()) { $0 = content }

            #expect(throws: CheckpointError.self) { try world.store.verify(try world.store.manifest(1)) }
        }
    }
}

extension CheckpointStoreTests {
    private static func removeAll(_ directory: String) {
        // Ignore errors, because any leftovers are in the temporary directory.
        try? FileManager.default.removeItem(atPath: directory)
    }
}
