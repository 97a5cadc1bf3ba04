internal import ConnectorKit
internal import WorkerService

/// A file source that reports warnings about its files when they are listed.
struct NotedSource: ForwardingSource {
    let base: any Source
    let note: @Sendable (String) -> Void

    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting _: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        try self.base.enumerateSplits(framing: framing, targetBytes: targetBytes, noting: self.note)
    }
}

extension StreamEndpoints {
    /// Returns a copy in which the file sources are wrapped in ``NotedSource``.
    func noting(_ note: @escaping @Sendable (String) -> Void) -> StreamEndpoints {
        var endpoints = self
        endpoints.sources = StreamSources(
            self.sources.parts.map { part in
                guard !(part.source is any StreamSource) else { return part }
                return StreamSources.Part(name: part.name, source: NotedSource(base: part.source, note: note))
            }
        )
        return endpoints
    }
}
