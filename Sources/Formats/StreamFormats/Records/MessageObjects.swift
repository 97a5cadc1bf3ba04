internal import Columns
internal import ConnectorKit
internal import TableFormats
internal import TableKit

/// A conversion of the values or the keys of messages to the JSON objects that FluentAI jobs read.
///
/// Isolation: one thread.
final class MessageObjects {
    private typealias Decoder = (messages: any MessageDecoder, lines: RecordLines)

    /// The maximum number of decoders for different fields, at which all are discarded.
    private static let decoderLimit = 1_000

    private let typed: MessageRecords.Typed
    private let log: any LogSource
    private let call: ConnectorSettings
    private var decoders: [[Field]: Decoder] = [:]

    init(
        _ typed: MessageRecords.Typed,
        _ log: any LogSource,
        _ call: ConnectorSettings
    ) {
        (self.typed, self.log, self.call) = (typed, log, call)
    }

    /// Appends the object of each message to `text`, and returns their ranges.
    func append(
        _ block: MessageBlock,
        to text: inout TextWriter,
        problems: inout [Int: String]
    ) throws(QueryError) -> [Range<Int>?] {
        var ranges = [Range<Int>?](repeating: nil, count: block.count)
        if let codec = self.typed.codec as? any DocumentCodec {
            codec.forEachDocument(in: block) { index, document in
                ranges[index] = text.count..<text.count + document.count
                text.append(document)
            }
            return ranges
        }
        for (fields, messages) in try self.groups(in: block) {
            let (decoder, part) = (try self.decoder(for: fields), MessageBlock(capacity: max(messages.count, 1)))
            part.reader = block.reader
            for index in messages { part.append(block[index]) }
            var next = 0
            while next < part.count {
                let range = (next..<part.count).prefix(ColumnBatch.rowLimit)
                let decoded = try decoder.messages.decode(part, in: range)
                defer { extendLifetime(decoded) }
                next = decoded.end ?? range.upperBound
                for record in decoded.malformed { problems[messages[record.index]] = record.reason }
                guard decoded.changes.count > 0 else { continue }
                var start = text.count
                try decoder.lines.encode(decoded.changes.rows) { text.append($0) }
                guard !text.isTooLong else { throw .messagesTooLarge }
                for row in 0..<decoded.records.count {
                    let end = text.bytes.firstNewline(from: start) ?? text.count
                    (ranges[messages[Int(decoded.records.rows[row])]], start) = (start..<end, end + 1)
                }
            }
        }
        return ranges
    }

    private func groups(in block: MessageBlock) throws(QueryError) -> [(fields: [Field], messages: [Int])] {
        if let groups = try (self.typed.codec as? any EvolvingCodec)?.groups(in: block) { return groups }
        return [(try self.typed.fields(in: self.log), Array(0..<block.count))]
    }

    private func decoder(for fields: [Field]) throws(QueryError) -> Decoder {
        if let known = self.decoders[fields] { return known }
        if self.decoders.count >= Self.decoderLimit { self.decoders = [:] }
        let request = DecodeRequest(fields: fields, columns: Array(fields.indices))
        let lines = RecordLines(fields, self.call)
        let decoder: Decoder = (try self.typed.codec.makeDecoder(request), lines)
        self.decoders[fields] = decoder
        return decoder
    }
}
