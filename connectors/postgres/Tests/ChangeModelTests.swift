import Columns
import ConnectorKit
import CoreTypes
import SeedKit
import TableKit
import Testing

@testable import PostgresConnector

private typealias Tables = [[Int64: String]]

/// A server with two tables of an integer key and a text, which follows the documented rules of a slot.
private struct ModelServer {
    private(set) var history: [(end: Int64, tables: Tables, messages: [[UInt8]])] = [(10, [[:], [:]], [])]
    var confirmed: Int64 = 10

    /// The commit time, which a restore does not turn back.
    var clock: Int64 = 0

    var end: Int64 { self.history[self.history.count - 1].end }

    static func number(_ value: some BinaryInteger, _ width: Int) -> [UInt8] {
        (0..<width).reversed().map { UInt8(truncatingIfNeeded: Int64(value) >> (8 * $0)) }
    }

    private static func message(_ tag: Unicode.Scalar, _ parts: [UInt8]...) -> [UInt8] {
        Array([[UInt8(ascii: "w")], [UInt8](repeating: 0, count: 24), [UInt8(ascii: tag)]].joined()) + parts.joined()
    }

    private static func keepalive(_ position: Int64) -> [UInt8] {
        Array([[UInt8(ascii: "k")], self.number(position, 8), self.number(0, 9)].joined())
    }

    /// Encodes a row, in which nil is an unchanged value of a new row or an omitted value of an old key.
    private static func row(_ tag: Unicode.Scalar, _ key: Int64, _ text: String?) -> [UInt8] {
        var bytes: [UInt8] = [UInt8(ascii: tag), 0, 2]
        for value in ["\(key)", text] {
            bytes.append(UInt8(ascii: value != nil ? "t" : tag == "N" ? "u" : "n"))
            if let value { bytes += self.number(value.utf8.count, 4) + value.utf8 }
        }
        return bytes
    }

    mutating func commit(using random: inout SplitMix64) {
        var (tables, changes) = (self.history[self.history.count - 1].tables, [[UInt8]]())
        let end = self.end + 10
        self.clock += 1
        for _ in 0..<random.next() % 6 {
            let (table, key, other) = (Int(random.next() % 2), Int64(random.next() % 6), Int64(random.next() % 6))
            let (oid, text) = (
                Self.number(table + 1, 4), ["", "\\N", "a\tb\nc\\", "text at \(end)"][Int(random.next() % 4)]
            )
            switch random.next() % 10 {
            case 0:
                changes.append(Self.message("T", Self.number(1, 4), [0], oid))
                tables[table] = [:]
            case 1: changes.append(Self.keepalive(end))
            case _ where tables[table][key] == nil:
                changes.append(Self.message("I", oid, Self.row("N", key, text)))
                tables[table][key] = text
            case 2, 3:
                changes.append(Self.message("D", oid, Self.row("K", key, nil)))
                tables[table][key] = nil
            case 4: changes.append(Self.message("U", oid, Self.row("N", key, nil)))
            default:
                let new = tables[table][other] == nil ? other : key
                changes.append(
                    Self.message("U", oid, new == key ? [] : Self.row("K", key, nil), Self.row("N", new, text))
                )
                tables[table][key] = nil
                tables[table][new] = text
            }
        }
        let (begin, commit) = (
            Self.message("B", Self.number(end - 5, 8), Self.number(self.clock, 8), Self.number(0, 4)),
            Self.message("C", Self.number(0, 9), Self.number(end, 8))
        )
        self.history.append((end, tables, changes.isEmpty ? [Self.keepalive(end)] : [begin] + changes + [commit]))
    }

    /// Returns what the server sends from a position, which silently omits everything that has been confirmed.
    func messages(after position: Int64) -> [[UInt8]] {
        self.history.filter { $0.end > max(position, self.confirmed) }.flatMap(\.messages)
    }
}

