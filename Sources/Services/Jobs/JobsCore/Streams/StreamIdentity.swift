/// What identifies a stream in all of its runs, which is what it reads and writes, and not its name or its file.
///
/// See `docs/decisions/0220-a-stream-is-identified-by-its-sources-and-sinks.md`.
package struct StreamIdentity: Hashable, Sendable {
    /// The place that shows whether an earlier run has written a sink.
    package enum Evidence: Hashable, Sendable {
        /// A new run repeats nothing, or the sink itself refuses existing output.
        case unneeded
        case marker

        /// The state directory or the catalog of a cluster.
        case state
    }

    /// One input that is written to one sink.
    package struct Route: Hashable, Sendable {
        /// The name of the sink in checkpoints.
        package let sink: String

        /// The hash of the input without its servers, because a marker must be found however those are spelt.
        package let input: String

        /// The hash of the input, the sink and their servers.
        package let key: String
        package let evidence: Evidence

        package init(sink: String, input: String, key: String, evidence: Evidence) {
            (self.sink, self.input, self.key, self.evidence) = (sink, input, key, evidence)
        }
    }

    /// The maximum number of routes that are stored.
    private static let keyLimit: Int = 1_000

    /// The maximum number of markers in one sink.
    private static let markerLimit: Int = 8

    /// The hash of what each source reads, by the name of the source.
    package var sources: [String: String] = [:]

    /// The hash of what each sink writes, by the name of the sink.
    package var sinks: [String: String] = [:]
    package var routes: [Route] = []

    /// Whether the stream writes to another system or acknowledges a queue, so that a new start would do harm.
    package var needsState: Bool = false

    /// Whether a source's reader acknowledges the records of each complete checkpoint.
    package var acknowledges: Bool = false

    package init() {}

    /// The keys of the routes, sorted.
    package var keys: [String] { Array(Set(self.routes.map(\.key)).sorted().prefix(Self.keyLimit)) }

    /// Returns the names of the markers that a sink holds.
    package func markers(in sink: String) -> [String] {
        let inputs: [String] = self.routes.filter { $0.sink == sink && $0.evidence == .marker }.map(\.input)
        return Array(Set(inputs).sorted().prefix(Self.markerLimit))
    }

    /// Returns whether the stored keys are those of this stream, which may since have gained or lost routes.
    package func continues(_ stored: Set<String>) -> Bool {
        let own: Set<String> = Set(self.keys)
        return !own.isEmpty && !stored.isEmpty && (own.isSubset(of: stored) || stored.isSubset(of: own))
    }

    /// Returns whether a start from the beginning would repeat the output of a stream with the stored keys.
    ///
    /// A sink with markers decides that itself once the other stream has ended, because it may have been emptied.
    package func repeats(_ stored: Set<String>, isRunning: Bool) -> Bool {
        self.routes.contains {
            stored.contains($0.key) && ($0.evidence == .state || isRunning && $0.evidence == .marker)
        }
    }

    /// Returns the names that have passed from one sink to another, as they do if the sinks of a flow are reordered.
    package func displacedSinks(since stored: [String: String]) -> [String] {
        let others = { (name: String) in stored.filter { $0.key != name && self.sinks[$0.key] != $0.value }.values }
        return stored.keys.sorted().filter { name in
            guard let output = self.sinks[name], let earlier = stored[name], output != earlier else { return false }
            return others(name).contains(output) || self.sinks.values.contains(earlier)
        }
    }

    /// Returns the new name of each source that reads the same input under another name.
    package func renamedSources(since stored: [String: String]) -> [String: String] {
        var candidates: [String: String] = self.sources.filter { stored[$0.key] != $0.value }
        var names: [String: String] = [:]
        for (old, input) in stored.sorted(by: <) where self.sources[old] != input {
            guard let new = candidates.filter({ $0.value == input }).keys.min() else { continue }
            (names[old], candidates[new]) = (new, nil)
        }
        return names
    }
}
