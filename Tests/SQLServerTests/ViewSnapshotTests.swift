import Columns
import CoreTypes
import Expressions
import QueryPlan
import SeedKit
import Synchronization
import Testing
import ViewSnapshots

private typealias Multiset = [[Scalar]: Int64]

private let fields = [
    Field("x", .double), Field("t", .text), Field("n", .bigint), Field("b", .boolean),
    Field("d", .decimal(precision: 38, scale: 0)),
]

/// Returns the changes of a multiset, whose first column holds the bits of a double.
private func batch(_ changes: [(key: [Scalar], value: Int64)]) -> ChangeBatch {
    let columns = fields.indices.map { index in
        let values = changes.map { row, _ -> Scalar in
            guard index == 0, case .int64(let bits) = row[0] else { return row[index] }
            return .double(Double(bitPattern: UInt64(bitPattern: bits)))
        }
        return Column(fields[index].type.storage, values)
    }
    return ChangeBatch(
        ColumnBatch(columns, count: changes.count),
        weights: Column(.int64, changes.map { .int64($0.value) })
    )
}

private func bits(_ value: Double) -> Scalar { .int64(Int64(bitPattern: value.bitPattern)) }

private func add(_ changes: ChangeBatch, to rows: inout Multiset) {
    for index in 0..<changes.count {
        var row = changes.rows.columns.map { $0[index] }
        if case .double(let value) = row[0] { row[0] = bits(value) }
        let count = rows[row, default: 0] + (changes.weights?.int64s[index] ?? 1)
        rows[row] = count == 0 ? nil : count
    }
}

/// A disk in memory, whose files are filled with garbage until they are written, and which can be full.
private final class FakeDisk: RunDisk {
    private final class File: RunFile {
        let buffer: Buffer
        let disk: FakeDisk

        init(_ capacity: Int, _ disk: FakeDisk) {
            (self.buffer, self.disk) = (Buffer(copying: [UInt8](repeating: 0xAB, count: capacity)), disk)
        }

        var contents: Bytes { self.buffer.bytes }

        func write(_ bytes: Bytes, at offset: Int) throws(QueryError) {
            guard !self.disk.isFull.load(ordering: .relaxed) else { throw QueryError("disk-full", "the disk is full") }
            precondition(offset + bytes.count <= self.buffer.byteCount)
            unsafe (self.buffer.base + offset).copyMemory(from: bytes.base, byteCount: bytes.count)
        }

        func finishWriting() {}
    }

    let isFull = Atomic(false)

    func makeFile(capacity: Int) -> any RunFile { File(capacity, self) }
    func noteRead(_ byteCount: Int) {}
}

private func scan(_ snapshot: ViewSnapshot, _ bounds: [ColumnBound] = [], page: PageRequest? = nil) throws -> Multiset {
    let table = ViewTable("v", fields, snapshot)
    let request = ScanRequest(columns: Array(fields.indices), bounds: bounds)
    let reader = table.makeReader(for: request)
    var rows = Multiset()
    for split in page.map({ table.splits(for: request, page: $0) }) ?? table.splits(for: request) {
        try reader.open(split)
        while case let count = try reader.advance(), count > 0 {
            #expect(count <= ColumnBatch.rowLimit)
            add(
                ChangeBatch(ColumnBatch(try fields.indices.map { try reader.column($0, rows: nil) }, count: count)),
                to: &rows
            )
        }
    }
    return rows
}

private func apply(_ difference: ViewDifference, to rows: inout Multiset) {
    var signs: [Int64] = []
    while let changes = difference.next() {
        signs += (0..<changes.count).map { changes.weights?.int64s[$0].signum() ?? 0 }
        add(changes, to: &rows)
    }
    #expect(signs == signs.sorted() && !signs.contains(0))
}

private func makeWriter(key: [Int], limitBytes: Int64 = 1 << 30, in space: RunSpace = RunSpace()) throws -> ViewWriter {
    try ViewWriter(
        ViewLayout(fields.map(\.type.storage), key: key),
        in: space,
        limitBytes: limitBytes,
        error: .cancelled
    )
}

private func row(_ number: Int64, _ double: Double = 1) -> [Scalar] {
    [bits(double), .null, .int64(number), .null, .null]
}

private func snapshot(_ rows: Multiset, key: [Int]) throws -> ViewSnapshot {
    var writer = try makeWriter(key: key)
    try writer.add(batch(Array(rows)))
    try writer.commit()
    return writer.snapshot
}

