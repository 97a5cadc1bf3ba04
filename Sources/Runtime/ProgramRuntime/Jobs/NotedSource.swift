internal import ConnectorKit
internal import WorkerService

/// A file source that reports warnings about its files when they are listed.
struct NotedSource: CapableSource {
    let source: any Source
    let note: @Sendable (String) -> Void

    var summary: String { self.source.summary }
    var sourceCapabilities: SourceCapabilities { self.source.capabilities.wrapped() }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.source.enumerateSplits(framing: framing, targetBytes: targetBytes, noting: self.note)
    }

    func missingInput() throws(ConnectorError) -> String? { try self.source.missingInput() }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try self.source.makeReader(for: split, framing: framing)
    }

    func place(of split: Split) -> SplitPlace? { self.source.place(of: split) }

    func sampleSplits() -> [Split] { self.source.sampleSplits() }
}

extension StreamEndpoints {
    /// Returns a copy in which the file sources are wrapped in ``NotedSource``.
    func noting(_ note: @escaping @Sendable (String) -> Void) -> StreamEndpoints {
        var endpoints = self
        endpoints.sources = StreamSources(
            self.sources.parts.map { part in
                guard !(part.source is any StreamSource) else { return part }
                return StreamSources.Part(name: part.name, source: NotedSource(source: part.source, note: note))
            }
        )
        return endpoints
    }
}
