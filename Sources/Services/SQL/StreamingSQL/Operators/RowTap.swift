internal import Columns
internal import Engine
internal import QueryEngine
internal import StreamQuery

/// A tap of a query's source or stage, which copies each row as a JSON object.
struct RowTap {
    static let weightName: String = "_weight"

    let tap: RecordTap
    let fields: [Field]

    /// Whether a weight is the number of times that a row is added or retracted.
    var showsWeights: Bool = true

    func offer(_ changes: ChangeBatch) {
        guard self.tap.isWatched, !changes.isTruncation else { return }
        self.tap.offer(changes.count) { range in
            let rows: ColumnBatch = changes.rows[range]
            let columns: [Column?] = zip(rows.columns, self.fields).map { column, field in
                try? TextConversion.json(column.extended(to: field.type.storage), field.type)
            }
            return range.map { row in
                var members: [[UInt8]] = zip(columns, self.fields).map { column, field in
                    let index: Int = row - range.lowerBound
                    let value: [UInt8]? = column.flatMap { $0.isNull(index) ? nil : $0.texts.bytes(at: index).array }
                    return TextConversion.json(name: field.name) + ":".utf8 + (value ?? Array("null".utf8))
                }
                if self.showsWeights, let weight = changes.weights?.int64s[row], weight != 1 {
                    members.append(Array(#""\#(Self.weightName)":\#(weight)"#.utf8))
                }
                return TappedRecord(.json, Array("{".utf8) + members.joined(separator: ",".utf8) + "}".utf8)
            }
        }
    }
}
