internal import Pieces
internal import WireFormat

/// A converter that gives checkpointed window states the aggregates of a changed program.
struct StateConversion {
    /// The encodings of ``SliceTable``, whose numbers checkpoints store.
    enum Encoding: Int {
        case counter, number, ordered, chain, log, distinct, sketch

        init(_ storage: WindowLayout.Storage) {
            self =
                switch storage {
                case .counter, .gaps, .span: .counter
                case .number: .number
                case .ordered: .ordered
                case .chain, .ranked: .chain
                case .log: .log
                case .distinct: .distinct
                case .sketch: .sketch
                }
        }

        /// The size of an empty state, which consists of zeros.
        var emptyBytes: Int {
            switch self {
            case .counter: 8
            case .number, .ordered, .sketch: 1
            case .chain, .log, .distinct: 4
            }
        }

        func skip(_ reader: inout StateReader) throws(ValueDecodingError) {
            switch self {
            case .counter: _ = try reader.number(UInt64.self)
            case .number:
                let form: UInt8 = try reader.number(UInt8.self)
                if form > 0 { _ = try form == 1 ? reader.bytes(count: 16) : reader.bytes() }
            case .ordered:
                guard try reader.flag() else { return }
                _ = (try reader.number(Int64.self), try reader.bytes())
            case .log: _ = try reader.bytes()
            case .chain, .distinct:
                for _ in 0..<(try reader.number(UInt32.self)) {
                    if self == .distinct { _ = try reader.flag() }
                    _ = try reader.bytes()
                }
            case .sketch: if try reader.flag() { _ = try reader.bytes(count: ValueSketch.registerCount) }
            }
        }
    }

    private let change: AggregateChange
    private let stored: [Encoding]
    private let current: [Encoding]
    private let hadGaps: Bool
    private let hasGaps: Bool

    /// The gaps of a window that had none.
    private let newGaps: UInt64

    init(_ change: AggregateChange, hadGaps: Bool, to layout: WindowLayout) throws(EngineError) {
        self.stored = change.stored.aggregates.compactMap { $0.places.first.flatMap(Encoding.init(rawValue:)) }
        guard self.stored.count == change.stored.aggregates.count else {
            throw .corrupt("a checkpoint has an aggregate that this version of Weir cannot read")
        }
        self.current = layout.results.map { Encoding($0.storage) }
        (self.change, self.hadGaps, self.hasGaps) = (change, hadGaps, layout.gaps != nil)
        self.newGaps = change.gaps(from: 0)
    }

    /// Whether a converted result could have null where the written one has a value.
    var replacesAggregate: Bool { !self.change.gained.isEmpty && !self.change.lost.isEmpty }

    /// Appends the converted states of one key, including a span that may follow them.
    func append(states: Bytes, to buffer: inout ByteBuffer) throws(ValueDecodingError) {
        var reader = StateReader(states)
        var offsets: [Int] = [0]
        for encoding in self.stored {
            try encoding.skip(&reader)
            offsets.append(reader.offset)
        }
        let gaps: UInt64 = self.hadGaps ? try reader.number(UInt64.self) : 0
        for (origin, encoding) in zip(self.change.origins, self.current) {
            if let origin {
                buffer.append(states.slice(offsets[origin], offsets[origin + 1]))
            } else {
                for _ in 0..<encoding.emptyBytes { buffer.append(0) }
            }
        }
        if self.hasGaps { buffer.append(littleEndian: gaps == 0 ? self.newGaps : self.change.gaps(from: gaps)) }
        buffer.append(states.slice(reader.offset, states.count))
    }

    private func append(counted states: Bytes, to buffer: inout ByteBuffer) throws(ValueDecodingError) {
        let start: Int = buffer.count
        buffer.append(littleEndian: UInt32(0))
        try self.append(states: states, to: &buffer)
        buffer.replace(at: start, littleEndian: UInt32(buffer.count - start - 4))
    }

    /// The size of the magic number, the version and the start time in a ``FrozenSlice``.
    private static let sliceHeaderBytes: Int = 16

    /// Appends a converted chunk of a ``FrozenSlice``.
    func append(slice chunk: Bytes, to buffer: inout ByteBuffer) throws(ValueDecodingError) {
        var reader = StateReader(chunk)
        buffer.append(try reader.bytes(count: Self.sliceHeaderBytes))
        let count: UInt32 = try reader.number(UInt32.self)
        buffer.append(littleEndian: count)
        for _ in 0..<count {
            let start: Int = reader.offset
            let row = try SnapshotRow(&reader)
            buffer.append(chunk.slice(start, reader.offset - row.states.count - 4))
            try self.append(counted: row.states, to: &buffer)
        }
        try reader.end()
    }

    /// Appends the converted windows of one key, in the format of ``StoredWindows``.
    func append(windows: Bytes, to buffer: inout ByteBuffer) throws(ValueDecodingError) {
        var reader = StateReader(windows)
        buffer.append(littleEndian: try reader.number(Int64.self))
        while reader.remainingCount > 0 {
            buffer.append(try reader.bytes(count: WindowMetadata.byteCount))
            try self.append(counted: try reader.bytes(), to: &buffer)
        }
    }
}
