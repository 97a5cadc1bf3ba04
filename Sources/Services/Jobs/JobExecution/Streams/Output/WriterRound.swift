internal import ConnectorKit
internal import JobsCore
internal import WorkerService

/// The calls to the further writers of a sink that one ``SharedCommit`` orders.
struct WriterRound: Sendable {
    /// A call that has been started, with its writer if that runs in this process.
    typealias Call = (answer: MemberCalls.Pending, substitute: OutboxPartWriter?)

    private var core: SharedCommit
    private let begin: @Sendable (_ writer: Int) -> Call
    private var calls: [(writer: Int, call: Call)] = []
    private var failedWriter: Int?

    init(_ core: SharedCommit, begin: @escaping @Sendable (_ writer: Int) -> Call) {
        (self.core, self.begin) = (core, begin)
        self.step(.begin)
    }

    private mutating func step(_ input: SharedCommit.Input) {
        for effect in self.core.step(input) {
            switch effect {
            case .order(let writer): self.calls.append((writer, self.begin(writer)))
            case .commit: break
            case .fail(let writer): self.failedWriter = writer
            }
        }
    }

    /// Waits until the manager may commit, and returns the answers in the order of the writers.
    consuming func finish(isCancelled: () -> Bool) throws(ConnectorError) -> [MemberAnswer] {
        var (answers, errors) = ([MemberAnswer](), [Int: ConnectorError]())
        while !self.calls.isEmpty {
            let (writer, call) = self.calls.removeFirst()
            do throws(ConnectorError) {
                defer { call.substitute?.close() }
                answers.append(try call.answer.wait(isCancelled: isCancelled))
            } catch {
                errors[writer] = error
            }
            self.step(
                errors[writer].map { .failed(writer: writer, isPermanent: $0.retry == .never) }
                    ?? .succeeded(writer: writer)
            )
        }
        if let error = self.failedWriter.flatMap({ errors[$0] }) { throw error }
        return answers
    }
}
