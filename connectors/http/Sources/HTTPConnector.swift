package import ConnectorKit
internal import CoreTypes
internal import Glibc
internal import HTTPCalls

/// The connector of `http-sink`, which sends the records of a stream to a web server.
package struct HTTPConnector: ConnectorFactory {
    package let declarations = [SinkConfiguration.declaration]
    private let isForSubmittedProgram: Bool

    /// Creates the connector.
    ///
    /// For a submitted program, the sinks enforce the host allow-list regardless of which process they run in.
    package init(isForSubmittedProgram: Bool) { self.isForSubmittedProgram = isForSubmittedProgram }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? { nil }

    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        throw call.error("it supports only streaming jobs; use define-streaming-job or define-stream-processor")
    }

    package func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        guard try self.accepts(call, as: .streamSink) else { return nil }
        let configuration = try SinkConfiguration(call)
        return HTTPSink(configuration, client: self.isForSubmittedProgram ? .restricted : .shared) { text in
            // A node copies its workers' standard error to its own log.
            let line = "warning: \(text)\n"
            _ = unsafe write(STDERR_FILENO, line, line.utf8.count)
        }
    }
}
