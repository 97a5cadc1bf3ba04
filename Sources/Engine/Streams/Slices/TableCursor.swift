/// The position of an iteration over the keys of a table.
struct TableCursor {
    var shortSlot = 0
    var longSlot = 0
}

extension SliceTable {
    /// Returns the next key, in no particular order, or nil at the end.
    ///
    /// The table must not change during the iteration.
    func next(_ cursor: inout TableCursor) -> KeyedRow? {
        if let words = unsafe self.short.nextUsed(&cursor.shortSlot) {
            let key = unsafe KeyWords(a: words[0], b: words[1])
            return unsafe KeyedRow(key: key, longKey: nil, payload: UnsafeRawPointer(words + 2))
        }
        guard let words = unsafe self.long.nextUsed(&cursor.longSlot) else { return nil }
        let key = unsafe KeyWords(a: words[0], b: words[1])
        let longKey = unsafe UnsafeRawPointer(bitPattern: UInt(words[2]))
        return unsafe KeyedRow(key: key, longKey: longKey, payload: UnsafeRawPointer(words + 3))
    }
}

extension KeyTable {
    /// Returns the words of the first occupied slot at or after `slot`, and advances `slot` past it.
    func nextUsed(_ slot: inout Int) -> UnsafeMutablePointer<UInt64>? {
        let count = Int(self.mask) + 1
        while slot < count {
            let words = unsafe self.slot(UInt64(slot)).assumingMemoryBound(to: UInt64.self)
            slot += 1
            if unsafe words[1] != 0 { return unsafe words }
        }
        return nil
    }
}
