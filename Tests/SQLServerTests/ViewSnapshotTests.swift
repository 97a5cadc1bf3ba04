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
            self.disk.largestWriteBytes.max(bytes.count, ordering: .relaxed)
            precondition(offset + bytes.count <= self.buffer.byteCount)
            unsafe (self.buffer.base + offset).copyMemory(from: bytes.base, byteCount: bytes.count)
        }

        func finishWriting() {}
    }

    let isFull = Atomic(false)
    let largestWriteBytes = Atomic(0)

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

private func makeWriter(
    key: [Int],
    limitBytes: Int64 = 1 << 30,
    in space: RunSpace = RunSpace(),
    format: ViewFormat = .divided
) throws -> ViewWriter {
    try ViewWriter(
        ViewLayout(fields.map(\.type.storage), key: key),
        in: space,
        format: format,
        stepBytesMinimum: 100 << 10,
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

    /// The number of rows that the reader decoded for the last checkpoint.
    var decodedCount = 0

    var hasDraft: Bool { self.committed.pieces.contains { $0.name.hasPrefix("draft") } }

    mutating func insert(_ numbers: some Sequence<Int64>, weight: Int64 = 1, textBytes: Int = 0) throws {
        let text = Scalar.bytes([UInt8](repeating: 120, count: textBytes))
        let rows: [[Scalar]] = numbers.map {
            [.null, $0 % 7 == 0 ? .text("the row number \($0)") : text, .int64($0), .null, .null]
        }
        for row in rows {
            let count = self.model[row, default: 0] + weight
            self.model[row] = count == 0 ? nil : count
        }
        self.inserted += rows
        for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
            try self.writer.add(batch(rows[start...].prefix(ColumnBatch.rowLimit).map { ($0, weight) }))
        }
    }

    /// Stores runs that a few more rows cause to be merged in steps; a large base is not one of the inputs.
    mutating func prepareMerge(baseCount: Int64) throws {
        try self.insert(0..<baseCount)
        try self.checkpoint(1, isStored: true)
        try self.insert(stride(from: 0, to: 12_000, by: 2), weight: -1)
        try self.checkpoint(2, isStored: true)
        try self.insert(stride(from: 1, to: 10_400, by: 4), weight: 2)
        try self.checkpoint(3, isStored: true)
        try self.insert(stride(from: 0, to: 11_500, by: 10), weight: 2)
        try self.checkpoint(4, isStored: true)
        try self.insert(stride(from: 1, to: 10_800, by: 20), weight: -1)
        try self.checkpoint(5, isStored: true)
    }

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
        var (runs, decoded) = (StoredRuns(), [String: ViewRun]())
        for (id, piece) in zip(ids, pieces).dropFirst() { runs.append(name: piece.name, id: id) }
        for id in runs.missingIDs(after: old).sorted() {
            var decoder = RunDecoder(layout, in: self.space)
            for chunk in self.chunks[id] ?? [] { try decoder.append(chunk) }
            decoded[id] = try decoder.finish()
        }
        self.decodedCount = zip(ids, pieces).filter { decoded[$0.0] != nil }.reduce(0) { $0 + $1.1.rowCount }
        let new = try runs.snapshot(layout, decoded: decoded, after: old, in: self.space)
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
        try self.writer.finishRestoring(
            keeping: kept.map {
                ViewPiece(name: $0.name, checkpoint: $0.checkpoint, index: $0.index, rowCount: $0.rowCount)
            }
        )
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

extension ModelRun {
    init(seed: UInt64 = 0, in space: RunSpace = RunSpace(), format: ViewFormat = .divided) throws {
        self.init(
            random: SplitMix64(seed: seed),
            space: space,
            writer: try makeWriter(key: [2, 1], in: space, format: format)
        )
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

    @Test(arguments: Seeds.first(2))
    func `a merge in steps survives aborted checkpoints, full disks, shrinking and restarts`(seed: UInt64) throws {
        let disk = FakeDisk()
        var run = try ModelRun(seed: seed, in: RunSpace(memoryBytes: 0, disk: disk))
        try run.prepareMerge(baseCount: seed % 2 == 0 ? 15_000 : 27_000)
        for number in Int64(6)...19 where !run.hasDraft {
            try run.insert(-20 * number..<20 - 20 * number)
            try run.checkpoint(number, isStored: true)
        }
        try #require(run.hasDraft)

        for number in Int64(20)...49 {
            try run.change(count: run.pick([1, 30, 100]))
            disk.isFull.store(run.random.next() % 12 == 0, ordering: .relaxed)
            if disk.isFull.load(ordering: .relaxed) {
                let hasFailed = (try? run.writer.commit()) == nil
                disk.isFull.store(false, ordering: .relaxed)
                if hasFailed { try run.restart() }
            }
            let hadDraft = run.hasDraft
            try run.checkpoint(number, isStored: run.pick([true, true, false]))
            if number == 20 || run.random.next() % 30 == 0 { try run.restart() }
            if run.random.next() % 20 == 0 { try run.writer.shrink() }
            if hadDraft, !run.hasDraft { try run.compare() }
        }
        try run.restart()
        try run.checkpoint(50, isStored: true)

        try run.compare()
    }

    @Test(arguments: [15_000, 27_000] as [Int64])
    func `a large merge is written and loaded a few pages at a time`(baseCount: Int64) throws {
        var run = try ModelRun()
        try run.prepareMerge(baseCount: baseCount)

        for number in Int64(6)...28 {
            try run.insert(-20 * number..<20 - 20 * number)
            try run.checkpoint(number, isStored: true)
            #expect(run.decodedCount < 3 * ColumnBatch.rowLimit)
        }

        #expect(run.loaded?.runs.count == (baseCount == 15_000 ? 2 : 3))
        #expect(!run.hasDraft && run.committed.pieces[0].name.hasPrefix("view-2,"))
        let table = ViewTable("v", fields, try #require(run.loaded))
        for row in stride(from: 0, to: Int(baseCount), by: 97).map({ run.inserted[$0] }) {
            #expect(table.rows(withKey: [row[2]], limit: .max)?.count == Int(run.model[row] ?? 0))
        }
        try run.compare()
    }

    @Test func `the format of earlier releases has one piece for each run and one chunk for each page`() throws {
        var run = try ModelRun(format: .whole)
        try run.prepareMerge(baseCount: 15_000)

        for number in Int64(6)...7 {
            try run.insert(-90 * number..<90 - 90 * number, textBytes: number == 7 ? 15_000 : 0)
            try run.checkpoint(number, isStored: true)

            #expect(run.committed.pieces[0].name.hasPrefix("view-1,"))
            for piece in run.committed.pieces.dropFirst() {
                let pageCount = (piece.rowCount - 1) / ColumnBatch.rowLimit + 1
                #expect(run.chunks["\(piece.checkpoint)/\(piece.index)"]?.count == pageCount)
            }
        }
        try run.compare()
    }

    @Test(arguments: [2 << 20, 1 << 30])
    func `wide rows are spilled, stored and subscribed to about a mebibyte at a time`(memoryBytes: Int) throws {
        let (disk, limit) = (FakeDisk(), 5 << 18)
        var run = try ModelRun(in: RunSpace(memoryBytes: memoryBytes, disk: disk))

        try run.insert(0..<2_100, textBytes: 1_300)
        try run.insert(1_500..<1_510, textBytes: 1_300)
        try run.checkpoint(1, isStored: true)

        try run.compare()
        #expect(disk.largestWriteBytes.load(ordering: .relaxed) < limit)
        #expect(run.chunks.values.joined().map(\.count).max() ?? .max < limit)
        #expect(try run.loaded?.changes(since: nil).next()?.rows.byteCount ?? .max < limit)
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
