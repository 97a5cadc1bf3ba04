internal import CoreTypes

/// An unsent time slice, with one pre-aggregation table for each downstream subtask that owns any of its keys.
struct OpenSlice: HasStartTime {
    let start: Int64
    fileprivate(set) var boxes: [SliceBox?]

    /// The number of records in the tables, for each downstream subtask.
    fileprivate(set) var recordCounts: [Int]
}

/// The tables in which a source subtask pre-aggregates records by slice and key until they are sent.
struct OpenTables {
    private var slices = OrderedSlices<OpenSlice>()
    private let layout: WindowLayout

    /// A mapping from key group to downstream subtask, which is empty if there is only one.
    private var subtasksOfGroups: [Int32] = []
    private var tableCount = 1
    private let routing: Routing
    private var expectation = TableExpectation()

    /// The total size of the tables in bytes.
    ///
    /// `keyCount` counts each key once for every slice that contains it.
    private(set) var bytes = 0
    private(set) var keyCount = 0

    private var load = TableLoad()

    /// Whether the tables should be sent before they grow further.
    var areFutile: Bool { !self.areHandedOver && self.load.isFutile(keyCount: self.keyCount) }

    /// The start of the oldest unsent slice, or nil if there is none.
    var firstStart: Int64? { self.slices.first?.start }

    /// Scratch space for partitioning a batch of pairs: for each table, a count followed by the pair indices.
    private var selections: [Int32] = []
    private static let selectedLimit = 256

    init(_ layout: WindowLayout, routing: Routing) {
        self.layout = layout
        self.routing = routing
        guard routing.subtaskCount > 1 else { return }
        self.subtasksOfGroups = (0..<routing.keyGroupCount).map { group in
            let partition = KeyGroup(rawValue: group)
                .partition(of: routing.partitionCount, groupCount: routing.keyGroupCount)
            return Int32(routing.subtask(ofPartition: partition))
        }
    }

    /// Whether the tables are passed to the next stage by reference instead of as encoded rows.
    private(set) var areHandedOver = false

    /// Switches to passing tables by reference, with separate tables for each downstream subtask.
    mutating func handOver() {
        self.areHandedOver = true
        self.tableCount = self.routing.subtaskCount
        guard self.tableCount > 1 else { return }
        self.selections = Array(repeating: 0, count: self.tableCount * (1 + Self.selectedLimit))
    }

    /// Adds the key-value pairs buffered in the map host to the slice with the given start.
    mutating func add(_ count: Int, of host: borrowing StreamMapHost, times: [Int64], slice start: Int64) {
        let position = self.open(start)
        guard self.tableCount > 1 else {
            self.countRecords(count, of: host, in: position)
            let box = self.box(0, of: position)
            self.keyCount -= box.table.keyCount
            self.bytes += box.add(PairSelection(count: count), of: host, times: times)
            self.keyCount += box.table.keyCount
            self.load.add(records: count)
            return
        }
        for first in stride(from: 0, to: count, by: Self.selectedLimit) {
            self.select(first..<min(first + Self.selectedLimit, count), of: host)
            self.addSelected(of: host, times: times, to: position)
        }
    }

    /// Counts the pairs of a table that all downstream subtasks share.
    private mutating func countRecords(
        _ count: Int,
        of host: borrowing StreamMapHost,
        in position: OrderedSlices<OpenSlice>.Index
    ) {
        let subtasks = self.subtasksOfGroups
        guard !subtasks.isEmpty else { return self.slices[position].recordCounts[0] += count }
        var counts = exchange(&self.slices[position].recordCounts, with: [])
        let keys = unsafe host.pairs.keys
        for index in 0..<count {
            let group = unsafe KeyGroup(hash: keys[index].hash, groupCount: subtasks.count)
            counts[Int(subtasks[group.rawValue])] += 1
        }
        self.slices[position].recordCounts = counts
    }

    private mutating func addSelected(
        of host: borrowing StreamMapHost,
        times: [Int64],
        to position: OrderedSlices<OpenSlice>.Index
    ) {
        for table in 0..<self.tableCount {
            let first = table * (1 + Self.selectedLimit)
            let selected = Int(self.selections[first])
            guard selected > 0 else { continue }
            self.slices[position].recordCounts[table] += selected
            let box = self.box(table, of: position)
            self.keyCount -= box.table.keyCount
            self.bytes += unsafe self.selections.withUnsafeBufferPointer { numbers in
                let chosen = unsafe UnsafeBufferPointer(rebasing: numbers[(first + 1)...(first + selected)])
                return unsafe box.add(PairSelection(chosen), of: host, times: times)
            }
            self.keyCount += box.table.keyCount
        }
    }

