import ConnectorKit
import Locks
import Storage
import Testing
import WorkerService

@testable import JobExecution

/// The validation of the source positions in a checkpoint.
@Suite struct InputWitnessTests {
    private let log = ScriptedWitness()
    private let failures = Failures()

    @Test func `each checkpoint verifies the positions of the previous one`() throws {
        let witness = self.witness(beginning: 5)

        for position in [10, 20] as [Int64] { try witness.check([0: [Self.split(position)]]) }

        #expect(self.log.asked == [[Self.split(5)], [Self.split(10)]])
    }

    @Test func `if a check is inconclusive, the next checkpoint verifies the same positions`() throws {
        self.log.replies = [.success(false), .success(true), .success(true)]
        let witness = self.witness(beginning: 5)

        for position in [10, 20, 30] as [Int64] { try witness.check([0: [Self.split(position)]]) }

        #expect(self.log.asked == [[Self.split(5)], [Self.split(5)], [Self.split(20)]])
    }

    @Test func `a log that was replaced fails both the job and the checkpoint`() {
        self.log.replies = [.failure(ConnectorError(.external, retry: .never, "the topic was recreated"))]
        let witness = self.witness(beginning: 5)

        #expect(throws: CheckpointError.state("the topic was recreated")) {
            try witness.check([0: [Self.split(10)]])
        }
        #expect(self.failures.messages == ["the topic was recreated"])
    }

    private func witness(beginning position: Int64) -> InputWitness {
        let sources = StreamSources([.init(name: "", source: WitnessedSource(log: self.log))])
        return InputWitness(sources, beginning: [0: [Self.split(position)]]) { [failures] in failures.add($0) }
    }

    private static func split(_ position: Int64) -> StreamSplit {
        StreamSplit(name: "clicks/0", position: position, recordTime: position)
    }
}

private final class Failures: Sendable {
    private let state = Mutex<[String]>([])

    var messages: [String] { self.state.withLock { $0 } }

    func add(_ error: ConnectorError) { self.state.withLock { $0.append(error.message) } }
}

/// A witness that returns scripted replies, and then reports that all positions are valid.
private final class ScriptedWitness: StreamWitness, Sendable {
    private struct State {
        var replies: [Result<Bool, ConnectorError>] = []
        var asked: [[StreamSplit]] = []
    }

    private let state = Mutex(State())

    var asked: [[StreamSplit]] { self.state.withLock { $0.asked } }

    var replies: [Result<Bool, ConnectorError>] {
        get { self.state.withLock { $0.replies } }
        set { self.state.withLock { $0.replies = newValue } }
    }

    func check(_ splits: [StreamSplit]) throws(ConnectorError) -> Bool {
        let reply = self.state.withLock { state in
            state.asked.append(splits)
            return state.replies.isEmpty ? .success(true) : state.replies.removeFirst()
        }
        return try reply.get()
    }

    func close() {}
}

private struct WitnessedSource: StreamSource {
    let log: ScriptedWitness
    let summary = "a topic"

    func makeWitness() -> (any StreamWitness)? { self.log }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] { [] }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        throw ConnectorError(.internal, retry: .never, "this source is never read")
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] { [] }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw ConnectorError(.internal, retry: .never, "this source is never read")
    }
}
