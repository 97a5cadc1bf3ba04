internal import Columns
internal import ConnectorKit
internal import TableKit

/// The sink of a batch job, whose writers store their files directly and whose commit adds one snapshot.
struct IcebergBatchSink: RowSink {
    let target: SinkTarget
    var snapshotID = StagedFiles.randomID()

    var summary: String { self.target.address.description }
    var ticket: String? { String(self.snapshotID) }

    func makeEncoder() -> any TableEncoder { FrameEncoder(self.target) }
    func prepare() throws(ConnectorError) { try self.target.prepare() }

    func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        guard let id = Int(ticket) else {
            throw ConnectorError(.internal, retry: .never, "the ticket of the \(self.summary) is invalid")
        }
        return IcebergBatchSink(target: self.target, snapshotID: id)
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        let frames = FrameWriter(
            try self.target.writing(self.target.table),
            fields: self.target.fields,
            attempt: CommitAttempt(snapshotID: self.snapshotID)
        )
        return Writer(self.target, frames, partition: partition, attempt: attempt)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        try self.target.writing { () throws(QueryError) in
            let table = try self.target.table()
            var staged = StagedFiles(
                tableUUID: table.metadata.uuid,
                schema: table.metadata.schema,
                fields: self.target.fields,
                attempt: CommitAttempt(snapshotID: self.snapshotID)
            )
            try staged.add(parts)
            try staged.checkAreVisible(in: table)
            guard !staged.manifests.isEmpty else { return }
            let marker = CommitMarker(batch: ConnectorCaller.current?.outputID ?? String(self.snapshotID))
            try staged.commit(to: self.target.address.catalog, marker: marker)
        }
    }

    /// Leaves the files, because a commit that failed may still take effect.
    func abort() {}

    private final class Writer: SinkWriter {
        private let target: SinkTarget
        private let frames: FrameWriter
        private let partition: Int
        private let attempt: Int

        init(_ target: SinkTarget, _ frames: FrameWriter, partition: Int, attempt: Int) {
            (self.target, self.frames, self.partition, self.attempt) = (target, frames, partition, attempt)
        }

        func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
            try self.target.writing { () throws(QueryError) in unsafe try self.frames.write(bytes.view) }
        }

        func finish() throws(ConnectorError) -> SinkPart {
            try self.target.writing { () throws(QueryError) in
                let staged = try self.frames.finish()
                return SinkPart(
                    partition: self.partition,
                    attempt: self.attempt,
                    bytes: Int64(staged.byteCount),
                    token: try staged.token()
                )
            }
        }

        func discard() { self.frames.discard() }
    }
}
