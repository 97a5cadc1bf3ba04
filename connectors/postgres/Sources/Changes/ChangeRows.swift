internal import Columns
internal import ConnectorKit
internal import TableKit

extension MessageBlock {
    /// Appends the entries of a page for ``ChangeRows``.
    ///
    /// The caller must keep the buffer and the layout alive.
    func append(entriesOf buffer: Buffer, _ layout: ChangeLayout, position: Int64) {
        let handle = unsafe Unmanaged.passUnretained(layout).toOpaque()
        ChangePage.forEachEntry(in: buffer) { time, change in
            let value = unsafe UnsafeRawBufferPointer(start: change.base, count: change.count)
            unsafe self.append(
                StreamMessage(value: value, key: nil, timestamp: time, position: position, split: 0, handle: handle)
            )
        }
    }
}

/// The format in which a ``ChangeReader`` passes rows to SQL.
struct ChangeFormat: MessageFormat, MessageCodec {
    var names: [String] { ["postgres-changes"] }
    var options: [OptionDeclaration] { [] }
    var carriesChanges: Bool { true }
    var unchangedMarker: [UInt8]? { ChangeLayout.unchanged.bytes.array }

    func makeCodec(_ context: MessageContext) -> any MessageCodec { self }

    func makeDecoder(_ request: DecodeRequest) -> any MessageDecoder {
        ChangeRows(request.columns.map { request.fields[$0] })
    }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        throw QueryError("unsupported", "cannot write to the changes of a table", help: "use connector = 'postgres'")
    }
}

/// A decoder that turns the entries of one page into weighted rows.
final class ChangeRows: MessageDecoder {
    private let types: [SQLType]

    /// The names of the columns if further ones describe the values that cannot be decoded, and otherwise nil.
    private let names: [String]?
    private lazy var text = TextRows(width: self.types.count)
    private var losses: ValueLosses?

