internal import CoreTypes

/// A slice that still takes records, or is on its way: for each subtask of the next stage the table of its keys, where it has any.
struct OpenSlice: BeginsAtTime {
    let start: Int64
    fileprivate(set) var boxes: [SliceBox?]
}

/// What the records of a reading subtask come to, by slice and key, until it is shipped.
struct OpenTables {
    private var slices = OrderedSlices<OpenSlice>()
    private let layout: WindowLayout

    /// The number of the table, by key group; empty where there is one for all keys.
    private var tablesOfGroups: [Int32] = []
    private var tableCount = 1
    private let routing: Routing
    private var expectation = TableExpectation()

    /// Bytes of all tables, and the keys in them: one in several slices counts several times.
    private(set) var bytes = 0
    private(set) var keyCount = 0

    /// Where the oldest slice begins that isn't shipped; nil: there is none.
    var firstStart: Int64? { self.slices.first?.start }

    /// Pairs that are taken at once: for each table how many, and room for the numbers of all.
    private var selections: [Int32] = []
    private static let selectedLimit = 256

    init(_ layout: WindowLayout, routing: Routing) {
        self.layout = layout
        self.routing = routing
    }

    /// Whether they are given to the next stage as they are, not as rows.
    private(set) var areHandedOver = false

    /// Each subtask of the next stage gets tables of its own keys from now on.
    mutating func handOver() {
        self.areHandedOver = true
        self.tableCount = self.routing.subtaskCount
        guard self.tableCount > 1 else { return }
        self.selections = Array(repeating: 0, count: self.tableCount * (1 + Self.selectedLimit))
        self.tablesOfGroups = (0..<self.routing.keyGroupCount).map { group in
            let partition = KeyGroup(rawValue: group)
                .partition(of: self.routing.partitionCount, groupCount: self.routing.keyGroupCount)
            return Int32(self.routing.subtask(ofPartition: partition))
        }
    }

    /// Takes the pairs that wait in a host into the slice that begins at a time.
    mutating func add(_ count: Int, of host: borrowing StreamMapHost, times: [Int64], slice start: Int64) {
        let position = self.open(start)
        guard self.tableCount > 1 else {
            let box = self.box(0, of: position)
            self.keyCount -= box.table.keyCount
            self.bytes += box.add(PairSelection(count: count), of: host, times: times)
            self.keyCount += box.table.keyCount
            return
        }
        for first in stride(from: 0, to: count, by: Self.selectedLimit) {
            self.select(first..<min(first + Self.selectedLimit, count), of: host)
            self.addSelected(of: host, times: times, to: position)
        }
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
            let box = self.box(table, of: position)
            self.keyCount -= box.table.keyCount
            self.bytes += unsafe self.selections.withUnsafeBufferPointer { numbers in
                let chosen = unsafe UnsafeBufferPointer(rebasing: numbers[(first + 1)...(first + selected)])
                return unsafe box.add(PairSelection(chosen), of: host, times: times)
            }
            self.keyCount += box.table.keyCount
        }
    }

    /// Deals pairs that wait in a host to the tables of their keys.
    private mutating func select(_ pairs: Range<Int>, of host: borrowing StreamMapHost) {
        let room = 1 + Self.selectedLimit
        let keys = unsafe host.pairs.keys
        let tableCount = self.tableCount
        let tables = self.tablesOfGroups
        unsafe self.selections.withUnsafeMutableBufferPointer { selections in
            for table in 0..<tableCount { unsafe selections[table * room] = 0 }
            for index in pairs {
                let group = unsafe KeyGroup(hash: keys[index].hash, groupCount: tables.count)
                let first = Int(tables[group.rawValue]) * room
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
            OpenSlice(start: start, boxes: Array(repeating: nil, count: self.tableCount)),
            at: position
        )
    }

    private mutating func box(_ table: Int, of position: OrderedSlices<OpenSlice>.Index) -> SliceBox {
        if let box = self.slices[position].boxes[table] { return box }
        let expectation = self.expectation.next(openCount: self.slices.count - 1)
        // One that the next stage takes as its own has each value once.
        let isMerged = !self.areHandedOver || self.tableCount > 1
        let box = SliceBox(self.layout, expectation: expectation, isShipped: isMerged)
        self.slices[position].boxes[table] = box
        self.bytes += box.table.bytes
        return box
    }

    /// Takes the slices away that begin at or before a time, oldest first, where they are handed over: by the number of the
    /// subtask that they are for, in pieces of about ``shippedBytes``.
    mutating func takeShipped(through time: Int64) -> [(destination: Int, tables: ShippedTables)] {
        guard self.areHandedOver else { return [] }
        var full: [(destination: Int, tables: ShippedTables)] = []
        var open = (0..<self.tableCount).map { _ in ShippedTables() }
        while let slice = self.removeFirst(through: time) {
            for (destination, box) in slice.boxes.enumerated() {
                guard let box else { continue }
                open[destination].append(box, slice: slice.start)
                guard open[destination].byteCount >= Self.shippedBytes else { continue }
                full.append((destination, open[destination]))
                open[destination] = ShippedTables()
            }
        }
        for (destination, tables) in open.enumerated() where tables.rowCount > 0 { full.append((destination, tables)) }
        return full
    }

    private static let shippedBytes = 512 << 10

    /// Takes the oldest slice away, if it begins at or before a time.
    mutating func removeFirst(through time: Int64) -> OpenSlice? {
        guard let oldest = self.slices.first, oldest.start <= time else { return nil }
        for case let box? in oldest.boxes {
            self.bytes -= box.table.bytes
            self.keyCount -= box.table.keyCount
            self.expectation.learn(from: box.table)
        }
        return self.slices.removeFirst()
    }
}

/// Some of the pairs that wait in a host.
@safe
struct PairSelection {
    private let numbers: UnsafePointer<Int32>?
    let count: Int

    /// All of so many.
    init(count: Int) {
        unsafe self.numbers = nil
        self.count = count
    }

    /// Those of these numbers, which must stay where they are.
    init(_ numbers: UnsafeBufferPointer<Int32>) {
        unsafe self.numbers = numbers.baseAddress
        self.count = numbers.count
    }

    @inline(__always)
    subscript(place: Int) -> Int { unsafe self.numbers.map { unsafe Int($0[place]) } ?? place }
}
