public import ConnectorKit
internal import CoreTypes

/// The `stdout` connector, which writes to standard output.
public struct StdoutConnector: ConnectorFactory {
    public let declarations = [
        ConnectorDeclaration("stdout", as: [.batchSink], options: OptionDeclaration.writtenFormat + [.sorted]),
        ConnectorDeclaration(
            "stdout",
            as: [.streamSink],
            options: OptionDeclaration.writtenStreamFormat + [
                OptionDeclaration("sorted", .refused("only a batch job can sort its output; remove the option"))
            ]
        ),
    ].map { $0.with(ConnectorTraits(.console, sqlNames: ["stdout", "print"])) }

    public init() {}

    public func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        nil
    }

    /// Creates the sink of a batch job.
    ///
    /// The engine handles sorting and formatting.
    public func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        try self.accepts(call, as: .batchSink) ? StdoutSink() : nil
    }

    public func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        try self.accepts(call, as: .streamSink) ? StdoutStreamSink() : nil
    }
}