/// A job that consists of the cores, and that keeps three checkpoints.
private struct ModelJob {
    private static let layout = ChangeLayout(
        table: "t",
        columns: [20, 25].map {
            PostgresColumn(name: "c", type: PostgresType(name: "t", declared: .init(oid: $0), base: .init(oid: $0)))
        },
        positions: [0, 1],
        width: 2,
        key: [0],
        isForRecords: false
    )

    var server = ModelServer()
    var tables: Tables = [[:], [:]]
    var checkpoints: [(position: Int64, tables: Tables, mark: Int64?)] = [(10, [[:], [:]], nil)]
    var queue = ChangeQueue<Never>(memberCount: 2, position: 10)
    var assembler = ChangeAssembler(tables: [], position: 0)
    var feedback = SlotFeedback(confirmed: 0)
    var inFlight: [[UInt8]] = []

    mutating func reconnect() throws {
        let (position, slot) = (self.queue.received, SlotState(name: "s", confirmed: self.server.confirmed))
        try SlotState.check(slot, named: "s", resumingAt: position, endOfLog: self.server.end)
        let history = HistoryCheck(self.queue.receivedMark, confirmed: slot.confirmed, end: position)
        self.assembler = ChangeAssembler(tables: [1, 2], position: position, history: history)
        for member in 0..<2 { self.assembler.define(member, as: Self.layout) }
        (self.inFlight, self.feedback) = (
            self.server.messages(after: self.assembler.received), SlotFeedback(confirmed: slot.confirmed)
        )
    }

    mutating func receive(publishes: Bool) throws {
        if !self.inFlight.isEmpty {
            let message = Buffer(copying: self.inFlight.removeFirst())
            _ = try self.assembler.step(message.bytes)
            withExtendedLifetime(message) {}
        }
        if publishes, let pages = self.assembler.takeCommitted() {
            self.queue.add(.init(pages: pages, end: self.assembler.position, mark: self.assembler.mark))
        }
    }

    mutating func deliver(_ member: Int) throws {
        guard case .memory(let buffer) = self.queue.take(for: member)?.page.content else { return }
        let block = MessageBlock(capacity: ColumnBatch.rowLimit)
        block.append(entriesOf: buffer, Self.layout, position: 0)
        let changes = try ChangeRows([Field("id", .bigint), Field("text", .text)]).decode(block, in: 0..<block.count)
            .changes
        for row in 0..<changes.count {
            let (key, text) = (changes.rows.columns[0].int64s[row], changes.rows.columns[1].texts.bytes(at: row))
            switch changes.weights?.int64s[row] {
            case Int64.min: self.tables[member] = [:]
            case -1: self.tables[member][key] = nil
            default: if !text.equals(ChangeLayout.unchanged.bytes) { self.tables[member][key] = text.string }
            }
        }
        withExtendedLifetime((buffer, changes)) {}
    }

    mutating func step(now: Int64, using random: inout SplitMix64) throws {
        switch random.next() % 100 {
        case 0..<7:
            self.server.commit(using: &random)
            self.inFlight += self.server.messages(after: self.server.end - 1)
        case 7..<9: try self.reconnect()
        case 9:
            self.checkpoints.removeLast(Int.random(in: 0..<self.checkpoints.count, using: &random))
            let restored = self.checkpoints[self.checkpoints.count - 1]
            let mark = CommitMark(stored: restored.mark, before: restored.position)
            self.queue = ChangeQueue(memberCount: 2, position: restored.position, mark: mark)
            self.tables = restored.tables
            try self.reconnect()
        case 10..<20 where self.queue.allowsBarrier:
            let mark = self.queue.mark.stored(before: self.queue.position)
            self.checkpoints = Array(self.checkpoints.suffix(2)) + [(self.queue.position, self.tables, mark)]
        case 20..<45: try self.deliver(Int(random.next() % 2))
        default: try self.receive(publishes: random.next() % 2 == 0)
        }
        let status = self.feedback.tick(
            now: now,
            received: self.assembler.position,
            released: self.checkpoints[0].position
        )
        self.server.confirmed = status?.confirmed ?? self.server.confirmed
    }
}

