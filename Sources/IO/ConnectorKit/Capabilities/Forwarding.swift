/// A source that wraps another one, and forwards every requirement that it does not implement itself.
///
/// A wrapper that changes the splits implements the form of `enumerateSplits` that reports notices.
package protocol ForwardingSource: CapableSource {
    var base: any Source { get }
}

extension ForwardingSource {
    package var summary: String { self.base.summary }
    package var sourceCapabilities: SourceCapabilities { self.base.capabilities.wrapped() }

    package func missingInput() throws(ConnectorError) -> String? { try self.base.missingInput() }
    package func sampleSplits() -> [Split] { self.base.sampleSplits() }
    package func place(of split: Split) -> SplitPlace? { self.base.place(of: split) }

    package func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes) { _ in }
    }

    package func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        try self.base.enumerateSplits(framing: framing, targetBytes: targetBytes, noting: note)
    }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try self.base.makeReader(for: split, framing: framing)
    }
}

/// A batch sink that wraps another one, and forwards everything except `joined(by:)`, whose result would bypass it.
package protocol ForwardingSink: Sink, CapableSink {
    var base: any Sink { get }
}

extension ForwardingSink {
    package var summary: String { self.base.summary }
    package var ticket: String? { self.base.ticket }
    package var sinkCapabilities: SinkCapabilities { self.base.capabilities.wrapped() }

    package func checkSpares(_ resources: [String]) throws(ConnectorError) { try self.base.checkSpares(resources) }
    package func prepare() throws(ConnectorError) { try self.base.prepare() }
    package func commit(_ parts: [SinkPart]) throws(ConnectorError) { try self.base.commit(parts) }
    package func abort() { self.base.abort() }

    package func makeWriter(
        partition: Int,
        attempt: Int,
        contentType: SinkContent
    ) throws(ConnectorError) -> any SinkWriter {
        try self.base.makeWriter(partition: partition, attempt: attempt, contentType: contentType)
    }
}

/// A stream sink that wraps the writers of another one, and forwards everything else.
package protocol ForwardingStreamSink: StreamSink, CapableSink {
    var base: any StreamSink { get }
}

extension ForwardingStreamSink {
    package var summary: String { self.base.summary }
    package var recordForm: OutputForm { self.base.recordForm }
    package var showsAtOnce: Bool { self.base.showsAtOnce }
    package var sinkCapabilities: SinkCapabilities { self.base.capabilities.wrapped() }

    package func prepareStream() throws(ConnectorError) { try self.base.prepareStream() }
    package func commitEpoch(_ tokens: [String]) throws(ConnectorError) { try self.base.commitEpoch(tokens) }
    package func endStream() throws(ConnectorError) { try self.base.endStream() }
    package func abortStream() { self.base.abortStream() }

    package func resumeStream(keeping tokens: [String]) throws(ConnectorError) {
        try self.base.resumeStream(keeping: tokens)
    }

    package func newestEpoch(besides tokens: [String]) throws(ConnectorError) -> Int64? {
        try self.base.newestEpoch(besides: tokens)
    }
}

/// A stream writer that wraps another one, and forwards every requirement that it does not implement itself.
package protocol ForwardingWriter: StreamWriter {
    var base: any StreamWriter { get }
}

extension ForwardingWriter {
    package var warning: String? { self.base.warning }

    package func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.base.write(records, from: first)
    }

    package func flush() throws(ConnectorError) -> Bool { try self.base.flush() }
    package func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] { try self.base.endEpoch(checkpoint) }
    package func close() { self.base.close() }
}
