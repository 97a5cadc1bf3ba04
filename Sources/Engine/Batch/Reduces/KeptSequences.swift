internal import ConnectorKit
internal import FluentSyntax

/// Overflow storage for lists that a reduce function builds for one key and that exceed its memory limit.
///
/// Each list is written to a ``GroupSpool``, from which it can be read repeatedly.
struct KeptSequences: ~Copyable {
    private var spools: [GroupSpool] = []
    private var encoding = ByteBuffer()
    private let store: any SpillStore

    /// The maximum number of spooled lists per key.
    ///
    /// Each may use ``GroupSpool/bufferBytes`` and a file.
    private static let countLimit = 16

    /// The capacity that the encoding buffer retains between elements.
    private static let encodingBytesLimit = 1 << 20

    init(store: any SpillStore) {
        self.store = store
    }

    /// Appends elements to `stream`, or to a new stream if that is nil.
    ///
    /// Returns the stream's number, starting at 1. Returns nil and appends nothing if the elements cannot be spooled.
    mutating func append(_ elements: Elements, to stream: Int?) throws -> Int? {
        for index in 0..<elements.count where elements[index].firstUnstorable != nil { return nil }
        if stream == nil {
            guard self.spools.count < Self.countLimit else { return nil }
            self.spools.append(GroupSpool(store: self.store))
        }
        let number = stream ?? self.spools.count
        for index in 0..<elements.count {
            self.encoding.removeAll(capacityLimit: Self.encodingBytesLimit)
            try ValueCodec.encode(elements[index], into: &self.encoding)
            try self.spools[number - 1].append(self.encoding.bytes)
        }
        return number
    }

    func next(of stream: Int, in arena: inout Arena) throws -> Value? {
        guard let bytes = try self.spools[stream - 1].next() else { return nil }
        return try ValueCodec.decode(bytes, in: &arena, text: .copied)
    }

    func rewind(_ stream: Int) throws(SpillError) { try self.spools[stream - 1].rewind() }

    mutating func removeAll() { if !self.spools.isEmpty { self.spools = [] } }
}

extension ReduceHost {
    mutating func keep(_ elements: Elements, in stream: Int?) throws(EvaluationError) -> Int? {
        do {
            return try self.sequences.append(elements, to: stream)
        } catch let error as SpillError {
            self.failure = .spill(error)
        } catch {
            self.failure = .corrupt("cannot spill the elements of a list: \(error)")
        }
        throw EvaluationError(.host(message: "cannot spill a long list to disk"), at: SourceRange(start: 0, end: 0))
    }
}