@Suite struct ChangeModelTests {
    @Test(arguments: Seeds.first(20))
    func `every barrier sees a committed state despite outages and restarts`(seed: UInt64) throws {
        var (job, random) = (ModelJob(), SplitMix64(seed: seed))
        try job.reconnect()

        for step in 0..<Int64(1_000) {
            try job.step(now: 100 * step, using: &random)
            let committed = job.server.history.last { $0.end == job.queue.position }?.tables
            try #require(!job.queue.allowsBarrier || job.tables == committed, "seed \(seed), step \(step)")
        }
        for step in 0..<2_000 {
            try job.receive(publishes: true)
            try job.deliver(step % 2)
        }

        #expect(job.queue.position == job.server.end)
        #expect(job.tables == job.server.history.last?.tables)
        #expect(job.server.confirmed == job.checkpoints[0].position)
    }

    @Test(arguments: Seeds.first(200))
    func `a restored server is refused if and only if changes differ before the position`(seed: UInt64) throws {
        var (job, random) = (ModelJob(), SplitMix64(seed: seed))
        try job.reconnect()
        for step in 0..<Int64(60) { try job.step(now: step, using: &random) }
        var copy = job.server
        for step in 60..<Int64(120) { try job.step(now: step, using: &random) }
        copy.clock = job.server.clock
        while copy.end < job.server.end { copy.commit(using: &random) }
        let divergent = zip(job.server.history, copy.history).filter {
            $0.end <= job.queue.received && $0.messages != $1.messages
        }
        let differs = divergent.flatMap { $0.messages + $1.messages }.contains { message in
            message.count > 25 && "IUDT".utf8.contains(message[25])
        }

        job.server = copy
        let refusals = (0..<2).map { _ in
            do {
                try job.reconnect()
                while !job.inFlight.isEmpty { try job.receive(publishes: true) }
                return false
            } catch {
                return error as? PostgresError == HistoryCheck.diverged
            }
        }

        #expect(refusals == [differs, differs], "seed \(seed)")
    }

    @Test func `the stored form of a mark does not change`() {
        let mark = CommitMark(position: 0x1_2345_6780, microseconds: 123_456_789)

        #expect(mark.stored(before: 0x1_2345_6800) == -9218247941288112757)
    }

    @Test func `a stored mark keeps large positions, and forgets a transaction that is terabytes old`() {
        let mark = CommitMark(position: 1 << 50 - 8, microseconds: 123_456_789)

        let read = [1 << 50 + 8, 1 << 51].map { CommitMark(stored: mark.stored(before: $0), before: $0) }

        #expect(read[0] == mark)
        #expect(read[1]?.isTransaction == false)
    }

    @Test func `the status is sent every five seconds without any progress`() {
        var feedback = SlotFeedback(confirmed: 7)

        let sent = [0, 4_999, 5_000, 9_000, 10_000].map { feedback.tick(now: $0, received: 9, released: 0)?.confirmed }

        #expect(sent == [7, nil, 7, nil, 7])
    }

    @Test func `a job has caught up only after it has reached an observed end of the log`() {
        var queue = ChangeQueue<Never>(memberCount: 1, position: 10)

        queue.noteEndOfLog(20, at: 100)
        let before = queue.isCaughtUp(at: 100)
        queue.add(.init(end: 20))
        queue.noteEndOfLog(30, at: 200)

        #expect([before, queue.isCaughtUp(at: 200), queue.isCaughtUp(at: 2_000)] == [false, true, false])
        #expect(queue.confirmedAt == 100)
    }

    @Test func `a log that ends before the checkpoint is refused`() {
        let slot = SlotState(name: "s", confirmed: 5)

        #expect(throws: PostgresError.self) { try SlotState.check(slot, named: "s", resumingAt: 9, endOfLog: 8) }
    }
}
