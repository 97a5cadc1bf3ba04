package import ConnectorKit

/// The connectors of an editor, which validate their settings but read only local files.
///
/// Web services and buckets are refused by `TrialRun.isolate()`, which the process must have called.
package struct OfflineConnectors: ListingResolver {
    package static var refusal: ConnectorError {
        ConnectorError(.user, retry: .never, "the language server does not contact other systems")
    }

    private let catalog: ConnectorCatalog

    package init() {
        // The brokers are often given only when a program runs, so their absence is no error.
        var context = ConnectorContext(defaults: ["kafka.brokers": "brokers.invalid:9092"])
        context.isRestricted = true
        context.allowedAddresses = { _, _ throws(ConnectorError) in throw Self.refusal }
        self.catalog = ConnectorCatalog(context)
    }

    package var factories: [any ConnectorFactory] { self.catalog.factories }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        let source = try self.catalog.makeSource(call)
        let isFile = self.catalog.declarations.contains { $0.name == call.name && $0.traits.resource == .files }
        return isFile || call.name == "generate" ? source : UnreadSource(summary: source.summary)
    }

    // A sink connects only when a job writes to it.
    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        try self.catalog.makeSink(call)
    }

    package func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        try self.catalog.makeStreamSink(call)
    }
}

private struct UnreadSource: Source {
    let summary: String

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw OfflineConnectors.refusal
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw OfflineConnectors.refusal
    }
}
