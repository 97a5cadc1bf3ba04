internal import ConnectorKit
internal import FluentSyntax

/// Lists that the reduce of one key makes and that its memory has no room for: each in a spool, to be read again.
struct KeptSequences: ~Copyable {
    private var spools: [GroupSpool] = []
    private var encoding = ByteBuffer()
    private let store: any SpillStore

    /// Lists of one key that are kept so; each may take ``GroupSpool/bufferBytes`` and a file.
    private static let countLimit = 16

    /// Bytes of the largest element whose room isn't given back.
    private static let encodingBytesLimit = 1 << 20

    init(store: any SpillStore) {
        self.store = store
    }

    /// Takes elements behind those that `stream` has; nil begins another.
    ///
    /// - Returns: The number of the stream, from 1; nil, and none is taken, where they can't be kept.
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
            self.failure = .corrupt("can't keep the elements of a list: \(error)")
        }
        throw EvaluationError(.host(message: "a long list can't be kept"), at: SourceRange(start: 0, end: 0))
    }
}