/// A job, its stored checkpoints, a reader and a subscriber, next to the multiset that they must equal.
private struct ModelRun {
    var random: SplitMix64
    let space: RunSpace
    var writer: ViewWriter
    var inserted: [[Scalar]] = []
    var model = Multiset()
    var committed: (pieces: [ViewPiece], model: Multiset) = ([], [:])
    var chunks: [String: [[UInt8]]] = [:]
    var loaded: ViewSnapshot?
    var subscribed = Multiset()

    mutating func pick<Value>(_ values: [Value]) -> Value { values[Int(self.random.next() % UInt64(values.count))] }

    mutating func change(count: Int) throws {
        let doubles: [Scalar] = [.null] + [0, -0.0, .nan, .infinity, -1.5].map(bits)
        let long = String(repeating: "long", count: 400)
        let texts: [Scalar] = [.null] + ["", "a", "a\0", "twelve bytes", "twelve bytes+", "é"].map(Scalar.text)
        var changes: [(key: [Scalar], value: Int64)] = []
        for index in 0..<count {
            var row: [Scalar] = [
                self.pick(doubles), index % 20 == 0 ? .text(long) : self.pick(texts),
                .int64(Int64(self.random.next() % 20) - 10),
                self.pick([.null, .boolean(true), .boolean(false)]), self.pick([.null, .int128(-1), .int128(1 << 70)]),
            ]
            if !self.inserted.isEmpty, self.pick([false, false, true]) { row = self.pick(self.inserted) }
            let present = self.model[row] ?? 0
            let weight = self.pick(present > 0 ? [1, -1, -present] : [1, 1, 1, 2])
            self.model[row] = present + weight == 0 ? nil : present + weight
            self.inserted.append(row)
            changes.append((row, weight))
        }
        try self.writer.add(batch(changes))
    }

    mutating func checkpoint(_ number: Int64, isStored: Bool) throws {
        try self.writer.commit()
        let pieces = self.writer.freeze(number)
        self.writer.settle(isStored: isStored)
        guard isStored else { return }
        let ids = pieces.map { "\($0.checkpoint)/\($0.index)" }
        self.chunks = self.chunks.filter { ids.contains($0.key) }
        for (id, piece) in zip(ids, pieces) where piece.checkpoint == number {
            piece.encode { self.chunks[id, default: []].append($0) }
        }
        self.committed = (pieces, self.model)
        let (layout, old) = (self.writer.snapshot.layout, self.loaded)
        let runs = try ids.dropFirst().map { id in
            if let old, let index = old.runIDs.firstIndex(of: id) { return old.runs[index] }
            var decoder = RunDecoder(layout, in: self.space)
            for chunk in self.chunks[id] ?? [] { try decoder.append(chunk) }
            return try decoder.finish()
        }
        let new = try ViewSnapshot(layout, runs: runs, ids: Array(ids.dropFirst()), in: self.space, after: old)
        apply(try new.changes(since: old), to: &self.subscribed)
        self.loaded = new
        #expect(new.rowCount == self.model.values.reduce(0, +))
    }

    mutating func restart() throws {
        (self.writer, self.model) = (try makeWriter(key: [], in: self.space), self.committed.model)
        for piece in self.committed.pieces {
            for chunk in self.chunks["\(piece.checkpoint)/\(piece.index)"] ?? [] {
                try self.writer.restore(chunk, piece: piece.name)
            }
        }
        let kept = self.pick([[], self.committed.pieces])
        try self.writer.finishRestoring(keeping: kept.map { ($0.name, $0.checkpoint, $0.index) })
    }

