import CoreTypes
import SeedKit
import Testing

@testable import DataCore

/// A simple reference model of ``DataStore`` that keeps everything in plain lists.
struct StoreModel {
    private struct Due {
        var milliseconds: Int64
        var index: UInt64
        var order: Int
        var isRunning = false

        mutating func start(seen: UInt64, now: Int64) {
            guard !self.isRunning, self.index <= seen else { return }
            (self.isRunning, self.milliseconds) = (true, self.milliseconds + now)
        }

        func isOver(at now: Int64) -> Bool { self.isRunning && self.milliseconds <= now }
    }

    private struct Row {
        var text: String
        var version: UInt64
        var due: Due?
    }

    private struct Item {
        var text: String
        var attempt: UInt16 = 0
        var isHeld = false
        var isDelayed = false
        var due: Due?
    }

    private var rows: [DataKey: Row] = [:]
    private var queues: [DataKey: [Item]] = [:]
    private var time: Int64 = 0
    private var order = 0

    subscript(key: DataKey) -> String? { self.rows[key]?.text }
    func version(of key: DataKey) -> UInt64 { self.rows[key]?.version ?? 0 }
    func ready(_ queue: DataKey) -> [String] {
        (self.queues[queue] ?? []).filter { !$0.isHeld && !$0.isDelayed }.map(\.text)
    }

    private mutating func due(_ milliseconds: Int64, _ index: UInt64) -> Due {
        self.order += 1
        return Due(milliseconds: milliseconds, index: index, order: self.order)
    }

    mutating func put(_ key: DataKey, _ text: String, _ milliseconds: Int64?, at index: UInt64) {
        let due = milliseconds.map { self.due($0, index) }
        self.rows[key] = Row(text: text, version: index, due: due)
    }

    mutating func remove(_ key: DataKey) { self.rows[key] = nil }

    mutating func renew(_ key: DataKey, _ milliseconds: Int64, at index: UInt64) {
        guard self.rows[key] != nil else { return }
        let due = self.due(milliseconds, index)
        self.rows[key]?.due = due
    }

    mutating func send(_ text: String, to queue: DataKey, _ milliseconds: Int64, at index: UInt64) {
        var item = Item(text: text)
        if milliseconds > 0 { (item.isDelayed, item.due) = (true, self.due(milliseconds, index)) }
        self.queues[queue, default: []].append(item)
    }

    mutating func dequeue(_ queue: DataKey) -> String? {
        guard let place = self.queues[queue]?.firstIndex(where: { !$0.isHeld && !$0.isDelayed }) else { return nil }
        return self.queues[queue]?.remove(at: place).text
    }

    mutating func lease(_ queue: DataKey, _ milliseconds: Int64, at index: UInt64) -> String? {
        guard let place = self.queues[queue]?.firstIndex(where: { !$0.isHeld && !$0.isDelayed }) else { return nil }
        let due = self.due(milliseconds, index)
        self.queues[queue]?[place].isHeld = true
        self.queues[queue]?[place].attempt += 1
        self.queues[queue]?[place].due = due
        return self.queues[queue]?[place].text
    }

    /// Removes a leased item that its holder has finished.
    mutating func finish(_ text: String, of queue: DataKey) { self.queues[queue]?.removeAll { $0.text == text } }

    mutating func tick(_ milliseconds: Int64, seen: UInt64) {
        self.time += milliseconds
        let (now, rows, queues) = (self.time, self.rows, self.queues)
        self.rows = rows.mapValues { row in
            var row = row
            row.due?.start(seen: seen, now: now)
            return row
        }
        .filter { $0.value.due?.isOver(at: now) != true }
        self.queues = queues.mapValues { items in
            let items = items.map { item in
                var item = item
                item.due?.start(seen: seen, now: now)
                if item.isHeld, item.due?.isOver(at: now) == true { item.isHeld = false }
                return item
            }
            let isLate = { (item: Item) in item.isDelayed && item.due?.isOver(at: now) == true }
            let late = items.filter(isLate).sorted { left, right in
                guard let first = left.due, let second = right.due else { return false }
                return (first.milliseconds, first.order) < (second.milliseconds, second.order)
            }
            return items.filter { !isLate($0) } + late.map { Item(text: $0.text) }
        }
    }
}

@Suite struct StoreModelTests {
    private static let rows = (0..<6).map { DataKey(stringLiteral: "rows/\($0)") }
    private static let queues = (0..<3).map { DataKey(stringLiteral: "queues/\($0)") }

    /// Applies random entries to the store and the model, and occasionally restores the store from a snapshot.
    @Test(arguments: Seeds.first(14))
    func `a store matches its model under random commands and snapshots`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var log = StoreUnderTest()
        var model = StoreModel()
        var held: [(queue: DataKey, item: QueueItem)] = []
        for step in 0..<400 {
            let row = Self.rows[random.next(in: 0..<Self.rows.count)]
            let queue = Self.queues[random.next(in: 0..<Self.queues.count)]
            let wait = Int64(random.next(in: 1..<200))
            let index = log.index + 1
            switch random.next(in: 0..<10) {
            case 0, 1:
                let end = random.chance(percent: 50) ? wait : nil
                let version = model.version(of: row)
                _ = try log.commit(.put(row, "\(step)", end), reads: [.init(row, version: version)])
                model.put(row, "\(step)", end, at: index)
            case 2:
                _ = try log.commit(.remove(row))
                model.remove(row)
            case 3:
                _ = try log.commit(.renew(row, milliseconds: wait))
                model.renew(row, wait, at: index)
            case 4, 5:
                let later = random.chance(percent: 30) ? wait : 0
                _ = try log.commit(.send("\(step)", to: queue, after: later))
                model.send("\(step)", to: queue, later, at: index)
            case 6: #expect(try log.commit(.dequeue(queue)).texts == [model.dequeue(queue)], "seed \(seed)")
            case 7:
                let lease = DataTransaction.Operation.lease(
                    queue,
                    milliseconds: wait,
                    attemptLimit: .max,
                    failures: "queues/dead"
                )
                let item = try log.commit(lease).items.first ?? nil
                #expect(item?.text == model.lease(queue, wait, at: index), "seed \(seed)")
                if let item { held.append((queue, item)) }
            case 8:
                guard !held.isEmpty else { continue }
                let (queue, item) = held.remove(at: random.next(in: 0..<held.count))
                let take = DataTransaction.Operation.take(queue, number: item.number, attempt: item.attempt)
                if try log.commit(take) == .done(version: index, items: []) { model.finish(item.text, of: queue) }
            default:
                let seen = random.chance(percent: 80) ? log.index : log.index / 2
                _ = try log.perform(.tick(previous: log.store.lastTick, milliseconds: wait, seen: seen))
                model.tick(wait, seen: seen)
            }
            if random.chance(percent: 5) { try log.restart() }
            for row in Self.rows { #expect(log[row] == model[row], "seed \(seed), step \(step)") }
            for queue in Self.queues {
                let items = log.store.items(of: queue, limit: .max).map(\.text)
                #expect(items == model.ready(queue), "seed \(seed), step \(step)")
            }
        }
    }
}
