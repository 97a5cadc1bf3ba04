import CoreTypes
import Pieces
import SeedKit
import Testing

@testable import RowState

@Suite struct ModelTests {
    @Test(arguments: Seeds.first(12)) func `stores agree with dictionaries across checkpoints and rescaling`(
        seed: UInt64
    ) throws {
        let run = ModelRun(seed: Int(seed))
        for _ in 0..<3000 { try run.step() }
        try run.compareAll()
    }

    @Test func `sweeps lose nothing across aborted checkpoints`() throws {
        let sweepCounts = try Seeds.first(6).map { try Self.sweepCount(seed: Int($0)) }

        #expect(sweepCounts.reduce(0, +) > sweepCounts.count)
    }

    /// Changes a few of many keys before each checkpoint, and returns how many sweeps have ended.
    private static func sweepCount(seed: Int) throws -> Int {
        // This range of seeds selects the largest set of keys.
        let run = ModelRun(seed: seed * 12 + 9 + seed % 3)
        for key in run.keys.prefix(800) { try run.put(key) }
        var count = 0
        for _ in 0..<700 {
            for _ in 0..<3 { try run.put(run.keys[run.below(800)]) }
            try run.step(limit: 185)
            let oldest = run.completed?.subtasks[0][0].piece.checkpoint
            try run.stepCheckpoint(abortingOneIn: 8)
            let first = run.completed?.subtasks[0][0].piece.checkpoint
            guard first != oldest, first != run.checkpoint else { continue }
            count += 1
            try run.restore()
        }
        try run.compareAll()
        return count
    }
}

/// The expected content of all subtasks.
private struct Model {
    struct Timer: Hashable {
        let time: Int64
        let key: Key
    }

    var entries: [Key: [[UInt8]: [UInt8]]] = [:]
    var changes: [Key: Int64] = [:]
    var timers: Set<Timer> = []
}

/// A seeded sequence of operations on the stores of all subtasks and on a model.
private final class ModelRun {
    struct Mismatch: Error { let what: String }
    typealias Stored = [(piece: RowStatePiece, chunks: [[UInt8]])]

    var random: SplitMix64
    let expiresKeys: Bool
    var keys: [Key] = []
    var stores: [RowStateStore] = []
    var model = Model()
    var clock: Int64 = 0
    var checkpoint: Int64 = 0
    var open: (pieces: [[RowStatePiece]], model: Model)?
    var completed: (subtasks: [Stored], model: Model)?
    var scan: (cursor: RowCursor, key: Key, lower: [UInt8], upper: [UInt8]?, isReversed: Bool)?

    init(seed: Int) {
        self.random = SplitMix64(seed: UInt64(seed))
        self.expiresKeys = seed % 3 == 0
        for number in 0..<[8, 60, 600, 3000][seed / 3 % 4] {
            // Some keys share a hash, including the lowest and the highest one.
            let hash = number % 5 < 2 ? [0, .max, 1 << 63][number % 3] : self.random.next()
            self.keys.append(
                Key(bytes: number == 0 ? [] : bigEndian(number) + self.bytes(number % 97 == 7 ? 300 : 3), hash: hash)
            )
        }
        self.start(parallelism: 1 + self.below(3))
    }

    func below(_ limit: Int) -> Int { Int(self.random.next() % UInt64(limit)) }
    func bytes(_ limit: Int) -> [UInt8] { (0..<self.below(limit + 1)).map { _ in [0, 1, 7, 255][self.below(4)] } }
    func entry() -> [UInt8] { (self.below(8) == 0 ? [UInt8](repeating: 1, count: 130) : []) + self.bytes(6) }
    func bound() -> [UInt8]? { self.below(3) == 0 ? nil : self.entry() }
    func store(of key: Key) -> RowStateStore {
        self.stores[KeyGroups.owner(of: key.hash, parallelism: self.stores.count)]
    }
    func check(_ holds: Bool, _ what: String) throws { if !holds { throw Mismatch(what: what) } }

    func start(parallelism: Int) {
        let (budgetBytes, splitBytes) = (
            [1024, 6000, 40_000, 1 << 24][self.below(4)], [nil, 16, 64, 300][self.below(4)]
        )
        self.stores = (0..<parallelism).map { subtask in
            let store = RowStateStore(
                subtask: subtask,
                parallelism: parallelism,
                budgetBytes: budgetBytes,
                expiresKeys: self.expiresKeys
            ) { MemoryFile() }
            store.pool.fixedSplitBytes = splitBytes
            store.clock = self.clock
            return store
        }
        (self.open, self.scan) = (nil, nil)
    }

