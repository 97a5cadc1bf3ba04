import ConnectorKit
import CoreTypes
import EngineTestKit
import FluentSyntax
import SeedKit
import Testing

@testable import Engine

/// Tests the slices of a rolling window, which may consist of several tables whose values have not been deduplicated.
@Suite struct SliceLayerTests {
    @Test(arguments: Seeds.first(30))
    func `distinct values are counted once however their slices arrive, are stored and are merged`(
        seed: UInt64
    ) throws {
        var random = SplitMix64(seed: seed)
        var run = try LayeredRun.begun()

        for slice in 0..<Int64(12) {
            for _ in 0..<random.next(in: 0..<[2, 6, 24][random.next(in: 0..<3)]) {
                let start = max(slice - Int64(random.chance(percent: 20) ? random.next(in: 0..<4) : 0), 0)
                try run.receive(slice: start * LayeredRun.slide, &random)
                if random.chance(percent: 10) { try run.disturb(&random) }
            }
            try run.fire(through: (slice + 1) * LayeredRun.slide)
            if random.chance(percent: 30) { try run.disturb(&random) }
        }

        let difference = firstDifference(run.lines, run.expected)
        #expect(difference == nil, "seed \(seed)")
    }
}

/// A window subtask, together with lists of the records that it received.
private struct LayeredRun: ~Copyable {
    static let size: Int64 = 3_000
    static let slide: Int64 = 1_000
    private static let userCount: Int64 = 4

    private struct Visit {
        let slice: Int64
        let user: Int64
        let page: Int
    }

    private let stream: CompiledStream
    private let layout: WindowLayout
    private var stage: WindowStage
    private var visits: [Visit] = []
    private var storedPieces: [PieceID: [[UInt8]]] = [:]
    private var checkpoint: Int64 = 0
    private var firedEnd: Int64 = 0
    private var arena = Arena(limitBytes: 64 << 20)

    /// The lines that were fired, followed by the expected lines.
    private(set) var lines: [String] = []
    private(set) var expected: [String] = []

    /// A hint to tables that values rarely repeat.
    private let expectation: TableExpectation

    static func begun() throws -> LayeredRun {
        let stream = try TextStream.compiled(
            """
            (window (sliding-window \(Self.size) \(Self.slide))
              (group-by :user (aggregate :n (count) :pages (count-distinct :page))))
            """
        )
        return LayeredRun(stream, try #require(stream.windows).layout)
    }

    private init(_ stream: CompiledStream, _ layout: WindowLayout) {
        self.stream = stream
        self.layout = layout
        self.stage = stream.makeWindowStage(subtask: 0, form: .lines)
        let unique = SliceBox(layout)
        for page in 0..<1_000 { Self.add(Visit(slice: 0, user: 0, page: page), to: unique, &self.arena) }
        var expectation = TableExpectation()
        expectation.learn(from: unique.table)
        self.expectation = expectation
    }

    private static func add(_ visit: Visit, to box: SliceBox, _ arena: inout Arena) {
        let isLong = visit.page % 2 == 0
        let page = arena.makeText(.string, utf8: isLong ? "/a/page/with/a/long/name/\(visit.page)" : "/\(visit.page)")
        let states = unsafe box.table.states(of: KeyWords(integer: visit.user), longKey: nil)
        for column in box.table.layout.columns {
            TableWorld.withEncoding(page ?? .nil) { value, encoding in
                unsafe box.table.add(value, encoding, time: visit.slice, to: states, column: column)
            }
        }
    }

    /// Receives a table for a slice, which may be late.
    mutating func receive(slice: Int64, _ random: inout SplitMix64) throws {
        let isLookedAt = random.chance(percent: 30)
        let box = SliceBox(self.layout, expectation: self.expectation, isShipped: !isLookedAt)
        #expect(box.table.isComplete == isLookedAt)
        // A table with few rows is kept unchanged.
        for _ in 0..<random.next(in: 1..<(random.chance(percent: 20) ? 3 : 200)) {
            let user = Int64(random.next(in: 0..<Int(Self.userCount)))
            let visit = Visit(slice: slice, user: user, page: random.next(in: 0..<60))
            Self.add(visit, to: box, &self.arena)
            if slice + Self.size > self.firedEnd { self.visits.append(visit) }
        }
        let tables = ShippedTables()
        tables.append(box, slice: slice, recordCount: box.table.keyCount)
        try self.stage.receive(tables)
        self.takeLines()
    }

    /// Advances event time through `end` and fires the windows.
    mutating func fire(through end: Int64) throws {
        self.stage.advance(to: end - 1)
        while try self.stage.step() {}
        self.takeLines()
        self.firedEnd = end
        for user in 0..<Self.userCount {
            let pages = self.visits.filter { $0.user == user && $0.slice < end && $0.slice >= end - Self.size }.map(
                \.page
            )
            guard !pages.isEmpty else { continue }
            self.expected.append(
                #"{"user":\#(user),"n":\#(pages.count),"pages":\#(Set(pages).count),"#
                    + #""window-start":\#(end - Self.size),"window-end":\#(end)}"#
            )
        }
    }

    private mutating func takeLines() {
        let fired = unsafe self.stage.output.withBytes(from: 0) { unsafe String(decoding: $0, as: UTF8.self) }
        self.lines += fired.split(separator: "\n").map(String.init).sorted()
        self.stage.output.removeAll()
    }

    /// Randomly takes a checkpoint, resumes from one, or merges layers.
    mutating func disturb(_ random: inout SplitMix64) throws {
        if random.chance(percent: 40) {
            while try self.stage.tidy(), random.chance(percent: 80) {}
            return
        }
        self.checkpoint += 1
        let pieces = try self.stage.freeze(self.checkpoint).pieces
        if random.chance(percent: 30) { try self.receive(slice: self.firedEnd, &random) }
        for piece in pieces where piece.isNew {
            var chunks = piece.absorbed.flatMap { self.storedPieces[$0] ?? [] }
            try piece.content?.encode { chunks.append($0) }
            self.storedPieces[piece.id] = chunks
        }
        self.stage.settle(self.checkpoint, isStored: true)
        guard random.chance(percent: 30) else { return }
        // Take another checkpoint, because the previous one lacks what arrived since.
        self.checkpoint += 1
        let last = try self.stage.freeze(self.checkpoint).pieces
        var next = self.stream.makeWindowStage(subtask: 0, form: .lines)
        for piece in last {
            var chunks = (piece.absorbed + [piece.id]).flatMap { self.storedPieces[$0] ?? [] }
            try piece.content?.encode { chunks.append($0) }
            self.storedPieces[piece.id] = chunks
            for chunk in chunks { try next.restore(chunk, of: piece.name) }
        }
        for piece in last { try next.noteStored(piece.id, name: piece.name, keyCount: piece.keyCount) }
        self.stage = next
    }
}
