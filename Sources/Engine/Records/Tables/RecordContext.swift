package import ConnectorKit
package import FluentSyntax
internal import JobPlan

/// The context that a record function can access in addition to the record: tables, side outputs, the source and the
/// original message.
///
/// Isolation: one subtask.
@safe
package final class RecordContext {
    /// The lookup tables, ordered by their numbers in the program.
    private let tables: [LookupTable]

    /// The distributed maps, in the order of the program's references to them.
    private let maps: [LiveTableSlot]
    /// The view of each table that changes or has versions.
    private let layered: [TableLayers?]

    let sides: [SideStream]

    /// The message that is being processed, or nil for a record from a file.
    private var message: StreamMessage?
    private var reader: (any StreamReader)?
    private var origin: SplitOrigin?

    /// The event time of the record.
    var time: Int64 = 0
    private var sideCounts: [Int] = []
    private var key = ByteBuffer()
    private var metadata = MessageMetadata.Encoder()

    /// The reader that provides the current messages' headers.
    ///
    /// It is set only if a side output preserves headers.
    var headerReader: (any HeaderListingReader)?

    /// Whether the operator does not know the messages of its records, and knows their files only if ``origin`` is set.
    private let lacksOrigins: Bool

    init(tables: [LookupTable], sides: [SideStream] = [], lacksOrigins: Bool = false) {
        self.lacksOrigins = lacksOrigins
        self.tables = tables
        self.layered = tables.map { $0.follower != nil || $0.hasVersions ? TableLayers($0) : nil }
        self.maps = tables.compactMap(\.live).map { LiveTableSlot($0) }
        self.sides = sides
    }

    func begin(_ message: StreamMessage?, reader: (any StreamReader)?, origin: SplitOrigin?) {
        self.message = message
        self.reader = reader
        self.origin = origin
    }

    /// Saves the current positions of the side outputs, so that later writes can be rolled back if the record is
    /// rejected.
    func mark() {
        guard !self.sides.isEmpty else { return }
        self.sideCounts.removeAll(keepingCapacity: true)
        for side in self.sides { self.sideCounts.append(side.block.count) }
    }

    func takeBack() {
        for (side, count) in zip(self.sides, self.sideCounts) { side.block.truncate(to: count) }
    }

    /// Performs a builtin that accesses the record's context.
    ///
    /// Throws for any other builtin.
    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if self.lacksOrigins { try self.checkOrigin(for: builtin, at: range) }
        switch builtin {
        case .lookup: return try unsafe self.lookup(arguments, at: range, in: &arena)
        case .emitTo:
            try unsafe self.emit(arguments[1], to: arguments[0], at: range)
            return .nil
        case .messageKey: return unsafe try Self.text(self.message?.key, in: &arena, at: range)
        case .messageHeader:
            let name = unsafe arguments[0]
            guard name.isText else {
                let found = name.tag.typeName
                throw EvaluationError(
                    .typeMismatch(operation: builtin.name, expected: TypeName.string, found: found),
                    at: range
                )
            }
            guard let message = self.message, let reader = self.reader else { return .nil }
            let bytes = unsafe UnsafeRawBufferPointer(start: name.text.start, count: name.text.count)
            return unsafe try Self.text(reader.header(bytes, of: message), in: &arena, at: range)
        case .messageTopic:
            return try self.origin?.message.map { message throws(EvaluationError) in
                try Self.text(message.topic, in: &arena, at: range)
            } ?? .nil
        case .messagePartition: return self.origin?.message.map { Value($0.partition) } ?? .nil
        case .sourceName:
            return try self.origin?.sourceName.map { name throws(EvaluationError) in
                try Self.text(name, in: &arena, at: range)
            } ?? .nil
        case .sourceFile:
            return try self.origin?.place.map { place throws(EvaluationError) in
                try Self.text(place.file, in: &arena, at: range)
            } ?? .nil
        case .messageOffset: return self.message.map { Value($0.position) } ?? .nil
        default: throw unsafe EvaluationError.refusing(builtin, arguments, at: range)
        }
    }

    /// Throws if a builtin would return nil only because this operator does not know where its record came from.
    private func checkOrigin(for builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        switch builtin {
        case .sourceName, .sourceFile: guard self.origin == nil else { return }
        case .messageKey, .messageHeader, .messageTopic, .messagePartition, .messageOffset: break
        default: return
        }
        let reason =
            self.origin != nil
            ? "in a batch job; run a stream with --until-idle, or use SQL with a METADATA column"
            : "here, because a record loses its origin at a keyed stage, a join, a union or a source with several "
                + "readers; copy the value into the record with a map step that is the first and only reader of the source"
        throw EvaluationError(.mistake("(\(builtin.name)) is not available \(reason)"), at: range)
    }

    private static func text(
        _ text: String,
        in arena: inout Arena,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        guard let value = arena.makeText(.string, utf8: text) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        return value
    }

    private static func text(
        _ bytes: UnsafeRawBufferPointer?,
        in arena: inout Arena,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        guard let bytes = unsafe bytes else { return .nil }
        guard let start = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), bytes.count > 0 else {
            return arena.makeText(.string, utf8: "") ?? .nil
        }
        guard let value = unsafe arena.makeText(.string, copying: Bytes(start: start, count: bytes.count)) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        return value
    }

    private func lookup(
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let table = unsafe arguments[0]
        if table.dataForm == .map, self.maps.indices.contains(Int(table.bits)) {
            let value = try unsafe self.value(of: arguments[1], in: self.maps[Int(table.bits)], at: range, in: &arena)
            return unsafe value ?? (arguments.count > 2 ? arguments[2] : .nil)
        }
        guard table.has(.handle), table.dataForm == nil, self.tables.indices.contains(Int(table.bits)) else {
            let found = table.tag.typeName
            throw EvaluationError(
                .typeMismatch(operation: Builtin.lookup.name, expected: "a table", found: found),
                at: range
            )
        }
        let (layers, key) = unsafe (self.layered[Int(table.bits)], arguments[1])
        do { try layers?.update(for: self.time) } catch { throw EvaluationError(error, at: range) }
        let found: Bytes?
        do {
            found =
                if let layers { try layers.record(of: key, at: self.time, encodedIn: &self.key) } else {
                    try self.tables[Int(table.bits)].record(of: key, encodedIn: &self.key)
                }
        } catch {
            throw EvaluationError(error.code(operation: "lookup", expected: "a key"), at: range)
        }
        guard let record = found else { return unsafe arguments.count > 2 ? arguments[2] : .nil }
        do {
            // Strings can point into a table that outlives every function that uses it.
            return try ValueCodec.decode(record, in: &arena, text: layers == nil ? .borrowed : .copied)
        } catch {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
    }

    private func value(
        of key: Value,
        in map: LiveTableSlot,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        self.key.removeAll()
        do { try ValueCodec.encodeKey(key, into: &self.key) } catch {
            throw EvaluationError(error.code(operation: "lookup", expected: "a key"), at: range)
        }
        let found: Bytes?
        do { found = try map.cache.value(of: self.key.bytes) } catch { throw EvaluationError(error, at: range) }
        guard let found else { return nil }
        do {
            // Copy the strings, because the next lookup may empty the cache.
            return try ValueCodec.decode(found, in: &arena, text: .copied)
        } catch .outOfMemory {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        } catch {
            throw EvaluationError(.host(message: "lookup: the entry does not contain a valid value"), at: range)
        }
    }

    private func emit(_ record: Value, to name: Value, at range: SourceRange) throws(EvaluationError) {
        guard name.isText, let side = self.sides.first(where: { $0.isCalled(name.text) }) else {
            let names = self.sides.map { ":\($0.name)" }.joined(separator: ", ")
            let known = names.isEmpty ? "the job has no side outputs" : "the side outputs are \(names)"
            let called = name.isText ? ":\(name.text.string)" : name.tag.typeName
            let reason = "there is no side output named \(called); \(known)"
            throw EvaluationError(.invalidArgument(operation: Builtin.emitTo.name, reason: reason), at: range)
        }
        let source = side.usesSource ? self.message.flatMap { self.metadata.encode($0, of: self.headerReader) } : nil
        do {
            try side.append(record, time: self.time, source: source.flatMap { MessageMetadata($0) })
        } catch {
            throw EvaluationError(error.code(operation: "emit-to", expected: "a record that can be written"), at: range)
        }
    }
}