    func set(_ key: Key, _ entry: [UInt8], _ value: [UInt8]?) {
        guard value != nil || self.model.entries[key]?[entry] != nil else { return }
        self.model.entries[key, default: [:]][entry] = value
        self.model.changes[key] = self.clock
        if self.model.entries[key]?.isEmpty == true { (self.model.entries[key], self.model.changes[key]) = (nil, nil) }
    }

    func entries(of key: Key, _ lower: [UInt8], _ upper: [UInt8]?) -> [[UInt8]] {
        (self.model.entries[key] ?? [:]).keys.filter { entry in
            !entry.lexicographicallyPrecedes(lower) && upper.map { entry.lexicographicallyPrecedes($0) } ?? true
        }
    }

    func put(_ key: Key) throws {
        let value = [UInt8](repeating: UInt8(self.below(256)), count: 60)
        try self.store(of: key).set(key, [], value)
        self.set(key, [], value)
    }

    /// Performs a random operation, which is no expiry, checkpoint or restore if the limit is 185.
    func step(limit: Int = 200) throws {
        let key = self.keys[self.below(self.below(3) == 0 ? 2 : self.keys.count)]
        let (store, entry, old) = (self.store(of: key), self.entry(), self.model.entries[key])
        switch self.below(limit) {
        case 0..<80:
            let value = [UInt8](
                repeating: UInt8(self.below(256)),
                count: self.below(self.below(150) == 0 ? 40_000 : 30)
            )
            try store.set(key, entry, value)
            self.set(key, entry, value)
        case 80..<95:
            let count = self.below(200)
            let expected = Array(((old?[entry] ?? []) + [UInt8](repeating: 0, count: count)).prefix(count))
            unsafe try key.use(entry) { rowKey, bytes in
                let (value, isNew) = unsafe try store.update(rowKey, bytes, byteCount: count)
                unsafe try self.check(Array(value) == expected && isNew == (old?[entry] == nil), "update")
            }
            self.set(key, entry, expected)
        case 95..<110:
            unsafe try self.check(key.use(entry) { unsafe try store.remove($0, $1) } == (old?[entry] != nil), "remove")
            self.set(key, entry, nil)
        case 110..<120:
            unsafe [key.hash, self.random.next()].withUnsafeBufferPointer { unsafe store.prefetch($0) }
            try self.check(store.value(key, entry) == old?[entry], "get")
            unsafe try self.check(key.use { key, _ in try store.contains(key) } == (old != nil), "contains")
        case 120..<122:
            let (lower, upper) = (self.bound(), self.bound())
            unsafe try key.use(lower, upper) { unsafe try store.removeAll($0, from: $1, to: $2) }
            for entry in self.entries(of: key, lower ?? [], upper) { self.set(key, entry, nil) }
        case 122..<140: try self.stepScan(key)
        case 140..<185:
            let timer = Model.Timer(time: [.min, .max, -1, 0, Int64(self.below(50))][self.below(5)], key: key)
            let isSet = self.below(4) > 0
            unsafe try key.use { key, _ in
                isSet ? try store.setTimer(key, at: timer.time) : try store.removeTimer(key, at: timer.time)
            }
            if isSet { self.model.timers.insert(timer) } else { self.model.timers.remove(timer) }
        case 185: try self.popTimers(through: Int64(self.below(60) - 10), limit: self.below(30))
        case 186..<190: try self.expire()
        case 190..<199: try self.stepCheckpoint()
        default: if self.below(2) == 0 { try self.restore() }
        }
        try self.check(self.stores.reduce(0) { $0 + $1.keyCount } == self.model.entries.count, "key count")
    }

    /// Opens a scan or continues it for a few steps, so that other operations happen while it is paused.
    func stepScan(_ key: Key) throws {
        guard var scan = self.scan, self.below(5) > 0 else {
            let (cursor, lower, upper, isReversed) = (
                RowCursor(self.store(of: key)), self.bound(), self.bound(), self.below(2) == 0
            )
            unsafe key.use(lower, upper) { unsafe cursor.open($0, from: $1, to: $2, isReversed: isReversed) }
            self.scan = (cursor, key, lower ?? [], upper, isReversed)
            return
        }
        let rest = self.entries(of: scan.key, scan.lower, scan.upper).sorted {
            $0.lexicographicallyPrecedes($1) != scan.isReversed
        }
        self.scan = nil
        for index in 0..<self.below(20) {
            try self.check(scan.cursor.next() == (index < rest.count), "end of a scan")
            guard index < rest.count else { return }
            let (entry, value) = unsafe (Array(scan.cursor.entry), Array(scan.cursor.value))
            try self.check(entry == rest[index] && value == self.model.entries[scan.key]?[entry], "scan")
            if scan.isReversed { scan.upper = entry } else { scan.lower = entry + [0] }
            if self.below(4) == 0 { _ = try self.store(of: key).value(key, []) }
            switch self.below(6) {
            case 0:
                try scan.cursor.remove()
                self.set(scan.key, entry, nil)
            case 1:
                unsafe try scan.cursor.update().initializeMemory(as: UInt8.self, repeating: 9)
                self.set(scan.key, entry, [UInt8](repeating: 9, count: value.count))
            default: break
            }
        }
        self.scan = scan
    }

