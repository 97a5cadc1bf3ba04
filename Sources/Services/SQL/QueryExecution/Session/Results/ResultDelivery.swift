internal import Columns
internal import CoreTypes
package import JobExecution
internal import JobsCore
internal import TableKit
internal import SQLBinder

/// The delivery of results, which is the only part of a statement that depends on its client.
struct ResultDelivery: StatementComponent {
    let batches: BatchQueryRunner
    let streams: StreamQueryRunner
    var request: StatementRequest { self.batches.request }

    static let describedColumns = ["column_name", "column_type", "null"]
    private static let publishedRowLimit = 100

    func show(_ query: BoundQuery, of draft: JobDraft) throws(QueryError) {
        if draft.isStream { return try self.streams.run(draft) }
        guard let output, self.session.options.cluster == nil else { return try self.publish(draft) }
        let printer = try ResultPrinter(query.fields, trimming: query.trimmedColumns, to: output, formats: self.formats)
        _ = try self.batches.run(draft, receive: printer.show)
        try printer.finish()
    }

    /// Stores the result of a query on a cluster, where `weir results` finds it, and prints its first lines.
    private func publish(_ draft: JobDraft) throws(QueryError) {
        var draft = draft
        draft.redirect(to: TableReference(connector: StandardConnector.output, format: "csv"))
        guard let summary = try self.batches.run(draft, receive: { _ in })?.summary else { return }
        let lines = (try? JobOutput(directory: summary.output).page(from: JobOutput.Place()).lines) ?? []
        let shown = lines.prefix(Self.publishedRowLimit + 1)
        let count = "\(Quantity.exact(summary.outputRecords)) \(summary.outputRecords == 1 ? "row" : "rows")"
        let footer = summary.outputRecords < shown.count ? "(\(count))" : "(\(count); only the first rows are shown)"
        try self.output?.write(Array((shown + [footer]).map { $0 + "\n" }.joined().utf8))
    }

    func describe(_ fields: [Field]) throws(QueryError) {
        try self.show(
            Self.describedColumns,
            rows: fields.map { [$0.name, $0.typeDescription, $0.isNullable ? "YES" : "NO"] }
        )
    }

    /// Delivers rows of text without truncation.
    func show(_ names: [String], rows: [[String]]) throws(QueryError) {
        if case .columns = self.request.results { return self.batches.progress.textRows = rows }
        guard var output = self.output else { return }
        (output.rowLimit, output.widthLimit) = (nil, nil)
        let printer = try ResultPrinter(names.map { Field($0, .text) }, to: output, formats: self.formats)
        for batch in Self.batches(of: rows) { try printer.show(batch) }
        try printer.finish()
    }

    static func batches(of rows: [[String]]) -> [ColumnBatch] {
        stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit).map { start in
            let part = rows[start...].prefix(ColumnBatch.rowLimit)
            return ColumnBatch(
                rows[0].indices.map { index in Column(.bytes, part.map { .text($0[index]) }) },
                count: part.count
            )
        }
    }
}

extension JobSummary {
    package var skippedRecordsWarning: String? {
        guard self.state == .finished || self.stream != nil, case let count = self.rejectedRecords, count > 0 else {
            return nil
        }
        return "\(Quantity.exact(count)) malformed record\(count == 1 ? " was" : "s were") skipped"
    }
}
