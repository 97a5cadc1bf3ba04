internal import Columns
internal import ConnectorKit
internal import Expressions
internal import TableFormats
internal import TableKit

/// The decoding of followed files that take columns from folder names such as `day=2024-03-05`.
struct FolderDecoding {
    private let table: StreamInputTable
    private let fields: [Int]

    /// The time zone of the statement, because records are decoded on other threads.
    private let time: TimeContext

    /// The decoder of the last such file, which serves all files with the same keys.
    private var last: RecordDecoding?

    /// Returns nil if the table takes no columns from folder names.
    init?(_ table: StreamInputTable, fields: [Int]) {
        guard table.isOfFiles, table.sourceSettings.boolean("folders") == true, table.layout.envelope == nil,
            let codec = table.layout.values as? TextCodec
        else { return nil }
        (self.table, self.fields, self.time) = (table, fields, codec.time)
    }

    /// Decodes records of one file, or returns nil if no folder on its path names a column.
    mutating func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages? {
        guard let place = block.reader?.capabilities.files?.place(of: block[range.lowerBound].split) else {
            return nil
        }
        var (values, problem) = ([Int: Scalar](), String?.none)
        for (key, text) in place.folders {
            guard let index = self.table.fields.firstIndex(where: { $0.name.lowercased() == key.lowercased() }) else {
                continue
            }
            let field = self.table.fields[index]
            do throws(QueryError) { values[index] = try self.value(text, of: field) } catch {
                values[index] = .null
                guard self.fields.contains(index) || self.table.onError != .fail else { continue }
                problem = "cannot take the column '\(field.name)' from the path: \(error.message)"
            }
        }
        guard !values.isEmpty else { return nil }
        if self.last?.folderValues.keys != values.keys {
            self.last = try RecordDecoding(self.table, fields: self.fields, folderColumns: Set(values.keys))
        }
        self.last?.folderValues = values
        guard var decoded = try self.last?.decode(block, in: range) else { return nil }
        if let problem {
            decoded.reject((range.lowerBound..<(decoded.end ?? range.upperBound)).map { MalformedRecord($0, problem) })
        }
        return decoded
    }

    private func value(_ text: String?, of field: Field) throws(QueryError) -> Scalar {
        guard let text, !text.isEmpty || field.type.storage == .bytes else {
            guard field.isNullable else { throw QueryError("invalid-value", field.missingValue) }
            return .null
        }
        return try self.time.apply { () throws(QueryError) -> Scalar in
            try TextConversion.parse(Column(.bytes, [.text(text)]), as: field.type, isLenient: false)[0]
        }
    }
}
