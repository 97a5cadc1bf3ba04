package import ConnectorKit
package import FluentSyntax
package import JobExecution

/// A file of SQL statements that runs as a program, locally or on a cluster.
///
/// Its `INSERT` and `COPY` statements run as a single job, unless one of them depends on files that another one uses.
package final class QueryProgram: RunnableProgram {
    private let source: SourceFile
    private let options: QueryOptions
    private let connectors: any ConnectorResolver
    private let observer: any RunObserver
    private let cancellation = QueryCancellation()

    package init(
        _ source: SourceFile,
        options: QueryOptions,
        connectors: any ConnectorResolver,
        observer: any RunObserver
    ) {
        self.source = source
        self.options = options
        self.connectors = connectors
        self.observer = observer
    }

    /// Runs the statements.
    ///
    /// Validation diagnostics must be rendered against ``QueryText/displayed``, so a cluster receives them only as
    /// rendered text.
    package func run() -> RunOutcome {
        var options = self.options
        if case let text = QueryText(self.source), text.view == nil {
            let streams = options.cluster == nil ? [text.streamName] : []
            options.streaming.batches = BatchRecorder(streams: streams, options.streaming)
        }
        do { try options.streaming.batches?.open() } catch {
            if error.isOutage { self.observer.foundOutage(error.message) }
            return .failed(error.message)
        }
        let session = QuerySession(options: options, connectors: self.connectors, observer: self.observer)
        let output = ResultOutput(.table) { [observer] bytes in
            for line in bytes.dropLast().split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
                observer.printLine(Array(line))
            }
            return true
        }
        switch session.run(self.source, output: output, combinesWrites: true, cancellation: self.cancellation) {
        case .finished: return .finished
        case .cancelled: return .cancelled
        case .readerGone: return .failed("the reader has closed the output")
        case .failed(let failure):
            guard failure.isRefusal, self.options.cluster == nil, let diagnostic = failure.diagnostic else {
                return .failed(failure.text)
            }
            return .refused([diagnostic])
        }
    }

    package func cancel() { self.cancellation.cancel() }
}

/// The cluster on which a node runs the statements of a submitted job.
package struct QueryCluster: Sendable {
    let options: ClusterRunOptions

    /// The sink tickets that identify output from earlier runs of the job, which this run may overwrite.
    let ownOutputs: Set<String>

    package init(_ options: ClusterRunOptions, ownOutputs: Set<String>) {
        self.options = options
        self.ownOutputs = ownOutputs
    }
}
