import DataCore
import DataService
import Testing

/// A stream that reads a cursor, takes checkpoints, and returns to its last checkpoint after an error.
private struct CheckpointedReader {
    let cursor: any StoreCursor
    private(set) var records: [CursorPage.Record] = []
    private var position: UInt64 = 0
    private var checkpoint: (position: UInt64, count: Int) = (0, 0)

    init(_ cursor: any StoreCursor) { self.cursor = cursor }

    /// Returns whether more records may follow.
    mutating func step(takesCheckpoint: Bool) throws(StoreFailure) -> Bool {
        do throws(StoreFailure) {
            let page = try self.cursor.read(after: self.position)
            self.records += page.records
            self.position = page.through
            if takesCheckpoint {
                self.checkpoint = (self.position, self.records.count)
                try self.cursor.acknowledge(through: self.position)
            }
            return !page.records.isEmpty || page.remainingCount > 0
        } catch {
            guard error.isTransient else { throw error }
            self.position = self.checkpoint.position
            self.records.removeLast(self.records.count - self.checkpoint.count)
            return true
        }
    }
}

@Suite struct StoreCursorTests {
    private static func put(_ key: UInt8, _ value: [UInt8]?, map: String = "m", in log: ScriptedLog) {
        guard let entry = DataKey(map: map, [key]) else { return }
        log.apply([value.map { .set(entry, $0, milliseconds: nil) } ?? .remove(entry)])
    }

    @Test func `each key of a map appears with its value at the snapshot and then with every change`() throws {
        for seed in UInt64(1)...12 {
            let log = ScriptedLog(seed: seed)
            var histories: [UInt8: [[UInt8]?]] = [:]
            var serial = 0
            let change = {
                let key = UInt8(log.number(below: 40))
                let removes = (histories[key]?.last ?? nil) != nil && log.number(below: 4) == 0
                serial += 1
                let value = removes ? nil : Array("\(serial)".utf8) + [UInt8](repeating: 0, count: 60_000)
                histories[key, default: []].append(value)
                Self.put(key, value, in: log)
                Self.put(key, [1], map: "other", in: log)
            }
            for _ in 0..<60 { change() }
            let before = histories.mapValues(\.count)
            var reader = CheckpointedReader(try MapCursor(log.client, map: "m", id: 1, limitBytes: 1 << 30))
            log.interleave = { if log.number(below: 3) == 0 { change() } }
            log.hasFaults = true
            for step in 0..<20 {
                _ = try reader.step(takesCheckpoint: log.number(below: 3) == 0)
                if step % 10 == 1 { log.restart() }
            }

            (log.hasFaults, log.interleave) = (false, {})
            while try reader.step(takesCheckpoint: true) {}

            for (key, history) in histories {
                let seen = reader.records.filter { $0.key == [key] }.map(\.value)
                let isSuffix = Array(history.suffix(seen.count)) == seen
                let isComplete = !seen.isEmpty || history[history.count - 1] == nil
                let hasNoOldValue = seen.count <= history.count - before[key, default: 0] + 1
                #expect(isSuffix && isComplete && hasNoOldValue, "seed \(seed), key \(key)")
            }
        }
    }

    @Test func `a feed that exceeds its quota reports that its history is gone, and writers continue`() throws {
        let log = ScriptedLog()
        let cursor = try MapCursor(log.client, map: "m", id: 1, limitBytes: 1_000)
        _ = try cursor.read(after: 0)

        for number in UInt8(0)..<20 { Self.put(number, [number], in: log) }

        let error = #expect(throws: StoreFailure.self) { try cursor.read(after: 0) }
        #expect(error?.message.contains("are no longer available") == true && error?.isTransient == false)
        #expect(log.store.keys(in: "map:m", prefix: []).count == 20)
    }

    @Test func `a snapshot that exceeds the quota is copied as checkpoints free capacity`() throws {
        let log = ScriptedLog()
        for number in UInt8(0)..<100 { Self.put(number, [number], in: log) }
        var reader = CheckpointedReader(try MapCursor(log.client, map: "m", id: 1, limitBytes: 1_000))

        while try reader.step(takesCheckpoint: true) {}

        #expect(reader.records.compactMap(\.value).joined().sorted() == Array(UInt8(0)..<100))
    }

    @Test func `a cursor fails if a delayed request has reopened its feed`() throws {
        let log = ScriptedLog()
        let cursor = try MapCursor(log.client, map: "m", id: 1, limitBytes: 1_000)

        log.apply([.feed(1, .close)])
        log.apply([.feed(1, .open(space: "map:m", limitBytes: 1_000))])

        #expect(throws: StoreFailure.self) { try cursor.read(after: 0) }
    }

    @Test func `a store without feeds writes snapshots that older nodes can read`() throws {
        let log = ScriptedLog()
        let cursor = try MapCursor(log.client, map: "m", id: 1, limitBytes: 1_000)
        #expect(log.store.part(0)?.first == DataCommand.feedForm)

        try cursor.release()

        #expect(log.store.part(0)?.first == DataCommand.form)
        #expect(log.store.part(DataKey.bucketCount + 1) == nil)
    }

