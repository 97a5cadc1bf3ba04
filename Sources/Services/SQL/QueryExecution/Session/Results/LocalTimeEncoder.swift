internal import Columns
internal import Expressions

/// An encoder that prints each `TIMESTAMPTZ` in the session's time zone.
final class LocalTimeEncoder: TableEncoder {
    private let fields: [Field]
    private let output: ResultOutput
    private let encoder: any TableEncoder

    /// Wraps an encoder for the fields that ``ResultOutput/localFields(_:)`` returns.
    init(_ fields: [Field], _ output: ResultOutput, encoder: any TableEncoder) {
        self.fields = fields
        self.output = output
        self.encoder = encoder
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encoder.encode(self.output.localRows(batch, self.fields), to: output)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encoder.finish(to: output)
    }
}

extension ResultOutput {
    func printingTimes(in time: TimeContext) -> ResultOutput {
        var copy = self
        copy.time = time.zone == nil ? nil : time
        return copy
    }

    /// Returns the fields of the rows that ``localRows(_:_:)`` returns.
    func localFields(_ fields: [Field]) -> [Field] {
        fields.map { $0.type == .timestamptz && self.time != nil ? Field($0.name, .text) : $0 }
    }

    func localRows(_ batch: ColumnBatch, _ fields: [Field]) throws(QueryError) -> ColumnBatch {
        guard let time = self.time else { return batch }
        var result = batch
        for index in fields.indices where fields[index].type == .timestamptz {
            result.columns[index] = try time.format(batch.columns[index], isJSON: self.format == .json)
        }
        return result
    }
}
