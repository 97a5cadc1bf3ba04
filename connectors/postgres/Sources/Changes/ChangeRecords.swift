internal import Columns
internal import ConnectorKit

/// An encoder that turns the entries of pages into the JSON of FluentAI records.
struct ChangeRecords {
    /// A column's name followed by a colon, its values as JSON, and its original text.
    private typealias Member = (name: Bytes, values: Cells<TextView>, texts: Cells<TextView>)

    private var text: TextRows?
    private var writer = TextWriter()
    private var losses: ValueLosses?
    private let acceptsJSON: Bool

    init(acceptsJSON: Bool = true) { self.acceptsJSON = acceptsJSON }

    /// Appends one message for each change.
    ///
    /// The messages are valid until the next call.
    mutating func append(
        entriesOf buffer: Buffer,
        _ layout: ChangeLayout,
        position: Int64,
        to block: MessageBlock
    ) throws(PostgresError) {
        var text =
            self.text.take().flatMap { $0.width == layout.columns.count ? $0 : nil }
            ?? TextRows(width: layout.columns.count)
        var entries: [(kind: ChangeKind?, time: Int64)] = []
        ChangePage.forEachEntry(in: buffer) { time, change in
            entries.append((ChangeKind(rawValue: change[0]), time))
            _ = text.append(copyLine: change[1..<change.count])
        }
        guard text.count == entries.count else { throw MessageCursor.malformed }
        let texts = text.take().columns
        if self.losses == nil {
            self.losses = ValueLosses(
                of: layout.table,
                isForRecords: true,
                checksNumbers: true,
                acceptsJSON: self.acceptsJSON
            )
        }
        let values = try zip(texts, layout.columns).map { text, column throws(PostgresError) in
            try self.json(text.removingUnchanged().column, of: column)
        }
        let names = layout.columns.map { Buffer(copying: TextConversion.json(name: $0.name) + [UInt8(ascii: ":")]) }
        let table = Buffer(copying: TextConversion.json(name: layout.table))
        defer { withExtendedLifetime((texts, values, names, table)) {} }
        let all: [Member] = names.indices.map { (names[$0].bytes, values[$0].texts, texts[$0].texts) }
        let key = layout.key.map { all[$0] }
        (self.text, self.writer.count) = (text, 0)
        var messages: [(key: Range<Int>?, value: Range<Int>, time: Int64)] = []
        for (row, (kind, time)) in entries.enumerated() where kind != .old {
            let (start, isDeletion) = (self.writer.count, kind == .delete || kind == .deleteKey)
            self.writer.append(Self.opening(of: kind))
            self.writer.append(table.bytes)
            let keyRange = self.append(",\"key\":", key, row: key.isEmpty || kind == .truncate ? nil : row)
            let old = isDeletion ? row : row > 0 && entries[row - 1].kind == .old ? row - 1 : nil
            self.append(",\"before\":", kind == .deleteKey ? key : all, row: old)
            self.append(",\"after\":", all, row: isDeletion || kind == .truncate ? nil : row)
            self.writer.append(",\"time\":")
            self.writer.append(integer: time)
            self.writer.append("}")
            messages.append((keyRange, start..<self.writer.count, time))
        }
        guard !self.writer.isTooLong else { throw PostgresError("a change of \(layout.table) is larger than 1 GiB") }
        let base = unsafe self.writer.bytes.base
        for (key, value, time) in messages {
            let key = unsafe key.map { unsafe UnsafeRawBufferPointer(start: base + $0.lowerBound, count: $0.count) }
            let value = unsafe UnsafeRawBufferPointer(start: base + value.lowerBound, count: value.count)
            unsafe block.append(StreamMessage(value: value, key: key, timestamp: time, position: position, split: 0))
        }
    }

    private static func opening(of kind: ChangeKind?) -> StaticString {
        switch kind {
        case .read: #"{"op":"read","table":"#
        case .insert: #"{"op":"insert","table":"#
        case .delete, .deleteKey: #"{"op":"delete","table":"#
        case .truncate: #"{"op":"truncate","table":"#
        case .old, .update, nil: #"{"op":"update","table":"#
        }
    }

    /// Appends a label and a row as an object without its unchanged values, and returns the range of the object.
    @discardableResult
    private mutating func append(_ label: StaticString, _ members: [Member], row: Int?) -> Range<Int>? {
        self.writer.append(label)
        guard let row else {
            self.writer.append("null")
            return nil
        }
        let start = self.writer.count
        self.writer.append("{")
        for member in members {
            // The JSON of a value is never empty. NULL has no text either, whereas an unchanged value has the marker.
            let isMissing = member.values[row].count == 0
            if isMissing, member.texts[row].count > 0 { continue }
            if self.writer.count > start + 1 { self.writer.append(",") }
            self.writer.append(member.name)
            self.writer.append(isMissing ? Bytes("null") : member.values.bytes(at: row))
        }
        self.writer.append("}")
        return start..<self.writer.count
    }

    /// Converts values to JSON.
    ///
    /// A value that its type in Weir cannot hold, such as `infinity`, remains a string.
    private func json(_ text: Column, of column: PostgresColumn) throws(PostgresError) -> Column {
        if column.type.sqlType.isInteger { return text }
        let scalar = column.type.builtin == .numeric ? .text : column.type.scalarType
        let type = column.type.sqlType(of: scalar)
        do throws(QueryError) {
            return try TextConversion.json(column.values(text, as: type, losses: self.losses), type)
        } catch {
            if error.code == ValueLosses.errorCode { throw PostgresError(error.message, help: error.help) }
        }
        guard text.count > 1 else { return (try? TextConversion.json(text, .text)) ?? text }
        var builder = ColumnBuilder(.bytes)
        for half in [0..<text.count / 2, text.count / 2..<text.count] {
            builder.append(try self.json(text[half], of: column))
        }
        return builder.column
    }
}
