package import Columns
internal import ConnectorKit
package import TableKit
internal import WireFormat

/// An encoder that turns each row into one JSON or CSV record.
///
/// Isolation: one thread.
package final class TextRecordEncoder: MessageEncoder {
    private let encoder: any TableEncoder
    private let isCSV: Bool

    fileprivate init(_ encoder: any TableEncoder, isCSV: Bool) {
        self.encoder = encoder
        self.isCSV = isCSV
    }

    package func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError)
    {
        try self.encoder.encode(changes.rows) { text throws(QueryError) in
            let lengths = self.isCSV ? Self.lengths(ofCSV: text) : Self.lengths(ofLines: text)
            var messages = EncodedMessages(text, lengths: lengths)
            messages.areLines = true
            try body(messages)
        }
    }

    private static func lengths(ofLines text: Bytes) -> [Int] {
        var (lengths, start) = ([Int](), 0)
        while let end = text.firstNewline(from: start) {
            lengths.append(end &+ 1 &- start)
            start = end &+ 1
        }
        return lengths
    }

    private static func lengths(ofCSV text: Bytes) -> [Int] {
        var (lengths, start, isQuoted) = ([Int](), 0, false)
        for index in 0..<text.count {
            if text[index] == UInt8(ascii: "\"") { isQuoted.toggle() }
            guard text[index] == UInt8(ascii: "\n"), !isQuoted else { continue }
            lengths.append(index &+ 1 &- start)
            start = index &+ 1
        }
        return lengths
    }
}

extension FormatCatalog {
    /// Returns the names of a format's read and write options.
    package static func optionNames(ofFormat name: String) throws(QueryError) -> Set<String> {
        let format = try self.format(named: name)
        return Set((format.readOptions + format.writeOptions).flatMap(\.names))
    }

    /// Returns a table with declared columns and no input, for use with a ``TextRecordDecoder``.
    package func recordTable(
        format name: String,
        fields: [Field],
        options: [String: TableOption],
        inferredNames: Set<String> = [],
        isOfFiles: Bool = false,
        summary: String
    ) throws(QueryError) -> any Table {
        let format = try Self.format(named: name)
        var checked = try FormatOptions(
            options,
            known: format.readOptions,
            ignoring: format.writeOptions,
            for: "reading \(format.names[0])"
        )
        (checked.formatName, checked.inferredNames) = (name, inferredNames)
        checked.isForPrograms = !isOfFiles
        let input = TableInput(
            MessageSample(summary: summary),
            framing: .stream,
            options: checked,
            splitBytes: self.splitBytes,
            warnings: TableWarnings(self.warn)
        )
        var description = MessageWriter()
        return try format.open(
            input,
            options: checked,
            columns: DeclaredColumns(fields: fields),
            description: &description
        )
    }

    /// Checks the options, and returns a function that creates an encoder of JSON or CSV records.
    package func recordEncoders(
        format name: String,
        fields: [Field],
        options: [String: TableOption] = [:],
        isOfFiles: Bool = false
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> TextRecordEncoder {
        let format = try Self.format(named: name)
        let isCSV = format.content == .csv
        // These options apply only to whole files, so ignore them when writing individual records.
        var given = options.filter { !["header", "array", "compression"].contains($0.key) }
        if isCSV { given["header"] = TableOption(.text("false")) }
        var checked = try FormatOptions(
            given,
            known: format.writeOptions,
            ignoring: format.readOptions,
            for: "writing \(format.names[0])"
        )
        (checked.formatName, checked.isForPrograms) = (name, !isOfFiles)
        self.warnOfIgnoredOptions(writing: given)
        let encoders = try format.encoders(for: fields, options: checked)
        return { () throws(QueryError) in TextRecordEncoder(try encoders(), isCSV: isCSV) }
    }
}