    mutating func compare() throws {
        let (snapshot, model) = (try #require(self.loaded), self.committed.model)
        let isEqual = try scan(snapshot) == model && self.subscribed == model
        #expect(isEqual)
        let (column, second) = (snapshot.layout.key[0], snapshot.layout.key[1])
        let sample = self.pick(self.inserted.filter { $0[column] != .null && $0[second] != .null })
        let matching = model.filter { $0.key[column] == sample[column] }
        var found = Multiset()
        add(
            ChangeBatch(try #require(ViewTable("v", fields, snapshot).rows(withKey: [sample[column]], limit: .max))),
            to: &found
        )
        #expect(found == matching)
        let bounds = [
            ColumnBound(field: column, lower: sample[column], upper: sample[column]),
            ColumnBound(field: second, lower: sample[second], upper: nil),
        ]
        #expect(try scan(snapshot, bounds) == matching.filter { !Scalar.isLess($0.key[second], sample[second]) })
    }
}

@Suite struct ViewSnapshotTests {
    @Test(arguments: Seeds.first(2), [false, true])
    func `a view equals a multiset across aborted checkpoints, full disks and restarts`(
        seed: UInt64,
        spills: Bool
    ) throws {
        let disk = FakeDisk()
        let space = RunSpace(memoryBytes: 0, disk: spills ? disk : nil)
        var run = ModelRun(
            random: SplitMix64(seed: seed),
            space: space,
            writer: try makeWriter(key: seed % 2 == 0 ? [2, 1] : [1, 4], in: space)
        )
        for _ in 0..<3 { try run.change(count: 2_000) }
        try run.checkpoint(1, isStored: true)
        var runCount = 0

        for number in Int64(2)...40 {
            try run.change(count: run.pick([1, 30, 200, 400]))
            disk.isFull.store(run.pick([false, false, true]), ordering: .relaxed)
            let hasFailed = (try? run.writer.commit()) == nil
            disk.isFull.store(false, ordering: .relaxed)
            if hasFailed { try run.restart() }
            try run.checkpoint(number, isStored: run.pick([true, true, false]))
            if run.random.next() % 12 == 0 { try run.restart() }
            if number % 10 == 0 { try run.compare() }
            runCount = max(runCount, run.writer.snapshot.runs.count)
        }

        #expect((2...6).contains(runCount))
        #expect((run.writer.diskBytes > 0) == spills)
    }

    @Test func `many retractions of a spilled run are applied, and a page by key reads only its rows`() throws {
        var writer = try makeWriter(key: [2], in: RunSpace(memoryBytes: 0, disk: FakeDisk()))
        for (range, weight) in [(Int64(0)..<30_000, Int64(1)), (1..<10_001, -1)] {
            for start in stride(from: range.lowerBound, to: range.upperBound, by: 2_000) {
                try writer.add(batch((start..<start + 2_000).map { (row($0), weight) }))
            }
            try writer.commit()
        }
        let order = SortKey(.column(2, .bigint), isDescending: false, areNullsFirst: false)
        let page = PageRequest(where: .always, order: [order], count: 3)

        #expect(writer.snapshot.runs.count == 2)
        #expect(try scan(writer.snapshot, page: page) == [row(0): 1, row(10_001): 1, row(10_002): 1])
    }

    @Test(arguments: [(0.0, 2), (-0.0, 2), (-Double.nan, 1), (7, 0)])
    func `a search treats both zeros as equal and all NaNs as equal`(key: Double, count: Int) throws {
        let view = try snapshot([row(1, 0): 1, row(1, -0.0): 1, row(2, -0.0): 1, row(1, .nan): 1], key: [0, 2])

        #expect(ViewTable("v", fields, view).rows(withKey: [.double(key), .int64(1)], limit: 5)?.count == count)
        #expect(try scan(view).count == 4)
    }

    @Test func `duplicates are scanned in bounded batches and exceed the limit of a lookup`() throws {
        let rows: Multiset = [row(1): 1, row(2): 5_000, row(3): 1]
        let view = try snapshot(rows, key: [2])

        #expect(try scan(view) == rows)
        #expect(ViewTable("v", fields, view).rows(withKey: [.int64(2)], limit: 4_999) == nil)
    }

    @Test func `generations with different orders differ only in their changed rows`() throws {
        let old = try snapshot([row(1, 9): 1, row(2, 8): 2, row(3, 7): 1], key: [0])
        let new = try snapshot([row(1, 9): 1, row(2, 8): 1, row(0, 6): 1], key: [2])
        var changes = Multiset()

        apply(try new.changes(since: old), to: &changes)

        #expect(changes == [row(2, 8): -1, row(3, 7): -1, row(0, 6): 1])
    }

    @Test func `the retraction of a missing row is an error`() {
        #expect(throws: QueryError.self) { try snapshot([row(1): 2, row(2): -1], key: []) }
    }

    @Test func `the size limit applies to the rows that have not expired`() throws {
        var writer = try makeWriter(key: [], limitBytes: 100)
        writer.expiry = (fields, 2, 3)

        try writer.add(batch([(row(1), 1), (row(2), 3), (row(3), 2)]))
        try writer.commit()
        try writer.add(batch([(row(4), 1)]))

        #expect(try scan(writer.snapshot) == [row(3): 2])
        #expect(throws: QueryError.cancelled) { try writer.commit() }
    }

    @Test func `a truncated or unsorted run is rejected`() throws {
        var (writer, chunk) = (try makeWriter(key: [2]), [UInt8]())
        try writer.add(batch([(row(1, 9), 1), (row(2, 8), 2)]))
        try writer.commit()
        writer.freeze(1)[1].encode { chunk = $0 }
        var decoder = RunDecoder(try makeWriter(key: [0]).snapshot.layout)

        for count in 0...chunk.count { #expect(throws: QueryError.self) { try decoder.append(Array(chunk[..<count])) } }
    }
}
