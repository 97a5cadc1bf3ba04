/// The records at the start of a resource, as parsed with a candidate syntax.
struct CSVSurvey {
    struct Record {
        /// The offset of the record's first byte.
        let start: Int
        let end: Int
        let fieldCount: Int
        let fault: CSVScanner.Fault?
    }

    private(set) var records: [Record] = []

    /// Scans `head` from `start`.
    ///
    /// An unterminated last record is included only if `isWhole` is set or it is the only record.
    init(_ head: Bytes, from start: Int, _ syntax: CSVSyntax, isWhole: Bool, limit: Int) {
        var scanner = CSVScanner(syntax)
        var fields = CSVFieldList()
        var index = start
        while index < head.count, self.records.count < limit {
            fields.removeAll()
            scanner.beginRecord()
            let end = scanner.scan(head, from: index, position: -index, into: &fields)
            if end == nil {
                guard isWhole || self.records.isEmpty else { return }
                scanner.finish(at: head.count - index, into: &fields)
            }
            let next = end ?? head.count
            let isEmpty = head.slice(index, next).withoutLineEnd(syntax.lineEnd).count == 0
            if !scanner.isComment, !isEmpty {
                self.records.append(
                    Record(start: index, end: next, fieldCount: fields.count, fault: scanner.fault)
                )
            }
            index = next
        }
    }

    /// The field count that all records share, or nil if the counts differ or the records have only one field.
    var columnCount: Int? {
        guard let first = self.records.first, first.fieldCount > 1 else { return nil }
        return self.records.allSatisfy { $0.fieldCount == first.fieldCount } ? first.fieldCount : nil
    }

    /// The index of the table's first record.
    ///
    /// The table is taken to be the final sequence of records that all have the same field count.
    ///
    /// The value is nil if that sequence has only one record, or if its records have only one field.
    var firstOfTable: Int? {
        guard let last = self.records.last, last.fieldCount > 1 else { return nil }
        let other = self.records.lastIndex { $0.fieldCount != last.fieldCount }
        let first = other.map { $0 + 1 } ?? 0
        return first + 1 < self.records.count ? first : nil
    }

    var hasFault: Bool { self.records.contains { $0.fault != nil } }
}

extension Bytes {
    /// Returns the bytes without a trailing `lineEnd` and any carriage return before it.
    @inline(__always)
    package func withoutLineEnd(_ lineEnd: UInt8) -> Bytes {
        var end = self.count
        if end > 0, self[end &- 1] == lineEnd { end &-= 1 }
        if end > 0, lineEnd != UInt8(ascii: "\r"), self[end &- 1] == UInt8(ascii: "\r") { end &-= 1 }
        return self.slice(0, end)
    }
}
