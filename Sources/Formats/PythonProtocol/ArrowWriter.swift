package import Columns

/// An encoder of columns as the buffers of Arrow arrays (`docs/internals/python.md`).
package struct ArrowWriter {
    package private(set) var output = TextWriter()

    package init() {}

    package mutating func append(_ column: Column, _ type: SQLType) throws(QueryError) {
        defer { extendLifetime(column) }
        let count: Int = column.count
        self.append(word: count)
        if let nulls = column.nullFlags { self.append(bits: count) { nulls[$0] == 0 } } else { self.append(word: 0) }
        switch type {
        case .null, .boolean:
            let flags: Cells<UInt8> = column.flags
            self.append(bits: count) { flags[$0] != 0 }
        case .integer, .date:
            let values: Cells<Int64> = column.int64s
            self.append(cells: count) { Int32(truncatingIfNeeded: values[$0]) }
        case .bigint, .double, .time, .timestamp, .timestamptz:
            let values: Cells<UInt64> = column.values.cells()
            self.append(cells: count) { values[$0] }
        case .decimal:
            let (narrow, wide): (Cells<Int64>, Cells<Int128>) = (column.values.cells(), column.values.cells())
            self.append(cells: count) { column.storage == .int64 ? Int128(narrow[$0]) : wide[$0] }
        case .interval: try self.append(intervals: column)
        case .text, .bytea, .json: self.append(texts: column)
        case .list, .map:
            let element: SQLType = type.element ?? .null
            let elements = ListElements(of: column, element)
            let ends: Cells<UInt32> = elements.ends.rows
            self.append(cells: count + 1) { $0 == 0 ? 0 : ends[$0 - 1] }
            try self.append(elements.values, element)
        case .structure:
            for (member, type) in zip(column.members(type.children), type.children) { try self.append(member, type) }
        }
        guard !self.output.isTooLong else {
            throw QueryError("text-too-long", "a batch for Python takes more than 1 GiB", help: "pass smaller values")
        }
    }

    private mutating func append(intervals: Column) throws(QueryError) {
        let (values, limit): (Cells<Int128>, UInt64) = (intervals.int128s, UInt64(Int64.max / 1_000))
        if (0..<intervals.count).contains(where: { Interval(packed: values[$0]).microseconds.magnitude > limit }) {
            let message: String = "cannot pass an interval of more than 2,562,047 hours to Python"
            throw QueryError("overflow", message, help: "convert the hours to days with justify_hours")
        }
        self.append(cells: intervals.count) { row -> (Int32, Int32, Int64) in
            let interval = Interval(packed: values[row])
            return (interval.months, interval.days, interval.microseconds * 1_000)
        }
    }

    private mutating func append(texts column: Column) {
        let texts: Cells<TextView> = column.texts
        var total: Int = 0
        self.append(cells: column.count + 1) { index -> Int32 in
            if index > 0 { total += texts[index - 1].count }
            return Int32(truncatingIfNeeded: total)
        }
        self.append(word: total)
        guard self.output.reserve(total) else { return }
        for row in 0..<column.count { self.output.append(texts.bytes(at: row)) }
        self.pad()
    }

    private mutating func append(bits count: Int, _ isSet: (Int) -> Bool) {
        self.append(cells: (count + 7) / 8) { index -> UInt8 in
            var byte: UInt8 = 0
            for bit in 0..<min(8, count - 8 * index) where isSet(8 * index + bit) { byte |= 1 &<< UInt8(bit) }
            return byte
        }
    }

    @inline(__always) private mutating func append<Cell: BitwiseCopyable>(cells count: Int, _ cell: (Int) -> Cell) {
        let stride: Int = MemoryLayout<Cell>.stride
        self.append(word: count * stride)
        guard self.output.reserve(count * stride) else { return }
        let start = unsafe UnsafeMutableRawPointer(self.output.cells.base + self.output.count)
        for index in 0..<count {
            unsafe start.storeBytes(of: cell(index), toByteOffset: index &* stride, as: Cell.self)
        }
        self.output.count += count * stride
        self.pad()
    }

    private mutating func append(word: Int) {
        for shift in stride(from: 0, to: 64, by: 8) {
            self.output.append(byte: UInt8(truncatingIfNeeded: word >> shift))
        }
    }

    private mutating func pad() { for _ in 0..<(-self.output.count & 7) { self.output.append(byte: 0) } }
}
