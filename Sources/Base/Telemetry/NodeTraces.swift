package import Environment

/// The tracing state of a node, which records its own spans and stores them with those of its worker processes.
package struct NodeTraces: Sendable {
    package let recorder: SpanRecorder
    package let store: TraceStore

    /// Creates the tracing state.
    ///
    /// `export` is called for every span that ends, and must not block.
    package init(entropy: any Entropy, export: @escaping @Sendable (RecordedSpan) -> Void = { _ in }) {
        let store = TraceStore(export: export)
        self.store = store
        self.recorder = SpanRecorder(place: "a starting node", entropy: entropy) { store.add($0) }
    }
}
