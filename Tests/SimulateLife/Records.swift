import CoreTypes
import ModelConnectors
import SimulatedKernel

/// A row of any output: a copied record, a count and a sum of IDs, or the same for a window.
struct Row: Hashable, Codable {
    var key: String?
    var id: Int64?
    var count: Int64?
    var sum: Int64?
    var window: Int64?

    enum CodingKeys: String, CodingKey {
        case key = "k"
        case id
        case count = "n"
        case sum = "s"
        case window = "window-start"
    }
}

/// The recomputation of an output from the input.
struct Expectation {
    /// The rows that may appear, each with the number of the burst that makes it due.
    private(set) var bursts: [Row: Int] = [:]

    /// Whether a later row of a key stands for the earlier ones.
    let isUpdating: Bool

    mutating func add(_ row: Row, in burst: Int) { self.bursts[row] = burst }

    /// Describes a row that is wrong or repeated.
    func wrongRow(in rows: [Row], mayRepeat: Bool = false) -> String? {
        var seen: Set<Row> = []
        for row in rows {
            if self.bursts[row] == nil { return "\(row.json) is not in the recomputation" }
            if !seen.insert(row).inserted, !mayRepeat { return "\(row.json) appears twice" }
        }
        return nil
    }

    /// Describes the rows that are due up to a burst and have not appeared.
    func missingRows(in rows: [Row], upTo burst: Int) -> String? {
        let present = Set(rows)
        let newest = Dictionary(rows.map { ($0.key, self.bursts[$0] ?? 0) }, uniquingKeysWith: max)
        let missing = self.bursts.filter { row, due in
            due <= burst && !(self.isUpdating ? newest[row.key] ?? 0 >= due : present.contains(row))
        }
        guard let first = missing.min(by: { $0.value < $1.value }) else { return nil }
        let last = newest.values.max() ?? 0
        return
            "\(missing.count) rows are missing, from \(first.key.json) of burst \(first.value); the output ends at \(last)"
    }
}

/// The producer of a pipeline's input, which also recomputes the output.
final class Feed {
    private let world: World
    private var random: SplitMix64
    private(set) var burst = 0
    private(set) var expectation: Expectation
    private(set) var copies = Expectation(isUpdating: false)
    private(set) var partitionCounts: [String: Int] = [:]
    private var totals: [String: Row] = [:]
    private var lastID: Int64 = 0
    var addedFieldCount = 0
    var isPaused = false

    static let windowSeconds: Int64 = 2
    static let tables = ["a", "b", "c"]

    init(_ world: World) {
        self.world = world
        self.random = SplitMix64(seed: world.kernel.scheduler.random.next())
        self.expectation = Expectation(isUpdating: world.plan.language == .sql && world.plan.operation == .count)
        for _ in 0...self.random.next(in: 0..<4) { self.addPartition(to: "in") }
        for table in Self.tables {
            world.database.change { $0.createTable(table, columns: ["id": .bigint, "v": .bigint, "w": .bigint]) }
        }
        self.write()
        if world.plan.skipsErrors { self.writeMalformedRecord() }
        world.spawn {
            while true {
                world.pause(self.random.next(in: 100..<1_500))
                if !self.isPaused { self.write() }
            }
        }
    }

    private var now: Int64 { Kernel.startMilliseconds + Int64(self.world.milliseconds) }

    func addPartition(to topic: String) {
        self.partitionCounts[topic, default: 0] += 1
        self.world.broker.change { broker in
            broker.create(topic, partitions: 0)
            broker.addPartition(topic)
        }
    }

    func writeMalformedRecord() {
        self.world.broker.change { $0.append("in", partition: 0, value: "{broken", timestamp: self.now) }
    }

    func write() {
        self.burst += 1
        guard self.world.plan.source == .topic else { return self.commit() }
        let time = self.now
        let window = self.world.plan.operation == .window ? time - time % (Self.windowSeconds * 1_000) : nil
        if self.totals.first?.value.window != window {
            for row in exchange(&self.totals, with: [:]).values { self.expectation.add(row, in: self.burst) }
        }
        // Only the first records have the optional field `v`.
        let extra = self.burst == 1 ? #","v":1"# : self.addedFieldCount > 0 ? #","added":1"# : ""
        self.world.broker.change { broker in
            for (topic, count) in self.partitionCounts {
                for partition in 0..<count {
                    // A running total has one order only if its key stays in one partition.
                    let key =
                        window == nil ? "\(topic)\(partition)-\(self.burst % 2)" : self.random.pick(["x", "y", "z"])
                    self.count(key, in: window)
                    let value = #"{"id":\#(self.lastID),"k":"\#(key)","ts":\#(time)\#(extra)}"#
                    broker.append(topic, partition: partition, value: value, timestamp: time)
                }
            }
        }
    }

    private func count(_ key: String, in window: Int64?) {
        self.lastID += 1
        let old = self.totals[key]
        let total = Row(key: key, count: (old?.count ?? 0) + 1, sum: (old?.sum ?? 0) + self.lastID, window: window)
        let copy = Row(key: key, id: self.lastID)
        self.totals[key] = total
        self.copies.add(copy, in: self.burst)
        if window == nil { self.expectation.add(self.world.plan.operation == .copy ? copy : total, in: self.burst) }
    }

    /// Changes every table in one transaction, with values that no part of a transaction adds up to.
    private func commit() {
        let changes = Self.tables.flatMap { table -> [Database.Change] in
            let row = [0..<6, 0..<1 << 40, 0..<1 << 40].map { Database.Value.integer(Int64(self.random.next(in: $0))) }
            return [
                .delete(table: table, key: .integer(Int64(self.random.next(in: 0..<12)))),
                .upsert(table: table, row: row),
            ]
        }
        self.world.database.change { $0.commit(changes) }
        let rows = Self.tables.flatMap(self.world.database.current.rows)
        let sum = rows.reduce(Int64(0)) { sum, row in
            if case .integer(let value) = row[self.valuePosition] { sum + value } else { sum }
        }
        self.expectation.add(Row(key: "all", count: Int64(rows.count), sum: sum), in: self.burst)
    }

    /// The position of the column `v`.
    private var valuePosition = 1

    func exchangeColumns() {
        self.world.database.change { for table in Self.tables { $0.exchangeColumns("v", "w", of: table) } }
        self.valuePosition = 3 - self.valuePosition
        self.write()
    }
}
