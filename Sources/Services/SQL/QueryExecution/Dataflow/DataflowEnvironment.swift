internal import Columns
package import ConnectorKit
package import Engine
internal import Environment
package import FluentSyntax
internal import JobPlan
internal import Platform
internal import QueryPlan
internal import WireFormat
package import WorkerService

/// The interface through which a batch dataflow uses a program's connectors.
package protocol DataflowConnectors {
    func makeSource(_ call: ConnectorCall) throws(ConnectorError) -> any Source
    func makeSink(_ call: ConnectorCall) throws(ConnectorError) -> any Sink
    func makeTables(_ calls: [ConnectorCall]) throws(EvaluationError) -> [TableSource]

    /// The connectors through which queries read stored tables, or nil if the dataflow is not running.
    var resolver: (any ConnectorResolver)? { get }
}

/// The settings and services with which one process plans and runs the queries of a dataflow definition.
package struct DataflowEnvironment {
    package let program: SourceFile
    let connectors: any DataflowConnectors
    let limits: MachineLimits
    let parameters: [String: String]
    let resources: PlannedQuery.Resources

    /// The materialized views that the dataflow reads, or nil if it is only planned.
    package var views: ProgramViews?

    /// The callback that receives warnings about the input.
    package var note: @Sendable (String) -> Void = { _ in }

    /// Creates an environment from the parameters and resources in a job description.
    ///
    /// The description's memory limit applies to one process.
    package init(
        program: SourceFile,
        connectors: any DataflowConnectors,
        limits: MachineLimits,
        description: JobDescription,
        isDistributed: Bool
    ) {
        self.program = program
        self.connectors = connectors
        self.limits = limits
        self.parameters = description.parameters
        self.resources = PlannedQuery.Resources(description, isDistributed: isDistributed)
    }

    func source(_ call: ConnectorCall) throws(QueryError) -> any Source {
        guard call.name != "union" else {
            let help = "declare each part as a source, and write (flow NAME (union NAME…))"
            throw QueryError(
                "unsupported",
                "a source of a batch dataflow cannot be a union",
                help: help,
                in: call.range
            )
        }
        do { return try self.connectors.makeSource(call) } catch {
            throw QueryError("input", error.message, in: call.range)
        }
    }

    func tables(_ calls: [ConnectorCall]) throws(QueryError) -> JobTables {
        do {
            let limit = Int64(self.resources.planning.memoryBytes / 4)
            return JobTables(try self.connectors.makeTables(calls), bytesLimit: limit)
        } catch {
            throw QueryError(error.code.name, error.code.message, in: error.range)
        }
    }
}

/// The input statistics that a dataflow's plan depends on, which the manager sends to its workers.
struct DataflowFacts {
    let nowMicroseconds: Int64

    /// The estimated record count of each source.
    var estimatedRows: [String: Int64] = [:]

    /// The digest of the manager's plan, or an empty string before planning.
    var digest = ""

    /// The descriptions of the stored tables, which are omitted if there are none, so that older workers can take part.
    var descriptions: [[UInt8]] = []

    /// The default size estimate for a source that is not a set of existing files.
    private static let unknownBytes: Int64 = 100 << 20

    init() { self.nowMicroseconds = SystemWallClock().millisecondsSince1970 * 1_000 }

    init(_ definition: DataflowDefinition, _ environment: DataflowEnvironment) throws(QueryError) {
        self.init()
        for source in definition.sources {
            // Listing any other kind of source might consume it or contact a server. Missing files are reported later,
            // when the job runs.
            let files = source.call.traits.contains(.files) ? try environment.source(source.call) : nil
            let splits = try? files?.enumerateSplits(framing: RecordTable.lines, targetBytes: RecordTable.splitBytes)
            let bytes = splits?.reduce(0) { $0 + max($1.weightBytes, 0) } ?? 0
            self.estimatedRows[source.name] = (bytes > 0 ? bytes : Self.unknownBytes) / RecordTable.recordBytes + 1
        }
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.nowMicroseconds = try reader.read(Int64.self)
        let rows = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), try reader.read(Int64.self))
        }
        self.estimatedRows = Dictionary(rows) { first, _ in first }
        self.digest = try reader.readText()
        while reader.count > 0 { self.descriptions.append(try reader.readBytes()) }
    }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.nowMicroseconds)
        writer.write(self.estimatedRows.sorted { $0.key < $1.key }) { source, writer in
            writer.write(source.key)
            writer.write(source.value)
        }
        writer.write(self.digest)
        for description in self.descriptions { writer.write(description) }
        return writer.bytes
    }
}
