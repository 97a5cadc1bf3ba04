/// The times between which a key has got something.
///
/// | word | of a key                                            |
/// | ---: | --------------------------------------------------- |
/// |    0 | 1: there is a time                                  |
/// | 1, 2 | the earliest, the latest                            |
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

    /// The window of a key that has one for all time.
    func span(of row: KeyedRow) -> FiredWindow? {
        guard let column = self.layout.span else { return nil }
        let words = unsafe row.payload.assumingMemoryBound(to: UInt64.self) + column.offset
        guard unsafe words[0] != 0 else { return nil }
        return unsafe FiredWindow(start: Int64(bitPattern: words[1]), end: Int64(bitPattern: words[2]) + 1, pane: 0)
    }
}