    func popTimers(through time: Int64, limit: Int) throws {
        for store in self.stores {
            let timers = self.model.timers.filter { self.store(of: $0.key) === store }.sorted {
                ($0.time, $0.key.hash) == ($1.time, $1.key.hash)
                    ? $0.key.bytes.lexicographicallyPrecedes($1.key.bytes)
                    : ($0.time, $0.key.hash) < ($1.time, $1.key.hash)
            }
            let due = timers.filter { $0.time <= time }
            for index in 0..<min(limit, due.count + 1) {
                let timer = try store.popTimer(through: time).map {
                    unsafe Model.Timer(time: $0.time, key: Key(bytes: Array($0.key.bytes), hash: $0.key.hash))
                }
                try self.check(timer == (index < due.count ? due[index] : nil), "timer")
                if let timer { self.model.timers.remove(timer) }
            }
        }
    }

    func expire() throws {
        self.clock += 1
        var removedCount = 0
        for store in self.stores {
            store.clock = self.clock
            var isDone = false
            while !isDone {
                let result = try store.removeExpired(before: self.clock - 12, limit: 3)
                (removedCount, isDone) = (removedCount + result.keyCount, result.isDone)
            }
        }
        let expired = self.model.changes.filter { self.expiresKeys && $0.value < self.clock - 12 }.keys
        for key in expired { (self.model.entries[key], self.model.changes[key]) = (nil, nil) }
        try self.check(removedCount == expired.count, "expiry")
    }

    /// Freezes the stores, or encodes and settles the checkpoint that was frozen some operations ago.
    func stepCheckpoint(abortingOneIn period: Int = 3) throws {
        guard let open = self.open else {
            self.checkpoint += 1
            self.open = (
                try self.stores.enumerated().map { try $1.freeze(self.checkpoint, header: [UInt8($0)]) }, self.model
            )
            return
        }
        let isStored = self.below(period) > 0
        if isStored {
            let subtasks: [Stored] = try open.pieces.enumerated().map { subtask, pieces in
                try pieces.map { piece in
                    let stored = RowStatePiece(
                        name: piece.name,
                        checkpoint: piece.checkpoint,
                        index: piece.index,
                        keyCount: piece.keyCount,
                        content: nil
                    )
                    func earlier(_ checkpoint: Int64, _ index: Int) throws -> [[UInt8]] {
                        let found = self.completed?.subtasks[subtask].first {
                            ($0.piece.checkpoint, $0.piece.index) == (checkpoint, index)
                        }
                        guard let found else { throw Mismatch(what: "a piece is not in the previous checkpoint") }
                        return found.chunks
                    }
                    guard piece.content != nil else { return (stored, try earlier(piece.checkpoint, piece.index)) }
                    let absorbed = try piece.absorbed.flatMap { try earlier($0.checkpoint, $0.index) }
                    return (stored, try absorbed + chunks(of: [piece]))
                }
            }
            self.completed = (subtasks, open.model)
        }
        for store in self.stores { store.settle(self.checkpoint, isStored: isStored) }
        self.open = nil
    }

    func restore() throws {
        guard let (subtasks, model) = self.completed else { return }
        self.start(parallelism: self.below(2) == 0 ? subtasks.count : 1 + self.below(4))
        self.model = model
        let isRescaled = self.stores.count != subtasks.count
        for (subtask, store) in self.stores.enumerated() {
            let writers = isRescaled ? Array(subtasks.indices) : [subtask]
            for writer in writers { for chunk in subtasks[writer].flatMap(\.chunks) { try store.restore(chunk) } }
            try store.finishRestoring(keeping: isRescaled ? [] : subtasks[subtask].map(\.piece))
            try self.check(store.restoredHeaders == writers.map { [UInt8($0)] }, "headers")
        }
        try self.compareEntries()
    }

    func compareEntries() throws {
        for (key, expected) in self.model.entries {
            let cursor = RowCursor(self.store(of: key))
            unsafe key.use { key, _ in unsafe cursor.open(key) }
            var found: [[UInt8]: [UInt8]] = [:]
            while try cursor.next() { unsafe found[Array(cursor.entry)] = unsafe Array(cursor.value) }
            try self.check(found == expected, "entries")
        }
    }

    func compareAll() throws {
        try self.compareEntries()
        try self.popTimers(through: .max, limit: .max)
    }
}
