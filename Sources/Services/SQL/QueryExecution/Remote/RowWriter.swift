package import Columns
internal import Expressions
internal import JobExecution
internal import Synchronization
internal import TableFormats

/// A writer of a statement's rows for an HTTP response.
package struct RowWriter {
    /// The columns, whose names are the keys of JSON rows.
    package let fields: [Field]
    private let printer: ResultPrinter
    private let output: ResultOutput

    /// The trimmed columns if all values are written as text, and nil otherwise.
    private let trimmedTexts: [Int]?

    /// Creates a writer.
    ///
    /// `isList` separates JSON rows by commas, and `isText` writes each value as its SQL text.
    package init(
        _ result: StatementResult,
        in session: QuerySession,
        to output: ResultOutput,
        isList: Bool,
        isText: Bool
    ) throws(QueryError) {
        self.fields = output.format == .json ? Self.withUniqueNames(result.fields) : result.fields
        self.output = ResultOutput(.csv) { _ in true }.printingTimes(in: session.time)
        self.trimmedTexts = isText ? result.trimmedColumns : nil
        self.printer = try ResultPrinter(
            isText ? self.fields.map { Field($0.name, .text) } : self.fields,
            trimming: isText ? [] : result.trimmedColumns,
            to: (isList ? Self.separatingLines(of: output) : output).printingTimes(in: session.time),
            formats: FormatCatalog(connectors: session.connectors, readsPipes: false) { _ in }
        )
    }

    private static func withUniqueNames(_ fields: [Field]) -> [Field] {
        var counts: [String: Int] = [:]
        return fields.map { field in
            var unique = field
            if unique.name.isEmpty { unique.name = "column" }
            while let count = counts[unique.name.lowercased()] {
                counts[unique.name.lowercased()] = count + 1
                unique.name += "_\(count)"
            }
            counts[unique.name.lowercased()] = 1
            return unique
        }
    }

    private static func separatingLines(of output: ResultOutput) -> ResultOutput {
        let hasRows = Atomic(false)
        return ResultOutput(.json) { lines in
            let comma = UInt8(ascii: ",")
            let rows = lines.dropLast().map { $0 == UInt8(ascii: "\n") ? comma : $0 }
            return (try? output.write(hasRows.exchange(true, ordering: .relaxed) ? [comma] + rows : rows)) != nil
        }
    }

    package func write(_ batch: ColumnBatch) throws(QueryError) {
        guard let trimmed = self.trimmedTexts else { return try self.printer.show(batch) }
        var texts = try self.output.localRows(batch, self.fields)
        for (index, field) in self.output.localFields(self.fields).enumerated() {
            let column = texts.columns[index]
            texts.columns[index] =
                trimmed.contains(index) ? column.trimmedText(field.type) : TextConversion.format(column, field.type)
        }
        try self.printer.show(texts)
    }

    package func finish() throws(QueryError) { try self.printer.finish() }
}
