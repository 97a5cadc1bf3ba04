internal import Columns
internal import ConnectorKit
internal import RecordCodecs
internal import TableKit

/// The codec of JSON messages that refer to a registered schema, which is not needed to decode them.
struct FramedJSONCodec: DocumentCodec {
    private static let advice = "did you mean to set the option format to 'avro' or 'protobuf'?"

    private let json: any MessageCodec
    private let framing: MessageFraming

    init(_ context: MessageContext) throws(QueryError) {
        guard let format = context.json else { preconditionFailure("the context of a framed format includes JSON") }
        var plain = context
        for name in context.settings.options.keys where name.hasPrefix("registry") {
            plain.settings = plain.settings.setting(name, to: nil)
        }
        self.json = try format.makeCodec(plain)
        self.framing = MessageFraming(part: context.part, hasIndexes: false)
    }

    func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]? {
        let values = try sample().map { Array($0.dropFirst(self.framing.frame(in: $0)?.byteCount ?? 0)) }
        let isBinary = values.contains { $0.first != UInt8(ascii: "{") }
        do throws(QueryError) { return try self.json.fields { values } } catch {
            throw isBinary ? QueryError(error.code, error.message, help: Self.advice) : error
        }
    }

    func forEachDocument(in block: MessageBlock, _ body: (Int, Bytes) -> Void) {
        self.framing.forEach(in: block, 0..<block.count) { index, _, bytes in body(index, bytes) }
    }

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        Decoder(try self.json.makeDecoder(request), self.framing)
    }

    func checkWritable(_ fields: [Field]) throws(QueryError) { throw .notWritable("JSON with a registry") }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        throw .notWritable("JSON with a registry")
    }

    private final class Decoder: MessageDecoder {
        private let json: any MessageDecoder
        private let framing: MessageFraming
        private let plain = MessageBlock(capacity: ColumnBatch.rowLimit)

        init(_ json: any MessageDecoder, _ framing: MessageFraming) { (self.json, self.framing) = (json, framing) }

        func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
            var (indexes, binary) = ([Int](), Set<Int>())
            self.plain.removeAll()
            // No JSON text starts as a frame does, so messages without one can be read too.
            self.framing.forEach(in: block, range) { index, frame, bytes in
                if frame != nil, bytes.count > 0, bytes[0] != UInt8(ascii: "{") { binary.insert(indexes.count) }
                let value = unsafe UnsafeRawBufferPointer(start: bytes.base, count: bytes.count)
                unsafe self.plain.append(StreamMessage(value: value, key: nil, timestamp: nil, position: 0, split: 0))
                indexes.append(index)
            }
            guard !indexes.isEmpty else { return try self.json.decode(block, in: range) }
            var decoded = try self.json.decode(self.plain, in: indexes.indices)
            decoded.records = Selection(indexes).selecting(decoded.records)
            decoded.malformed = decoded.malformed.map {
                MalformedRecord(
                    indexes[$0.index],
                    binary.contains($0.index) ? "\($0.reason); \(FramedJSONCodec.advice)" : $0.reason
                )
            }
            decoded.tombstones = decoded.tombstones.map { indexes[$0] }
            return decoded
        }
    }
}
