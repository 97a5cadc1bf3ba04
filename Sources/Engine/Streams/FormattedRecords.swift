internal import FluentSyntax
internal import JobPlan
package import WireFormat

/// A batch of records that the source has already formatted for a sink of JSON lines.
///
/// The payload of a row is the event time, followed by the line of a map or the encoding of any other value. No
/// encoding starts with a brace. Such a batch stays in one subtask, and checkpoints store it as ordinary records.
package struct FormattedRecords {
    static let form = RecordBatch.Form.value
    static let headerBytes = 8

    package let batch: RecordBatch

    /// Returns nil if the rows of the batch are ``TimedRow``s.
    package init?(_ batch: RecordBatch) {
        guard batch.form == Self.form else { return nil }
        self.batch = batch
    }

    @inline(__always)
    func forEach<Failure>(
        _ body: (RecordRow, _ time: Int64, _ content: Bytes, _ isLine: Bool) throws(Failure) -> Void
    ) throws(Failure) {
        var offset = 0
        while offset < self.batch.count {
            let row = unsafe RecordRow(self.batch.base + offset)
            let payload = unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
            let content = payload.slice(Self.headerBytes, payload.count)
            try body(row, payload.littleEndian(Int64.self, at: 0), content, content[0] == UInt8(ascii: "{"))
            offset &+= row.size
        }
    }

    /// The same records as ``TimedRow``s, which any later program or version can restore.
    var timedRows: RecordBatch {
        let result = RecordBatch(form: .states, capacity: 2 * self.batch.capacity)
        var arena = Arena(limitBytes: .max)
        var buffer = ByteBuffer()
        self.forEach { row, time, content, isLine in
            if isLine {
                arena.reset()
                buffer.removeAll()
                guard let map = try? JSONReader.read(content, in: &arena),
                    (try? ValueCodec.encode(map, into: &buffer)) != nil
                else { preconditionFailure("only a reversible line is formatted in advance") }
            }
            let value = isLine ? buffer.bytes : content
            let size = TimedRow.valueOffset + value.count
            let key = unsafe row.keyBytes > 0 ? row.key : nil
            let target = unsafe result.append(row.a, row.b, key: key, keyBytes: row.keyBytes, payloadBytes: size)
            unsafe target.storeBytes(of: time.littleEndian, as: Int64.self)
            unsafe TimedRow.writeLengths(ofValue: value.count, in: target)
            unsafe (target + TimedRow.valueOffset).copyMemory(from: value.start, byteCount: value.count)
        }
        return result
    }
}

extension CompiledStream {
    /// Returns the edge on which a source's records reach a JSON sink unchanged, if they go nowhere else.
    package func unchangedJSONEdge(after source: Int) -> Int? {
        let graph = self.graph
        guard case .stage(let stage) = graph.edges[graph.outputs(of: .source(source))[0]].consumer,
            let keyed = graph.stages[stage].keyed, case .pass = keyed.operation, !keyed.isKeyed,
            keyed.nilKeys == .match,
            case let edges = graph.outputs(of: .stage(stage)), edges.count == 1, case let edge = graph.edges[edges[0]],
            case .sink(let side) = edge.consumer, !edge.isExternal,
            case .builtin(.emit, let emitted) = edge.map.lambda.body.kind, case .constant(.nil) = emitted[0].kind,
            case .variable(edge.map.lambda.parameters.first) = emitted[1].kind
        else { return nil }
        let (format, options) = (self.sink(side).format, edge.messages)
        guard !options.usesSource, options.headers.isEmpty else { return nil }
        return switch format {
        case .text, .json, .typed: edges[0]
        case .csv, .bytes, .stored: nil
        }
    }
}
