package import Columns
internal import ConnectorKit
internal import CoreTypes

extension FormatCatalog {
    /// Infers the columns of JSON messages as for a file, ignoring the malformed ones.
    package func fields(
        ofJSON messages: [[UInt8]],
        options: [String: TableOption],
        summary: String
    ) throws(QueryError) -> [Field] {
        var given = options
        given["sample_size"] = TableOption(.text("-1"))
        let format = JSONFormat()
        let checked = try FormatOptions(
            given,
            known: format.readOptions,
            ignoring: format.writeOptions,
            for: "reading json"
        )
        var text = RecordText(expectedBytes: 0)
        for message in messages { withExtendedLifetime(Buffer(copying: message)) { text.append(json: $0.bytes) } }
        let input = TableInput(
            MessageSample(summary: summary, lines: text.buffer.bytes[0..<text.byteCount].array),
            framing: .stream,
            options: checked,
            splitBytes: self.splitBytes,
            warnings: TableWarnings { _ in }
        )
        func failure(_ reason: String) -> QueryError {
            let help =
                messages.first?.first == 0
                ? "if the messages start with a schema ID, set the option registry, and format to 'avro' or 'protobuf'"
                : "list them in CREATE TABLE, or look at the messages with format = 'raw'"
            return QueryError("missing-option", "cannot infer the columns of \(summary): \(reason)", help: help)
        }
        guard !messages.isEmpty else { throw failure("it has no messages") }
        var schema = TextSchema(declaring: [], isDeclared: false)
        do { try JSONFormat.sample(input, into: &schema, options: checked, declared: DeclaredColumns()) } catch {
            throw failure(error.message)
        }
        if let renamed = schema.columns.first(where: { $0.key != $0.field.name }) {
            throw failure("the name of the field '\(renamed.key)' is empty, or differs from another only in case")
        }
        return schema.columns.map(\.field)
    }
}

/// A source of lines in memory, which has no splits if there are no lines.
struct MessageSample: Source {
    let summary: String
    var lines: [UInt8] = []

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] {
        let (id, size) = (SplitID(rawValue: 0), Int64(self.lines.count))
        return size == 0 ? [] : [Split(id: id, resource: self.summary, start: 0, end: size, weightBytes: size)]
    }

    func makeReader(for split: Split, framing: Framing) -> any SourceReader { Reader(self.lines) }

    private final class Reader: SourceReader {
        private var lines: [UInt8]

        init(_ lines: [UInt8]) { self.lines = lines }

        func poll(into block: SourceBlock) -> SourcePoll {
            block.fill(with: exchange(&self.lines, with: []))
            block.position = 0
            return block.count == 0 ? .end : .block
        }

        func close() {}
    }
}