    init(_ fields: [Field]) {
        let stored = fields.filter { !CellErrors.describes($0) }
        (self.types, self.names) = (stored.map(\.type), stored.count < fields.count ? stored.map(\.name) : nil)
    }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        guard let handle = unsafe block[range.lowerBound].handle else {
            throw MessageCursor.malformed.queryError("read a change")
        }
        let layout = unsafe Unmanaged<ChangeLayout>.fromOpaque(handle).takeUnretainedValue()
        if self.losses == nil { self.losses = ValueLosses(of: layout.table, isForRecords: false) }
        let weights = Column(.int64, count: range.count)
        var text = try Self.split(block, range, into: &self.text, weights: weights.int64s)
        if self.names != nil {
            text.columns += [
                Column(.bytes, repeating: .bytes([]), count: text.count), self.errors(of: text, known: [:]),
            ]
        }
        if let rows = try? self.convert(text, layout) {
            return DecodedMessages(ChangeBatch(rows, weights: weights), records: Selection(range: range))
        }
        if let names { self.removeInvalidValues(from: &text, names, layout) }
        var (changes, records) = (ChangeBatch(text, weights: weights), Selection(range: range))
        var (kept, malformed) = ([Int](), [MalformedRecord]())
        for row in 0..<text.count {
            do {
                _ = try self.convert(text[row..<row + 1], layout)
                kept.append(row)
            } catch {
                malformed.append(MalformedRecord(range.lowerBound + row, error.description))
            }
        }
        (changes, records) = (changes.gathered(Selection(kept)), records.selecting(Selection(kept)))
        changes.rows = try self.convert(changes.rows, layout)
        return DecodedMessages(changes, records: records, malformed: malformed)
    }

    /// Replaces the invalid values with NULL, and describes them in the last columns.
    private func removeInvalidValues(from text: inout ColumnBatch, _ names: [String], _ layout: ChangeLayout) {
        var (known, keys): ([Int: [UInt8]], [Int: [UInt8]]) = ([:], [:])
        for index in self.types.indices {
            let (cells, column, type) = (
                text.columns[index].removingUnchanged().column, layout.columns[index], self.types[index]
            )
            guard (try? column.values(cells, as: type, losses: nil)) == nil else { continue }
            let selection = Selection(Array(0..<text.count))
            for row in 0..<text.count {
                do { _ = try column.values(cells[row..<row + 1], as: type, losses: nil) } catch {
                    known[row, default: []] += CellErrors.entry(error.description, about: names[index])
                    selection.rows[row] = Selection.noRow
                    guard layout.key.contains(index), case .bytes(let key) = cells[row] else { continue }
                    keys[row, default: []] += "\(index):\(key.count):".utf8 + key
                }
            }
            text.columns[index] = text.columns[index].gatheredOrNull(selection)
        }
        text.columns[self.types.count] = Column(.bytes, (0..<text.count).map { .bytes(keys[$0] ?? []) })
        text.columns[self.types.count + 1] = self.errors(of: text, known: known)
    }

    /// Returns the errors of each row, which are unchanged if the server has omitted an array that may have one.
    private func errors(of text: ColumnBatch, known: [Int: [UInt8]]) -> Column {
        let unchanged = self.types.indices.filter { self.types[$0].isNested }.flatMap {
            text.columns[$0].removingUnchanged().rows
        }
        guard !known.isEmpty || !unchanged.isEmpty else { return Column(.bytes, repeating: .null, count: text.count) }
        var values = (0..<text.count).map { known[$0].map(Scalar.bytes) ?? .null }
        for row in unchanged where known[row] == nil { values[row] = .bytes(ChangeLayout.unchanged.bytes.array) }
        return Column(.bytes, values)
    }

    private static func split(
        _ block: MessageBlock,
        _ range: Range<Int>,
        into text: inout TextRows,
        weights: Cells<Int64>
    ) throws(QueryError) -> ColumnBatch {
        for index in range {
            guard let value = unsafe block[index].value, let base = value.baseAddress,
                unsafe text.append(copyLine: Bytes(base + 1, count: value.count - 1))
            else { throw MessageCursor.malformed.queryError("read a change") }
            weights[index &- range.lowerBound] =
                switch unsafe ChangeKind(rawValue: value[0]) {
                case .old, .delete, .deleteKey: -1
                case .truncate: Int64.min
                default: 1
                }
        }
        return text.take()
    }

    private func convert(_ text: ColumnBatch, _ layout: ChangeLayout) throws(QueryError) -> ColumnBatch {
        let columns = try self.types.indices.map { index throws(QueryError) in
            let (known, unchanged) = text.columns[index].removingUnchanged()
            // Rounding could make two keys equal.
            let losses = layout.key.contains(index) ? nil : self.losses
            let values = try layout.columns[index].values(known, as: self.types[index], losses: losses)
            // The key of a stored row cannot be NULL, and another column tells the invalid ones apart.
            if self.names != nil, layout.key.contains(index), values.nulls != nil { return values.withoutNulls }
            guard !unchanged.isEmpty else { return values }
            guard values.storage == .bytes else {
                throw QueryError(
                    "unavailable-value",
                    "the server did not send the large, unchanged value of the column \(Quoted.name(layout.columns[index].name))",
                    help: "run ALTER TABLE \(layout.table) REPLICA IDENTITY FULL, and \(SnapshotAdvice.text)"
                )
            }
            // The stage that stores the table's rows replaces the marker.
            var marked = values.gathered(Selection(range: 0..<values.count))
            marked.owners.append(ChangeLayout.unchanged)
            for row in unchanged {
                marked.texts[row] = TextView(padded: ChangeLayout.unchanged.bytes)
                marked.nullFlags?[row] = 0
            }
            return marked
        }
        return ColumnBatch(columns + text.columns.dropFirst(columns.count), count: text.count)
    }
}

extension Column {
    /// The column with zero or an empty text in place of each NULL.
    fileprivate var withoutNulls: Column {
        let filled = self.gathered(Selection(Array(0..<self.count)))
        for row in 0..<self.count { filled.nullFlags?[row] = 0 }
        return filled
    }

    /// Returns a column of text with NULL for each unchanged value, and the rows of these values.
    func removingUnchanged() -> (column: Column, rows: [Int]) {
        let (texts, marker) = (self.texts, TextView(padded: ChangeLayout.unchanged.bytes))
        let rows = (0..<self.count).filter { texts[$0].equals(marker) }
        guard !rows.isEmpty else { return (self, []) }
        let selection = Selection(Array(0..<self.count))
        for row in rows { selection.rows[row] = Selection.noRow }
        return (self.gatheredOrNull(selection), rows)
    }
}
