internal import Columns
internal import ConnectorKit
internal import RecordCodecs
internal import TableKit

/// A decoder that groups messages by their schema, and decodes each group as one batch.
final class SchemaDecoder: MessageDecoder {
    /// The rows of some messages, whose positions are relative to the decoded range.
    private typealias Piece = (rows: ColumnBatch, messages: ArraySlice<Int>)

    /// The maximum number of compiled schemas, at which all are discarded.
    private static let decoderLimit = 1_000

    private var framing: MessageFraming
    private let hasRegistry: Bool
    private let storages: [Storage]
    private let positions: [Int]
    private let summary: String
    private let compile: (SchemaFrame) throws(QueryError) -> any BinaryDecoder
    private var decoders: [SchemaFrame: any BinaryDecoder] = [:]
    private var malformed: [MalformedRecord] = []

    /// Creates a decoder that decodes `fields`, and returns those at `positions`.
    init(
        _ framing: MessageFraming,
        hasRegistry: Bool,
        fields: [Field],
        positions: [Int],
        summary: String,
        compile: @escaping (SchemaFrame) throws(QueryError) -> any BinaryDecoder
    ) {
        (self.framing, self.hasRegistry, self.positions, self.summary) = (framing, hasRegistry, positions, summary)
        (self.storages, self.compile) = (positions.map { fields[$0].type.storage }, compile)
        // No Protobuf message starts as a frame does, so its frame can be recognised without a registry.
        self.framing.isEnabled = hasRegistry || framing.hasIndexes
    }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        var (values, arena) = (Column(.bytes, count: range.count), TextArena())
        let (texts, first) = (values.texts, range.lowerBound)
        arena.grow(range.reduce(0) { unsafe $0 + (block[$1].value?.count ?? 0) })
        self.malformed = []
        let groups = self.framing.groups(in: block, range) { texts[$0] = arena.store($1) }
        values.owners = arena.blocks
        var pieces: [Piece] = []
        for (frame, messages) in groups {
            guard let frame = self.hasRegistry ? frame : frame ?? SchemaFrame() else {
                self.malformed += messages.map { MalformedRecord($0, MessageFraming.problem) }
                continue
            }
            do throws(QueryError) {
                if self.decoders.count >= Self.decoderLimit { self.decoders = [:] }
                let decoder = if let known = self.decoders[frame] { known } else { try self.compile(frame) }
                self.decoders[frame] = decoder
                pieces += try self.decode(messages[...], of: values, with: decoder)
            } catch {
                let schema = self.hasRegistry ? " with the schema \(frame.name)" : ""
                guard error.isUnknownSchema else {
                    throw error.prefixed(with: "cannot read '\(self.summary)'\(schema)")
                }
                self.malformed += messages.map { MalformedRecord($0, error.message) }
            }
        }
        let (rows, messages) = pieces.count == 1 ? pieces[0] : self.merged(pieces, count: range.count)
        let malformed = self.malformed.map { MalformedRecord($0.index + first, $0.reason) }.sorted {
            $0.index < $1.index
        }
        return DecodedMessages(ChangeBatch(rows), records: Selection(messages.map { $0 + first }), malformed: malformed)
    }

    /// Decodes messages, and finds the malformed ones by bisection, so that valid batches need no bookkeeping.
    private func decode(
        _ messages: ArraySlice<Int>,
        of values: Column,
        with decoder: any BinaryDecoder
    ) throws(QueryError) -> [Piece] {
        do {
            let columns = try decoder.decode(values.gathered(Selection(messages)))
            return [(ColumnBatch(columns, count: messages.count).selecting(columns: self.positions), messages)]
        } catch {
            guard !error.isIncompatibleSchema else { throw error }
            guard messages.count > 1 else {
                let index = messages[messages.startIndex]
                let mayHaveFrame =
                    !self.framing.isEnabled && SchemaFrame(values.texts.bytes(at: index), hasIndexes: false) != nil
                let advice = mayHaveFrame ? "; if the message starts with a schema ID, set the option registry" : ""
                self.malformed.append(MalformedRecord(index, error.message + advice))
                return []
            }
        }
        let middle = messages.startIndex + messages.count / 2
        return try self.decode(messages[..<middle], of: values, with: decoder)
            + self.decode(messages[middle...], of: values, with: decoder)
    }

    private func merged(_ pieces: [Piece], count: Int) -> Piece {
        var (all, places) = (BatchBuilder(self.storages, capacity: count), [Int](repeating: -1, count: count))
        for piece in pieces {
            for (row, message) in piece.messages.enumerated() { places[message] = all.count + row }
            all.append(piece.rows)
        }
        let messages = places.indices.filter { places[$0] >= 0 }
        return (all.batch.gathered(Selection(messages.map { places[$0] })), messages[...])
    }
}
