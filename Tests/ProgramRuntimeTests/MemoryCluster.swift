import ClusterCore
import ConnectorKit
import CoreTypes
import FluentSyntax
import JobExecution
import JobsCore
import Locks
import RaftKV
import Testing

@testable import ClusterService
@testable import ProgramRuntime

/// A two-node cluster that consists only of its state machines.
final class MemoryCluster: ClusterAccess {
    private struct State {
        var groups: [String: KeyValueStore] = [:]
        var times: [String: GroupTimes] = [:]
        var submitted: [JobSubmission] = []
        var index: UInt64 = 0

        /// The nodes that are up at each poll.
        ///
        /// The last element repeats.
        var looks: [[UInt32]] = [[1, 2]]
        var onLastPoll: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())
    private let name: String?

    init(name: String? = nil) { self.name = name }

    var submitted: [JobSubmission] { self.state.withLock { $0.submitted } }
    var times: [String: GroupTimes] { self.state.withLock { $0.times } }

    struct Run {
        let lines: [String]
        let isCancelled: Bool
    }

    /// Runs a program against this cluster.
    ///
    /// If `looks` has several elements, the program is cancelled after the last poll.
    func run(_ text: String, looks: [[UInt32]] = [[1, 2]], submits: Bool = false) throws -> Run {
        self.state.withLock { $0.looks = looks }
        var options = RunOptions()
        options.access = self
        options.submitsJobs = submits
        let observer = Recorder()
        let outcome = try Self.outcome(of: text, options: options, observer: observer) { program in
            guard looks.count > 1 else { return }
            self.state.withLock { state in state.onLastPoll = { program.cancel() } }
        }
        if case .failed(let text) = outcome { Issue.record("\(text)") }
        let isCancelled = if case .cancelled = outcome { true } else { false }
        return Run(lines: observer.lines, isCancelled: isCancelled)
    }

    static func outcome(
        of text: String,
        options: RunOptions,
        observer: Recorder,
        prepare: (LocalProgram) -> Void = { _ in }
    ) throws -> RunOutcome {
        let program = try #require(Frontend.check(SourceFile(name: "test.fl", text: text)).program)
        let local = LocalProgram(program, connectors: NoConnectors(), options: options, observer: observer)
        prepare(local)
        return local.run()
    }

    // MARK: ClusterAccess

    func query(_ request: [UInt8]) throws(ClusterError) -> [UInt8] { throw .refused("this cluster has no views") }

    func status() throws(ClusterError) -> NodeStatus {
        let (up, onLastPoll) = self.state.withLock { state in
            guard state.looks.count > 1 else { return (state.looks[0], state.onLastPoll) }
            return (state.looks.removeFirst(), nil)
        }
        defer { onLastPoll?() }
        let nodes = up.map { id in
            NodeStatus.Node(
                id: id,
                address: "a:\(id)",
                http: "",
                status: "up",
                answers: true,
                votes: true,
                leads: id == up.last,
                works: true
            )
        }
        return NodeStatus(cluster: "c", name: self.name, node: 1, nodes: nodes, groups: [])
    }

    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError) {
        self.state.withLock { state in
            if state.groups[name] == nil { state.groups[name] = KeyValueStore() }
            state.times[name] = state.times[name] ?? times
        }
    }

    func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item? {
        self.state.withLock { $0.groups[group]?[key] }
    }

    func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome {
        self.state.withLock { state in
            state.index += 1
            let result = try? state.groups[group]?.apply(command.encoded, at: LogIndex(rawValue: state.index))
            return result.flatMap { KeyValueOutcome($0) } ?? .unreadable
        }
    }

    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage {
        let reply = self.state.withLock { $0.groups[group]?.reply(KeyValueQuery.items(after: key).encoded) }
        return reply.flatMap { KeyValuePage($0) } ?? KeyValuePage()
    }

    func submit(_ program: JobSubmission, isStream: Bool) throws(ClusterError) -> String {
        self.state.withLock { $0.submitted.append(program) }
        return "job-7"
    }

    func job(_ id: String, waits: Bool) throws(ClusterError) -> SubmittedJobStatus {
        SubmittedJobStatus(hasEnded: true, state: "finished", result: nil)
    }

    func cancel(_ id: String) throws(ClusterError) {}
}

final class Recorder: RunObserver {
    private let printed = Mutex<[String]>([])
    private let logged = Mutex<[String]>([])

    /// The messages that the program and its actors have logged.
    var notes: [String] { self.logged.withLock { $0 } }

    var lines: [String] { self.printed.withLock { $0 } }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}

    /// A callback that runs for each printed line.
    let onLine = Mutex<(@Sendable () -> Void)?>(nil)

    func printLine(_ line: [UInt8]) {
        self.printed.withLock { $0.append(String(decoding: line, as: UTF8.self)) }
        self.onLine.withLock { $0 }?()
    }

    func log(_ level: LogLevel, _ message: String) { self.logged.withLock { $0.append(message) } }
}

private struct NoConnectors: ConnectorResolver {
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        preconditionFailure("the cluster runs the jobs")
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        preconditionFailure("the cluster runs the jobs")
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        preconditionFailure("the cluster runs the jobs")
    }
}
