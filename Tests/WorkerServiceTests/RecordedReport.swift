import ConnectorKit
import CoreTypes
import Engine
import EngineTestKit
import JobPlan
import JobsCore
import Locks

@testable import WorkerService

/// A report that records the events of subtasks, and can reply to them.
final class RecordedReport: WorkerReport {
    private struct State {
        var inputs: [BatchCoordinator.Input] = []
        var outputs: [SubtaskAttempt: SubtaskOutput] = [:]
        var stored: [StoredOutput] = []
        var lost: [ShuffleOutput.ID] = []
        var reply: (@Sendable (BatchCoordinator.Input) -> Void)?
    }

    private let state = Mutex(State())
    private let splits: [Split]

    init(splits: [Split] = []) {
        self.splits = splits
    }

    var inputs: [BatchCoordinator.Input] { self.state.withLock { $0.inputs } }
    var outputs: [SubtaskAttempt: SubtaskOutput] { self.state.withLock { $0.outputs } }
    var stored: [StoredOutput] { self.state.withLock { $0.stored } }
    var lost: [ShuffleOutput.ID] { self.state.withLock { $0.lost } }

    /// Calls `reply` for each later report, on the reporting thread.
    func onReport(_ reply: @escaping @Sendable (BatchCoordinator.Input) -> Void) {
        self.state.withLock { $0.reply = reply }
    }

    func report(_ input: BatchCoordinator.Input) {
        let reply = self.state.withLock { state in
            state.inputs.append(input)
            return state.reply
        }
        reply?(input)
    }

    func deliver(_ output: SubtaskOutput, of attempt: SubtaskAttempt) {
        self.state.withLock { $0.outputs[attempt] = output }
    }

    func store(_ output: StoredOutput, of attempt: SubtaskAttempt) { self.state.withLock { $0.stored.append(output) } }

    func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure) { self.state.withLock { $0.lost.append(output) } }

    func failure(_ error: EngineError) -> JobFailure {
        switch error {
        case .connector(let error): JobFailure(.permanent, message: error.message)
        case .spill(let error): JobFailure(.permanent, message: error.message)
        case .cancelled: JobFailure(.permanent, message: "cancelled")
        case .evaluation, .undecodable, .unreadable, .corrupt, .disordered: JobFailure(.userError, message: "\(error)")
        }
    }

    func split(_ id: SplitID) -> Split { self.splits[id.rawValue] }
}

extension SubtaskAttempt {
    /// Returns the first attempt of a subtask.
    static func first(stage: Int, index: Int) -> SubtaskAttempt {
        SubtaskAttempt(subtask: SubtaskID(stage: StageIndex(rawValue: stage), index: index), attempt: .first)
    }
}

extension JobProgram {
    /// Returns a word count job.
    static func makeWordCount() throws -> JobProgram {
        try .make(
            map: #"(lambda (line) (for (word (split line " ")) (emit word 1)))"#,
            reduce: "(lambda (word counts) (emit word (sum counts)))",
            options: ":partitions 2"
        )
    }
}
