/// The span state, which tracks the earliest and latest event time of a key.
///
/// | word | content                                             |
/// | ---: | --------------------------------------------------- |
/// |    0 | 1 if a time has been recorded                       |
/// | 1, 2 | the earliest time, the latest time                  |
extension SliceTable {
    static func addSpan(from first: Int64, to last: Int64, to words: UnsafeMutablePointer<UInt64>) {
        let isNew = unsafe words[0] == 0
        unsafe words[0] = 1
        unsafe words[1] = UInt64(bitPattern: isNew ? first : min(first, Int64(bitPattern: words[1])))
        unsafe words[2] = UInt64(bitPattern: isNew ? last : max(last, Int64(bitPattern: words[2])))
    }

    static func mergeSpan(_ others: UnsafePointer<UInt64>, into words: UnsafeMutablePointer<UInt64>) {
        guard unsafe others[0] != 0 else { return }
        unsafe Self.addSpan(from: Int64(bitPattern: others[1]), to: Int64(bitPattern: others[2]), to: words)
    }

    /// Returns the time range that a key's records cover in a global window.
    func span(of row: KeyedRow) -> FiredWindow? {
        guard let column = self.layout.span else { return nil }
        let words = unsafe row.payload.assumingMemoryBound(to: UInt64.self) + column.offset
        guard unsafe words[0] != 0 else { return nil }
        return unsafe FiredWindow(start: Int64(bitPattern: words[1]), end: Int64(bitPattern: words[2]) + 1, pane: 0)
    }
}
