internal import CPageKernels
internal import Columns

/// The NULL entries of a page, from which the index of an entry's value is found in constant time.
///
/// Scattered NULLs make the runs of definition levels short, so a selective scan would otherwise spend most of its time
/// on the levels of the rows that it skips.
struct NullBitmap {
    private static let entryLimit = 1 << 21

    private let buffer: Buffer
    private let firstEntry: Int

    /// Decodes definition levels of one bit, or returns nil if they are damaged or too many.
    init?(_ levels: Bytes, entries: Range<Int>) {
        guard entries.count <= Self.entryLimit else { return nil }
        self.buffer = Buffer(byteCount: 8 * (entries.count / 32 + 2), isZeroed: true)
        self.firstEntry = entries.lowerBound
        guard unsafe weir_page_decode_nulls(levels.base, levels.count, entries.count, self.buffer.base) else {
            return nil
        }
    }

    func valueCount(in entries: Range<Int>) -> Int {
        let first = entries.lowerBound - self.firstEntry
        return unsafe weir_page_count_values(self.buffer.base, first, first + entries.count)
    }

    /// Stores the NULL flags of all entries or of the selected ones, and returns the selection of their values.
    func read(_ entries: Range<Int>, _ picks: Picks?, flags: Cells<UInt8>, rows: Cells<UInt32>) -> Picks? {
        let first = entries.lowerBound - self.firstEntry
        guard let picks else {
            unsafe weir_page_null_flags(self.buffer.base, first, entries.count, flags.base)
            return nil
        }
        let count = unsafe weir_page_pick_values(
            self.buffer.base,
            first,
            picks.rows.base,
            picks.count,
            picks.base,
            flags.base,
            rows.base
        )
        return Picks(rows: rows, count: count, base: 0)
    }
}
