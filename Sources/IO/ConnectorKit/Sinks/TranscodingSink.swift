/// A stream sink that converts each record before another sink receives it.
///
/// The engine places its outbox between the two, so a record that cannot be converted never enters a checkpoint.
package struct TranscodingSink: ForwardingStreamSink {
    /// A function that converts the records from index `first` on, and appends the results to `output`.
    package typealias Transcoder = (_ records: OutputBlock, _ first: Int, _ output: OutputBlock) throws(ConnectorError)
        -> Void

    package var base: any StreamSink
    package let recordForm: OutputForm
    private let makeTranscoder: @Sendable () throws(ConnectorError) -> Transcoder

    package init(
        _ base: any StreamSink,
        taking form: OutputForm,
        makeTranscoder: @escaping @Sendable () throws(ConnectorError) -> Transcoder
    ) {
        self.base = base
        self.recordForm = form
        self.makeTranscoder = makeTranscoder
    }

    package var sinkCapabilities: SinkCapabilities {
        self.base.capabilities.wrapped { ($0.variants.transcoding, $0.validate) = (self, nil) }
    }

    package func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        Writer(try self.makeTranscoder(), try self.base.makeStreamWriter(subtask: subtask, content: .bytes, wake: wake))
    }

    private final class Writer: ForwardingWriter {
        private let transcode: Transcoder
        let base: any StreamWriter
        private let pending = OutputBlock()
        private var writtenCount = 0
        /// The number of the caller's records from which `pending` was converted.
        private var convertedCount = 0

        init(_ transcode: @escaping Transcoder, _ base: any StreamWriter) {
            self.transcode = transcode
            self.base = base
        }

        /// Accepts records only when the other writer has accepted all their results, so that the caller retries.
        func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
            var next = first
            while next < records.count {
                if self.convertedCount == 0 {
                    self.pending.removeAll()
                    try self.transcode(records, next, self.pending)
                    (self.writtenCount, self.convertedCount) = (0, records.count - next)
                }
                if self.writtenCount < self.pending.count {
                    self.writtenCount += try self.base.write(self.pending, from: self.writtenCount)
                }
                guard self.writtenCount == self.pending.count else { break }
                next += exchange(&self.convertedCount, with: 0)
            }
            return next - first
        }
    }
}
