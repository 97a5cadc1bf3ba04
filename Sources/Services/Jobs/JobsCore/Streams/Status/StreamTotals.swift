internal import CoreTypes
package import JobPlan

/// The record counts of one subtask of a source or stage since the run started.
package struct SubtaskCounts: Hashable, Sendable {
    package var records = RecordCounts()

    /// The number of late records that arrived on each input port of a stage.
    package var lateByPort: [Int64] = []

    package var counters = JobCounters()

    /// The first splits of a source that delivered records after they had been idle.
    package var resumedSplits: [String] = []

    /// The largest jump in a source's event time, and a description of it.
    package var jumpMilliseconds: Int64 = 0
    package var jump = ""

    /// The maximum number of resumed splits that are named for a source.
    package static let resumedSplitLimit = 4

    package init() {}
}

/// The record counts of a stream's sources and stages, summed over its subtasks and its earlier runs.
package struct StreamTotals {
    package typealias Table = [String: [String: UInt64]]

    private struct Total {
        var records = RecordCounts()

        /// The late records of a stage, by the names of the sources from which they can have come.
        var late: [[String]: Int64] = [:]
        var counters = JobCounters()
        var resumedSplits: Set<String> = []
        var jump: (milliseconds: Int64, text: String) = (0, "")
    }

    private let graph: StreamGraph

    /// The totals of the sources, followed by those of the stages.
    private var totals: [Total] = []

    /// The character that separates the parts of a name in a ``Table``.
    private static let separator: Character = "\u{1F}"

    /// Sums the counts of subtasks, each of which has the index of its source or stage in ``vertices``.
    package init(_ graph: StreamGraph, restored: Table, _ subtasks: [(vertex: Int, counts: SubtaskCounts)]) {
        self.graph = graph
        self.totals = self.identifiers.map { Self.total(restored[$0] ?? [:]) }
        for (index, counts) in subtasks {
            let stage = index - graph.sources.count
            guard self.totals.indices.contains(index) else { continue }
            self.totals[index].records.add(counts.records)
            self.totals[index].counters = JobCounters.sum(of: [self.totals[index].counters, counts.counters])
            self.totals[index].resumedSplits.formUnion(counts.resumedSplits)
            let jump = (counts.jumpMilliseconds, counts.jump)
            if jump > self.totals[index].jump { self.totals[index].jump = jump }
            guard counts.records.late > 0 else { continue }
            for (edge, count) in zip(graph.inputs(of: .stage(stage)), counts.lateByPort) where count > 0 {
                let names = graph.origins(of: graph.edges[edge].producer).map { graph.sources[$0].name }
                self.totals[index].late[names.sorted(), default: 0] &+= count
            }
        }
    }

    /// The sums of `increment-counter`, limited to 64 bits.
    package var counters: [String: Int64] {
        JobCounters.sum(of: self.totals.map(\.counters)).sums.mapValues { Int64(clamping: $0) }
    }

    package var vertices: [StreamVertex] {
        let sourceCount = self.graph.sources.count
        return (self.graph.sources.map(\.name) + self.graph.stages.map(\.name)).enumerated().map { index, name in
            let inputs = self.producers(of: .stage(index - sourceCount))
            return StreamVertex(name: name, inputs: inputs, counts: self.totals[index].records)
        }
    }

    /// Returns the sinks to which edges lead, given the names of the main output and of the side outputs.
    package func sinks(main: String, sides: [String]) -> [SinkVertex] {
        var sinks = [SinkVertex(name: main, inputs: self.producers(of: .sink(side: nil)))]
        for (side, name) in sides.enumerated() {
            sinks.append(SinkVertex(name: name, inputs: self.producers(of: .sink(side: side))))
        }
        return sinks.filter { !$0.inputs.isEmpty }
    }

    /// Returns the indices of the vertices whose output a consumer receives.
    private func producers(of consumer: StreamGraph.Consumer) -> [Int] {
        let indices = self.graph.inputs(of: consumer).map { edge -> Int in
            switch self.graph.edges[edge].producer {
            case .source(let source): source
            case .stage(let stage): self.graph.sources.count + stage
            }
        }
        return Set(indices).sorted()
    }

    // MARK: Checkpoints

    private var identifiers: [String] {
        self.graph.sources.map { "source:\($0.name)" } + self.graph.stages.map { "stage:\($0.name)" }
    }

    /// The totals in the form that a checkpoint stores.
    package var table: Table {
        let rows = self.totals.map { total in
            var entries = RecordCounts.fields.map { ([$0.name], total.records[keyPath: $0.path]) }
            entries += total.late.map { (["late-from"] + $0.key, $0.value) }
            entries += total.resumedSplits.sorted().prefix(SubtaskCounts.resumedSplitLimit).map {
                (["resumed", $0], 1)
            }
            let named = entries.map { ($0.0.joined(separator: String(Self.separator)), UInt64(clamping: $0.1)) }
            let counters = total.counters.sums.map { name, sum in
                ("counter\(Self.separator)\(name)", UInt64(bitPattern: Int64(clamping: sum)))
            }
            return Dictionary(named.filter { $0.1 > 0 } + counters) { $1 }
        }
        return Table(zip(self.identifiers, rows)) { $1 }
    }

    private static func total(_ row: [String: UInt64]) -> Total {
        var total = Total()
        for (name, path) in RecordCounts.fields { total.records[keyPath: path] = Int64(clamping: row[name] ?? 0) }
        for (name, count) in row {
            let parts = name.split(separator: self.separator).map(String.init)
            if parts.first == "late-from" { total.late[Array(parts.dropFirst())] = Int64(clamping: count) }
            if parts.first == "counter" {
                total.counters.add(
                    Int128(Int64(bitPattern: count)),
                    to: String(name.unicodeScalars.dropFirst("counter ".count))
                )
            }
            if parts.first == "resumed" { total.resumedSplits.formUnion(parts.dropFirst()) }
        }
        return total
    }

    // MARK: Late records

    /// Describes the sources of the late records and the possible remedies, or returns nil if no record was late.
    package func lateCause(title: (_ source: String) -> String) -> String? {
        let late = self.totals.reduce(into: [[String]: Int64]()) { $0.merge($1.late, uniquingKeysWith: &+) }
        guard !late.isEmpty else { return nil }
        let shares = late.map { ($0.value, $0.key.map(title).joined(separator: " or ")) }.sorted(by: >)
        var parts = [shares.map { count, title in "\(Quantity.exact(count)) from \(title)" }.joined(separator: ", ")]
        let names = Set(late.keys.joined())
        let sources = zip(self.graph.sources, self.totals).filter { names.contains($0.0.name) }
        for (source, total) in sources where !total.resumedSplits.isEmpty {
            let splits = total.resumedSplits.sorted().prefix(SubtaskCounts.resumedSplitLimit).joined(separator: ", ")
            parts.append(
                "\(title(source.name)) was idle and then resumed (\(splits)), so set "
                    + "\(source.isExternal ? "idle_after = 'never'" : ":idle-after 'never") to make event time wait for it"
            )
        }
        if let (span, text) = sources.map(\.1.jump).max(by: <), span > 0 { parts.append(text) }
        return (parts + ["if the records are out of order, increase the watermark delay"]).joined(separator: "; ")
    }
}
