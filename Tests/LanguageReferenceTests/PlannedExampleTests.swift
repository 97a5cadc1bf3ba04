import ConnectorKit
import FluentSyntax
import JobExecution
import JobPlan
import ProgramRuntime
import Testing

/// Tests that the jobs in `docs/jobs` and `docs/connectors` can be planned.
///
/// Another suite runs the checker on them.
struct PlannedExampleTests {
    @Test func `every job of the reference can be planned`() throws {
        var jobCount = 0
        var streamCount = 0
        for block in try ReferenceDocument().blocks("fluent-job") {
            for plan in try Self.plans(of: block) {
                switch plan {
                case .job, .dataflow: jobCount += 1
                case .stream: streamCount += 1
                }
            }
        }

        #expect(jobCount >= 3)
        #expect(streamCount >= 4)
    }

    @Test func `the streaming jobs of the reference keep aggregates and decode fields only`() throws {
        for block in try ReferenceDocument().blocks("fluent-job") {
            for case .stream(let plan, _) in try Self.plans(of: block) where plan.stages.isEmpty {
                let isAggregated = if case .aggregates = plan.reduce { true } else { false }
                #expect(isAggregated, "in the block at \(block.place): \(plan.rewrites)")
                // Enriching or forwarding a record needs the whole record.
                let isProjected = plan.decode.fields != nil || plan.graph.sources[0].usesRecordContext
                #expect(isProjected, "in the block at \(block.place)")
            }
        }
    }

    private static func plans(of block: ReferenceDocument.Block) throws -> [ProgramPlan] {
        let program = try #require(Frontend.check(block.source).program)
        let local = LocalProgram(
            program,
            connectors: NoConnectors(),
            options: RunOptions(),
            observer: NullObserver()
        )
        return try local.plans().get()
    }
}

/// A resolver that traps, because planning must not resolve any source or sink.
private struct NoConnectors: ConnectorResolver {
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        preconditionFailure("planning must not create a source")
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        preconditionFailure("planning must not create a sink")
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        preconditionFailure("planning must not create a sink")
    }
}

private final class NullObserver: RunObserver {
    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}
    func printLine(_ line: [UInt8]) {}
    func log(_ level: LogLevel, _ message: String) {}
}
