internal import Columns
internal import ConnectorKit
internal import QueryExecution
internal import StreamQuery

/// The sink that passes the result of a query to its session, from subtasks in any process.
///
/// Each batch is written as one record, followed by an empty record for each additional row, so that the stream's
/// record count equals the row count.
struct ResultSink: StreamSink {
    /// The receiver of the rows, or nil if nothing is ever written to this sink.
    let result: StreamResult?
    let storages: [Storage]
    let errors: QueryErrors

    var summary: String { "the result" }
    var recordForm: OutputForm { .messages }

    static func append(_ changes: ChangeBatch, to block: OutputBlock) {
        unsafe ChannelBatch.withEncoding(of: changes) { unsafe block.append(key: nil, value: $0, timestamp: nil) }
        for _ in 1..<changes.count { unsafe block.append(key: nil, value: nil, timestamp: nil) }
    }

    func prepareStream() {}

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        Writer(self)
    }

    private final class Writer: StreamWriter {
        private let sink: ResultSink

        init(_ sink: ResultSink) { self.sink = sink }

        func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
            for index in first..<records.count {
                let outcome = unsafe records.withRecord(index) { _, value, _ in
                    Result { () throws(QueryError) in
                        guard let value = unsafe value else { return }
                        let changes = unsafe try ChannelBatch.decode(value, self.sink.storages)
                        try self.sink.result?.show(changes.rows, weights: changes.weights)
                    }
                }
                if case .failure(let error) = outcome { throw self.sink.errors.connectorError(error) }
            }
            return records.count - first
        }

        func flush() -> Bool { true }
        func close() {}
    }
}
