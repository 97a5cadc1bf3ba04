import ClusterCore
import ConnectorCatalog
import DataService
import Environment
import Foundation
import JobsCore
import Platform
import Telemetry
import Testing

@testable import ClusterService
@testable import JobManagement
@testable import NodeRuntime
@testable import ProgramRuntime

/// Runs of submitted programs on a dedicated node.
@Suite struct ProgramRunTests {
    @Test func `a run that has ended leaves nothing in memory`() async throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-run-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // harmless: the directory is temporary
        var configuration = ClusterConfiguration(directory: directory)
        // Other suites compete for the processors.
        configuration.callTimeout = 60_000
        let node = ClusterNode(configuration: configuration, services: [.jobs]) { _ in }
        try await node.start(httpAddress: "127.0.0.1:0")
        while await node.directory.nodes.isEmpty { await node.waitForChange(of: "", milliseconds: 50) }
        try await node.makeGroup(JobCatalog.group, of: .jobs)
        let program = JobSubmission(name: "hello.fl", source: Array(#"(println "hello")"#.utf8))
        let result = try await node.call(.command(JobCommand.submit(program).encoded), group: JobCatalog.group)
        guard case .done(let id) = JobOutcome(result) else { throw ClusterError.refused("\(result)") }
        let job = try #require(CatalogClient(node: node, job: id).read())
        let workers = ClusterWorkers(
            node: node,
            id: await node.id,
            stateDirectory: directory,
            logs: WorkerLogs(),
            traces: NodeTraces(entropy: SystemEntropy())
        )

        let remains = Remains(run: try await Self.end(of: job, node, workers))

        #expect(remains.run == nil)
        #expect(CatalogClient(node: node, job: id).read()?.state == .finished)
        await node.stop()
        await node.shutDown()
    }

    @Test func `the parallelism of a batch job is fixed when it is submitted, that of a stream is not`() async throws {
        let directory = FileManager.default.temporaryDirectory.path + "/weir-run-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }  // harmless: the directory is temporary
        var configuration = ClusterConfiguration(directory: directory)
        configuration.callTimeout = 60_000
        let node = ClusterNode(configuration: configuration, services: [.jobs]) { _ in }
        try await node.start(httpAddress: "127.0.0.1:0")
        while await node.workerNodes.isEmpty { await node.waitForChange(of: "", milliseconds: 50) }
        let program = JobSubmission(name: "hello.fl", source: Array(#"(println "hello")"#.utf8))

        for isStream in [false, true] { _ = try await JobsClient(node).submit(program, isStream: isStream) }

        let jobs = try await JobsClient(node).all().sorted { $0.id < $1.id }
        #expect(jobs.map(\.program.settings.parallelism) == [Processors.count, nil])
        #expect(jobs.allSatisfy { $0.program.submittedAt != nil })
        await node.stop()
        await node.shutDown()
    }

    private struct Remains {
        weak var run: ProgramRun?
    }

    /// Runs a job to completion.
    private static func end(
        of job: JobCatalog.Job,
        _ node: ClusterNode,
        _ workers: ClusterWorkers
    ) async throws -> ProgramRun {
        let runtime = RuntimeConfiguration(
            connectors: { _ in ConnectorCatalog.standard },
            checking: ConnectorCheck(ConnectorCatalog.standard.declarations)
        )
        let run = ProgramRun(
            job,
            runner: NodeProgramRunner(
                node: node,
                data: try LocalDataLog(),
                eventual: nil,
                runtime: runtime,
                serving: nil
            ),
            workers: workers
        )
        let thread = try WorkThread(name: "run")
        await withCheckedContinuation { ended in
            thread.post {
                run.run()
                ended.resume()
            }
        }
        thread.close()
        return run
    }
}
