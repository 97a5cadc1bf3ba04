package import Columns

/// An encoder that writes each row as a JSON object on its own line, optionally inside an array.
package final class JSONRowEncoder: TableEncoder {
    private let fields: [Field]
    private let isArray: Bool

    /// The text to write before each value: a brace or comma, followed by the key.
    private let prefixes: [Buffer]
    private let null = Buffer(copying: Array("null".utf8))
    private var text = EncodedText()
    private var hasRows = false

    /// Creates an encoder.
    ///
    /// Names that differ only in case get numeric suffixes, unless `keepsNames` is set.
    package init(_ fields: [Field], isArray: Bool, keepsNames: Bool = false) {
        self.fields = fields
        self.isArray = isArray
        // Make the keys unique, because a reader would keep only one of several duplicates.
        let names = [TextColumn](keys: fields.map(\.name)).map { keepsNames ? $0.key : $0.field.name }
        self.prefixes = fields.indices.map { index in
            let opening = UInt8(ascii: index == 0 ? "{" : ",")
            return Buffer(copying: [opening] + TextConversion.json(name: names[index]) + [UInt8(ascii: ":")])
        }
    }

    package func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let columns = try zip(batch.columns, self.fields).map { column, field throws(QueryError) in
            try TextConversion.json(column, field.type)
        }
        let (views, nulls) = (columns.map(\.texts), columns.map(\.nullFlags))
        let (prefixes, isJSON, null) = (
            self.prefixes.map(\.bytes), self.fields.map { $0.type.contains { $0 == .json } }, self.null.bytes
        )
        var text = self.text
        for row in 0..<batch.count {
            if self.isArray { text.reserveAndAppend(self.hasRows || row > 0 ? ",\n" : "[\n") }
            for index in views.indices {
                let value = nulls[index]?[row] == 1 ? null : views[index].bytes(at: row)
                text.reserve(prefixes[index].count &+ value.count)
                text.append(padded: prefixes[index])
                guard isJSON[index] else {
                    text.append(padded: value)
                    continue
                }
                // In valid JSON, a line break can only be white space.
                for place in 0..<value.count where value[place] != 0x0A && value[place] != 0x0D {
                    text.append(value[place])
                }
            }
            if views.isEmpty { text.reserveAndAppend("{") }
            text.reserve(2)
            text.append(UInt8(ascii: "}"))
            if !self.isArray { text.append(UInt8(ascii: "\n")) }
        }
        withExtendedLifetime(columns) {}
        self.text = text
        self.hasRows = self.hasRows || batch.count > 0
        try self.text.drain(to: output)
    }

    package func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        if self.isArray { self.text.reserveAndAppend(self.hasRows ? "\n]\n" : "[]\n") }
        try self.text.drain(to: output)
    }
}
