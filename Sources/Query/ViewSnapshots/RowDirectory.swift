internal import Columns

/// The addresses of one column's values and null flags.
@safe struct ColumnAddress: BitwiseCopyable {
    private let values: UnsafeMutableRawPointer?
    private let nulls: UnsafeMutableRawPointer?

    init(_ column: Column?) {
        unsafe self.values = column?.values.base
        unsafe self.nulls = column?.nulls?.base
    }

    @inline(__always) var isMissing: Bool { unsafe self.values == nil }

    @inline(__always) func isNull(_ row: Int) -> Bool {
        unsafe self.nulls?.load(fromByteOffset: row, as: UInt8.self) == 1
    }

    @inline(__always) func cells<Element: BitwiseCopyable>(_: Element.Type) -> Cells<Element> {
        unsafe Cells(self.values.unsafelyUnwrapped, count: .max)
    }
}

/// A reference to a row, which is valid while its ``RowDirectory`` is alive.
@safe struct RowReference: BitwiseCopyable {
    /// The weights of the row's page, followed by its columns.
    private let page: UnsafeMutablePointer<ColumnAddress>
    private let row: Int

    @inline(__always) fileprivate init(_ page: UnsafeMutablePointer<ColumnAddress>, _ row: Int) {
        unsafe self.page = page
        self.row = row
    }

    @inline(__always) private subscript(column: Int) -> ColumnAddress { unsafe self.page[column &+ 1] }

    @inline(__always) var weight: Int64 { self[-1].isMissing ? 1 : self.value(-1, Int64.self) }

    @inline(__always) func isNull(_ column: Int) -> Bool { self[column].isNull(self.row) }

    @inline(__always) func value<Element: BitwiseCopyable>(_ column: Int, _ type: Element.Type) -> Element {
        self[column].cells(type)[self.row]
    }

    @inline(__always) func bytes(_ column: Int) -> Bytes { self[column].cells(TextView.self).bytes(at: self.row) }
}

/// The rows of a ``RowDirectory`` by position, without reference counting.
@safe struct RowAccess: BitwiseCopyable {
    private let addresses: UnsafeMutablePointer<ColumnAddress>
    private let width: Int
    private let pageBits: Int
    let count: Int

    fileprivate init(_ addresses: Cells<ColumnAddress>, width: Int, pageBits: Int, count: Int) {
        unsafe self.addresses = addresses.base
        (self.width, self.pageBits, self.count) = (width, pageBits, count)
    }

    @inline(__always) subscript(position: Int) -> RowReference {
        unsafe RowReference(
            self.addresses + (position &>> self.pageBits) &* self.width,
            position & (1 &<< self.pageBits &- 1)
        )
    }
}

/// A table of the addresses of weighted rows.
// SAFETY: the addresses refer to the immutable pages that this object retains.
final class RowDirectory: @unchecked Sendable {
    let pages: [ChangeBatch]
    let rows: RowAccess
    private let addresses: Buffer

    /// Indexes one page of any size, or several pages of which all but the last are full.
    init(_ pages: [ChangeBatch]) {
        let width = 1 + (pages.first?.rows.columns.count ?? 0)
        self.pages = pages
        self.addresses = Buffer(byteCount: pages.count * width * MemoryLayout<ColumnAddress>.stride)
        let cells = self.addresses.cells(ColumnAddress.self)
        for (index, page) in pages.enumerated() {
            cells[index * width] = ColumnAddress(page.weights)
            for column in 1..<width { cells[index * width + column] = ColumnAddress(page.rows.columns[column - 1]) }
        }
        let pageBits = pages.count == 1 ? UInt32.bitWidth : ColumnBatch.rowLimit.trailingZeroBitCount
        self.rows = RowAccess(cells, width: width, pageBits: pageBits, count: pages.reduce(0) { $0 + $1.count })
    }
}

extension Range<Int> {
    /// Returns the first position for which `isBefore` is false, by binary search.
    @inline(__always) func partitionPoint(_ isBefore: (Int) -> Bool) -> Int {
        var (lower, upper) = (self.lowerBound, self.upperBound)
        while lower < upper {
            let middle = (lower &+ upper) &>> 1
            if isBefore(middle) { lower = middle &+ 1 } else { upper = middle }
        }
        return lower
    }

    /// Returns the same position by exponential search, which is faster if it is near the start.
    @inline(__always) func nearPartitionPoint(_ isBefore: (Int) -> Bool) -> Int {
        var (lower, step) = (self.lowerBound, 1)
        while lower &+ step < self.upperBound, isBefore(lower &+ step) { (lower, step) = (lower &+ step, step &* 4) }
        return (lower..<Swift.min(lower &+ step, self.upperBound)).partitionPoint(isBefore)
    }
}