/// A register machine host that gives functions access to the context of the current record.
package protocol RecordHost: MachineHost, ~Copyable {
    var context: RecordContext { get }
}

extension RecordHost where Self: ~Copyable {
    package mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try unsafe self.context.perform(builtin, arguments, at: range, in: &arena)
    }
}

/// A buffer of the records for one side output.
final class SideStream {
    let name: String
    private let nameBytes: [UInt8]
    private var formatter: MessageFormatter
    let usesSource: Bool
    let keepsHeaders: Bool
    let block = OutputBlock()

    init(_ side: SideOutput, form: OutputForm, options: MessageOptions, warnings: DataWarnings?) {
        self.name = side.name
        self.nameBytes = Array(side.name.utf8)
        self.formatter = MessageFormatter(
            StreamFormatter(
                form: form,
                format: side.format,
                content: .records,
                warnings: warnings,
                sink: side.sink.layoutName
            ),
            options: options
        )
        self.usesSource = options.usesSource
        self.keepsHeaders = options.keptHeaders != .nothing
    }

    func isCalled(_ text: Bytes) -> Bool {
        guard text.count == self.nameBytes.count else { return false }
        return (0..<text.count).allSatisfy { text[$0] == self.nameBytes[$0] }
    }

    /// Appends a record, formatted as in a stream without a window.
    func append(_ record: Value, time: Int64, source: MessageMetadata?) throws(InvalidMessage) {
        try self.formatter.append(
            key: .nil,
            value: record,
            groupKey: .nil,
            source: source,
            timestamp: time,
            to: self.block
        )
    }
}

/// The origin of a split's records, which record functions can query.
package struct SplitOrigin: Hashable, Sendable {
    /// The name that the program gives the source, or nil if it has none.
    let sourceName: String?

    /// The topic and partition, or nil for a file.
    let message: MessageOrigin?

    /// The location of the file, or nil for any other source.
    let place: SplitPlace?

    /// The rank of the split in a ``MergePosition``.
    package var rank: UInt32 = 0

    /// Creates an origin.
    ///
    /// `sourceName` is empty if the source has no name.
    package init(sourceName: String, message: MessageOrigin? = nil, place: SplitPlace? = nil) {
        self.sourceName = sourceName.isEmpty ? nil : sourceName
        self.message = message
        self.place = place
    }
}

/// The topic and partition that a split reads.
package struct MessageOrigin: Hashable, Sendable {
    let topic: String
    let partition: Int64

    /// Parses a split name of the form `topic/partition`.
    ///
    /// Returns nil for any other name.
    package init?(split: String) {
        guard let slash = split.lastIndex(of: "/"), let partition = Int64(split[split.index(after: slash)...]) else {
            return nil
        }
        self.topic = String(split[..<slash])
        self.partition = partition
    }
}