    /// Partitions buffered pairs among the tables by key.
    private mutating func select(_ pairs: Range<Int>, of host: borrowing StreamMapHost) {
        let space = 1 + Self.selectedLimit
        let keys = unsafe host.pairs.keys
        let tableCount = self.tableCount
        let tables = self.subtasksOfGroups
        unsafe self.selections.withUnsafeMutableBufferPointer { selections in
            for table in 0..<tableCount { unsafe selections[table * space] = 0 }
            for index in pairs {
                let group = unsafe KeyGroup(hash: keys[index].hash, groupCount: tables.count)
                let first = Int(tables[group.rawValue]) * space
                let number = unsafe selections[first] + 1
                unsafe selections[first] = number
                unsafe selections[first + Int(number)] = Int32(index)
            }
        }
    }

    private mutating func open(_ start: Int64) -> OrderedSlices<OpenSlice>.Index {
        let position = self.slices.position(of: start)
        if position < self.slices.endIndex, self.slices[position].start == start { return position }
        return self.slices.insert(
            OpenSlice(
                start: start,
                boxes: Array(repeating: nil, count: self.tableCount),
                recordCounts: Array(repeating: 0, count: self.routing.subtaskCount)
            ),
            at: position
        )
    }

    private mutating func box(_ table: Int, of position: OrderedSlices<OpenSlice>.Index) -> SliceBox {
        if let box = self.slices[position].boxes[table] { return box }
        let expectation = self.expectation.next(openCount: self.slices.count - 1)
        // If the next stage takes ownership of a table instead of merging it, the table must not contain duplicate
        // values.
        let isMerged = !self.areHandedOver || self.tableCount > 1
        let box = SliceBox(self.layout, expectation: expectation, isShipped: isMerged)
        self.slices[position].boxes[table] = box
        self.bytes += box.table.bytes
        return box
    }

    /// Removes the slices that start at or before the given time, oldest first, if tables are passed by reference.
    ///
    /// The tables are returned grouped by destination subtask, in batches of about ``shippedBytes`` bytes.
    mutating func takeShipped(through time: Int64) -> [(destination: Int, tables: ShippedTables)] {
        guard self.areHandedOver else { return [] }
        var full: [(destination: Int, tables: ShippedTables)] = []
        var open = (0..<self.tableCount).map { _ in ShippedTables() }
        while let slice = self.removeFirst(through: time) {
            for (destination, box) in slice.boxes.enumerated() {
                guard let box else { continue }
                open[destination].append(box, slice: slice.start, recordCount: slice.recordCounts[destination])
                guard open[destination].byteCount >= Self.shippedBytes else { continue }
                full.append((destination, open[destination]))
                open[destination] = ShippedTables()
            }
        }
        for (destination, tables) in open.enumerated() where tables.rowCount > 0 { full.append((destination, tables)) }
        return full
    }

    private static let shippedBytes = 512 << 10

    mutating func noteBarrier() { self.load.endInterval() }

    /// Removes and returns the oldest slice if it starts at or before the given time.
    mutating func removeFirst(through time: Int64) -> OpenSlice? {
        guard let oldest = self.slices.first, oldest.start <= time else { return nil }
        for case let box? in oldest.boxes {
            self.bytes -= box.table.bytes
            self.keyCount -= box.table.keyCount
            self.expectation.learn(from: box.table)
        }
        self.load.remove(records: oldest.recordCounts.reduce(0, +))
        return self.slices.removeFirst()
    }
}

/// A subset of the key-value pairs buffered in a ``StreamMapHost``.
@safe
struct PairSelection {
    private let numbers: UnsafePointer<Int32>?
    let count: Int

    /// Selects the first `count` pairs.
    init(count: Int) {
        unsafe self.numbers = nil
        self.count = count
    }

    /// Selects the pairs with the given indices.
    ///
    /// The buffer must outlive the selection.
    init(_ numbers: UnsafeBufferPointer<Int32>) {
        unsafe self.numbers = numbers.baseAddress
        self.count = numbers.count
    }

    @inline(__always)
    subscript(place: Int) -> Int { unsafe self.numbers.map { unsafe Int($0[place]) } ?? place }
}
