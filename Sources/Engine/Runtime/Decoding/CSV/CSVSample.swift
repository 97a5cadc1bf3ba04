internal import JobPlan

/// Column type statistics from the first records of a resource, for input that is not scanned in advance.
struct CSVSample {
    /// The type statistics for each column, indexed by position.
    private var columns: [ColumnEvidence] = []

    init(_ block: Bytes, of layout: CSVLayout, _ dialect: CSVDialect, resource: String) {
        let head = block.slice(0, min(block.count, CSVLayout.headBytes))
        var scanner = CSVScanner(layout.syntax)
        var fields = CSVFieldList()
        var index = layout.start
        var header: RepeatedHeader?
        while index < head.count {
            let start = index
            fields.removeAll()
            scanner.beginRecord()
            let end = scanner.scan(head, from: start, position: -start, into: &fields)
            // A truncated cell could be classified differently from the complete one.
            if end == nil, head.count == CSVLayout.headBytes { break }
            if end == nil { scanner.finish(at: head.count - start, into: &fields) }
            index = end ?? head.count
            let record = head.slice(start, index).withoutLineEnd(layout.syntax.lineEnd)
            fields.endLast(at: record.count)
            guard record.count > 0, !scanner.isComment, scanner.fault == nil else { continue }
            if dialect.hasHeader, header == nil {
                if record.count >= fields.count { header = RepeatedHeader(record, fields) }
            } else if header?.match(record, layout.syntax) != .repeated,
                dialect.skipsTotals != true || !TotalLine.isLabelled(record, layout.syntax)
            {
                self.columns.add(record, fields, at: Int64(start), of: resource)
            }
        }
    }

    var columnCount: Int { self.columns.count }

    func evidence(names: [String], separator: UInt8) -> TableEvidence {
        var evidence = TableEvidence()
        for (column, name) in zip(self.columns, names) { evidence.add(column, named: name, separator: separator) }
        return evidence
    }
}

extension [ColumnEvidence] {
    /// Adds each cell of a record to the statistics of its column.
    ///
    /// One column beyond the limit is kept, so that exceeding the limit can be detected.
    mutating func add(_ record: Bytes, _ fields: borrowing CSVFieldList, at offset: Int64, of resource: String) {
        let count = Swift.min(fields.count, TableEvidence.columnLimit + 1)
        while self.count < count { self.append(ColumnEvidence()) }
        for index in 0..<count {
            let field = fields[index]
            self[index].add(record.slice(Int(field.start), Int(field.end)), at: offset, of: resource)
        }
    }
}
