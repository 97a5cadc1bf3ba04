package import CatalogCore
package import Columns
package import ConnectorKit
package import Engine
package import JobExecution
package import Pieces
package import WireFormat
package import WorkerService

/// The planner and operators for streaming queries, which a higher layer provides.
package protocol StreamBackend: Sendable {
    func plan(_ draft: StreamDraft) throws(QueryError) -> any PlannedStream
}

/// A backend that compares the rows of a batch view with a recomputation, instead of letting its job run.
package protocol ViewVerifier: StreamBackend {
    func verify(batchView draft: StreamDraft) throws(QueryError)
}

/// A streaming query that is ready to be compiled.
package protocol PlannedStream {
    var explained: ExplainedStream { get }
    /// The planner generation that produced the plan.
    var generation: Int { get }
    /// Whether the result that is returned to the session may contain retractions.
    var updatesResult: Bool { get }
    /// The indices of the sources for whose watermarks an operator waits.
    var timedSources: [Int] { get }
    /// What the rows of a materialized view guarantee to the streams that read them.
    var viewTraits: RowTraits { get }
    /// Whether all unbounded sources are materialized views or captures.
    var readsOnlyViews: Bool { get }
    /// The columns that a view reads from a capture.
    var capturedParts: [CapturedRows] { get }
    /// Whether rows enter or leave as time passes.
    var followsClock: Bool { get }
    /// Whether any other expression reads the current time, which it does only once for each row.
    var freezesClock: Bool { get }
    /// Whether the rows depend on the time at which they arrive.
    var readsArrivalTime: Bool { get }
    /// Whether another job would compute other values from the same input.
    var isVolatile: Bool { get }

    /// The number of each source's table, if the stream is a capture whose tables take their own snapshots.
    var tableNumbers: [Int] { get }

    /// The materialized views that the stream follows, if it runs and reads any.
    var inputs: (any StreamInputs)? { get }
    /// A function whose result changes when the passing of time has made rows enter or leave.
    var alarmCount: @Sendable () -> Int64 { get }
    /// The defect of a stored view that relates its rows to the current time, but does not update them as it passes.
    var clockWarning: String? { get }

    /// Returns a hash of the present rows of the lookup tables, or nil if the stream has a bounded source too.
    func hashLookups(_ options: QueryOptions) throws(QueryError) -> UInt64?

    /// Loads the tables that the stream is joined with, and creates the stream for one process.
    func compile(_ resources: StreamResources) throws(QueryError) -> CompiledStream
    /// Returns a function that opens the sources and sinks for one run of the stream.
    ///
    /// `result` receives the rows of a query that has no write target. If `overwrites` is true, existing files are
    /// replaced.
    func endpoints(result: StreamResult?, overwrites: Bool) -> @Sendable () throws(ConnectorError) -> StreamEndpoints
    /// Opens the sources for a worker process.
    func sources() throws(ConnectorError) -> StreamSources
}

/// The plan of a streaming query, as displayed by `weir check` and `weir explain`.
package struct ExplainedStream: Sendable {
    /// A source or a stage, with the names of its inputs.
    package struct Operator: Sendable {
        let name: String
        let label: String
        let inputs: [String]

        package init(name: String, label: String, inputs: [String]) {
            self.name = name
            self.label = label
            self.inputs = inputs
        }
    }

    package let name: String
    let plan: String
    private let operators: [Operator]
    /// The warnings about state that can grow without bound.
    let warnings: [QueryError]
    /// The layout of each stage's checkpointed state, by stage name.
    package let signatures: StateSignatures
    package var shapes: [String: String] { self.signatures.shapes }

    /// The hashes of the filters, constants and functions that compute the state, as a checkpoint stores them.
    package let fingerprints: [String: [String: UInt64]]
    package let calls: StreamCalls

    package init(
        name: String,
        plan: String,
        operators: [Operator],
        warnings: [QueryError],
        signatures: StateSignatures,
        fingerprints: [String: [String: UInt64]],
        calls: StreamCalls
    ) {
        (self.fingerprints, self.calls) = (fingerprints, calls)
        self.name = name
        self.plan = plan
        self.operators = operators
        self.warnings = warnings
        self.signatures = signatures
    }

    /// What each source reads, by its name.
    package var sources: [String: String] {
        Dictionary(self.operators.filter(\.inputs.isEmpty).map { ($0.name, $0.label) }) { $1 }
    }

    package var text: String { "stream \(self.name)\n" + self.plan }

    /// A compatibility signature.
    ///
    /// Two plans that cannot exchange rows or state always have different signatures.
    var identity: String {
        let shapes = self.shapes.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }
        // Earlier releases do not print these remarks, and their workers must compute the same digest.
        let lines: [String] = self.plan.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
            .filter { !$0.hasPrefix("  cost grows with the state: ") }
        return (lines + shapes + self.operators.map { "\($0.name) \($0.inputs)" }).joined(separator: "\n")
    }

    package var json: JSONValue {
        let operators = self.operators.map { known -> JSONValue in
            .object([
                .init("name", .string(known.name)), .init("operator", .string(known.label)),
                .init("inputs", .array(known.inputs.map { .string($0) })),
                .init("state", self.shapes[known.name].map { .string($0) } ?? .null),
            ])
        }
        return .object([
            .init("name", .string(self.name)), .init("kind", .string("streaming-sql")),
            .init("operators", .array(operators)),
        ])
    }

    /// The operators as a Graphviz graph.
    package var dot: String {
        var lines = ["digraph \(Self.quoted(self.name)) {", "  node [shape=box];"]
        for known in self.operators {
            lines.append("  \(Self.quoted(known.name)) [label=\(Self.quoted("\(known.name): \(known.label)"))];")
            lines += known.inputs.map { "  \(Self.quoted($0)) -> \(Self.quoted(known.name));" }
        }
        return lines.joined(separator: "\n") + "\n}\n"
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : $0.isNewline ? " " : String($0) }.joined() + "\""
    }
}
