internal import Columns
internal import ConnectorKit

/// A sink through which worker processes relay result rows to a callback in the job manager.
///
/// Workers cannot write to the sink directly because it has no ticket, so the manager collects the bytes and writes
/// them when the job commits.
struct RelayedResult: Sink {
    let storages: [Storage]
    let receive: @Sendable (ColumnBatch) throws(QueryError) -> Void

    var summary: String { "the result" }

    var destination: QueryDestination { .sink(self, content: .bytes) { _ in Encoder() } }

    func prepare() {}
    func commit(_ parts: [SinkPart]) {}
    func abort() {}

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) -> any SinkWriter {
        Decoder(self, partition: partition, attempt: attempt)
    }

    /// An encoder that writes length-prefixed batches.
    private final class Encoder: TableEncoder {
        func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
            let encoded = BatchCodec.encode(batch)
            let length = Buffer(byteCount: 8)
            length.cells(UInt64.self)[0] = UInt64(encoded.byteCount)
            try length.pass(to: output)
            try encoded.pass(to: output)
        }

        func finish(to output: (Bytes) throws(QueryError) -> Void) {}
    }

    private final class Decoder: SinkWriter {
        private let result: RelayedResult
        private let partition: Int
        private let attempt: Int
        private var pending: [UInt8] = []
        private var byteCount: Int64 = 0

        init(_ result: RelayedResult, partition: Int, attempt: Int) {
            self.result = result
            self.partition = partition
            self.attempt = attempt
        }

        func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
            unsafe self.pending.append(contentsOf: bytes)
            self.byteCount += Int64(bytes.count)
            var rest = self.pending[...]
            while rest.count >= 8 {
                let length = rest.prefix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
                guard length <= rest.count - 8 else { break }
                do {
                    try Buffer(copying: Array(rest.dropFirst(8).prefix(Int(length)))).pass { bytes throws(QueryError) in
                        try self.result.receive(try BatchCodec.decode(bytes, as: self.result.storages))
                    }
                } catch {
                    throw ConnectorError(error.cause == .readerGone ? .reader : .user, retry: .never, error.description)
                }
                rest = rest.dropFirst(8 + Int(length))
            }
            if rest.count < self.pending.count { self.pending = Array(rest) }
        }

        func finish() throws(ConnectorError) -> SinkPart {
            guard self.pending.isEmpty else {
                throw ConnectorError(.internal, retry: .never, "the workers sent an incomplete result")
            }
            return SinkPart(partition: self.partition, attempt: self.attempt, bytes: self.byteCount, token: "")
        }

        func discard() {}
    }
}