    // MARK: Queues

    private static func register(_ log: ScriptedLog, id: UInt64) throws -> (cursor: QueueCursor, queue: DataKey) {
        let cursor = try #require(QueueCursor(log.client, queue: "q", identity: [id]))
        try cursor.register()
        return (cursor, try #require(DataKey(queue: "q")))
    }

    @Test func `every item of a queue is read once, and is removed only after a checkpoint`() throws {
        for seed in UInt64(1)...40 {
            let log = ScriptedLog(seed: seed)
            let (cursor, queue) = try Self.register(log, id: 1)
            var reader = CheckpointedReader(cursor)
            var sent: [[UInt8]] = []
            log.interleave = {
                guard log.number(below: 4) == 0 else { return }
                sent.append(Array("\(sent.count)".utf8))
                log.apply([.append(queue, sent[sent.count - 1], milliseconds: 0)])
            }
            log.hasFaults = true
            for _ in 0..<30 { _ = try reader.step(takesCheckpoint: log.number(below: 3) == 0) }

            (log.hasFaults, log.interleave) = (false, {})
            while try reader.step(takesCheckpoint: true) {}

            #expect(reader.records.compactMap(\.value) == sent, "seed \(seed)")
            #expect(log.contents(of: queue).isEmpty, "seed \(seed)")
        }
    }

    @Test func `an item goes either to the stream or to another consumer`() throws {
        for seed in UInt64(1)...40 {
            let log = ScriptedLog(seed: seed)
            let (cursor, queue) = try Self.register(log, id: 1)
            var reader = CheckpointedReader(cursor)
            var (sent, taken) = ([[UInt8]](), [[UInt8]]())
            log.interleave = {
                let before = log.contents(of: queue)
                if log.number(below: 4) == 0 { log.apply([.dequeue(queue)]) }
                taken += Set(before).subtracting(log.contents(of: queue))
                guard log.number(below: 2) == 0 else { return }
                sent.append(Array("\(sent.count)".utf8))
                log.apply([.append(queue, sent[sent.count - 1], milliseconds: 0)])
            }
            log.hasFaults = true
            for _ in 0..<30 { _ = try reader.step(takesCheckpoint: log.number(below: 3) == 0) }

            log.hasFaults = false
            while try reader.step(takesCheckpoint: true) {}

            let received = reader.records.compactMap(\.value) + taken
            #expect(!taken.isEmpty && received.count == sent.count && Set(received) == Set(sent), "seed \(seed)")
        }
    }

    @Test func `the items of a stream that has failed become available again`() throws {
        let log = ScriptedLog()
        let (cursor, queue) = try Self.register(log, id: 1)
        log.apply([.append(queue, [1], milliseconds: 0)])
        _ = try cursor.read(after: 0)
        log.apply([.dequeue(queue)])
        #expect(log.contents(of: queue) == [[1]])

        log.pass(milliseconds: QueueClaim.leaseMilliseconds + 1)
        log.apply([.dequeue(queue)])

        #expect(log.contents(of: queue).isEmpty)
    }

    @Test func `an item whose lease expires after the stream has passed it is read later`() throws {
        let log = ScriptedLog()
        let (cursor, queue) = try Self.register(log, id: 1)
        var reader = CheckpointedReader(cursor)
        log.apply([.append(queue, [1], milliseconds: 0), .append(queue, [2], milliseconds: 0)])
        log.apply([.lease(queue, milliseconds: 5, attemptLimit: 5, failures: queue)])
        _ = try reader.step(takesCheckpoint: true)

        log.pass(milliseconds: 10)
        for _ in 0..<3 { _ = try reader.step(takesCheckpoint: true) }

        #expect(reader.records.compactMap(\.value) == [[2], [1]])
    }

    @Test func `an older checkpoint is refused once its records have been discarded`() throws {
        let log = ScriptedLog()
        let (items, queue) = try Self.register(log, id: 1)
        let changes = try MapCursor(log.client, map: "m", id: 1, limitBytes: 1_000)
        log.apply([.append(queue, [1], milliseconds: 0)])
        Self.put(1, [1], in: log)

        for cursor in [items, changes] as [any StoreCursor] {
            try cursor.acknowledge(through: try cursor.read(after: 0).through)

            let error = #expect(throws: StoreFailure.self) { try cursor.read(after: 0) }
            #expect(error?.message.contains("a later checkpoint") == true)
        }
    }

    @Test func `a stream fails and removes nothing once another one reads its queue`() throws {
        let log = ScriptedLog()
        let (first, queue) = try Self.register(log, id: 1)
        log.apply([.append(queue, [1], milliseconds: 0)])
        let position = try first.read(after: 0).through

        _ = try Self.register(log, id: 2)

        #expect(throws: StoreFailure.self) { try first.acknowledge(through: position) }
        #expect(throws: StoreFailure.self) { try first.read(after: position) }
        #expect(log.contents(of: queue) == [[1]])
    }
}
