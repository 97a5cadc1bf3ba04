internal import ActorService
internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform
internal import Telemetry

/// The resources that the services, health checks and consumers of one program share on this node.
///
/// Isolation: any thread.
final class HostedProgram: Sendable {
    let name: String
    let job: UInt64
    let system: TransientSystem
    let recorder: SpanRecorder?
    private let source: SourceFile
    private let output: @Sendable (ActorStep.Line) -> Void

    /// The number of failures logged in the current second, and the number omitted.
    private let failures = Mutex((second: Int64(0), logged: 0, omitted: 0))

    /// The maximum number of failures logged per second, so that a failing handler under load does not fill the log.
    private static let loggedPerSecond = 100

    init(_ deployment: Deployment, system: TransientSystem) {
        (self.name, self.job, self.system) = (deployment.program, deployment.job, system)
        (self.recorder, self.source, self.output) = (deployment.recorder, deployment.source, deployment.output)
    }

    func log(_ kind: ActorStep.Line.Kind, _ text: String) {
        self.output(ActorStep.Line(kind: kind, text: Array(text.utf8)))
    }

    /// Logs a failure with its source position, and returns its message.
    @discardableResult
    func logFailure(of subject: String, _ outcome: TaskResult.Outcome) -> String {
        let message = Self.message(of: outcome)
        let second = SystemMonotonicClock().milliseconds / 1_000
        let omitted = self.failures.withLock { failures -> Int? in
            if failures.second != second { (failures.second, failures.logged) = (second, 0) }
            guard failures.logged < Self.loggedPerSecond else {
                failures.omitted += 1
                return nil
            }
            failures.logged += 1
            return exchange(&failures.omitted, with: 0)
        }
        guard let omitted else { return message }
        if omitted > 0 { self.log(.warning, "\(omitted) further failures were not logged") }
        self.log(.error, "\(subject) failed\(self.position(of: outcome)): \(message)")
        return message
    }

    /// Returns the source position of a failure, such as ` at shop.fl:12:5`, or an empty string.
    func position(of outcome: TaskResult.Outcome) -> String {
        guard case .failed(let error) = outcome, error.range.start >= 0 else { return "" }
        return " at \(self.source.position(of: error.range.start))"
    }

    /// Returns the failure message for a task outcome.
    ///
    /// The message is sanitised to a single line of limited length, because it may contain client input.
    static func message(of outcome: TaskResult.Outcome) -> String {
        let message =
            switch outcome {
            case .failed(let error): error.code.message(evaluating: "the function")
            case .malformed(let reason): reason
            case .timedOut: "it did not finish within its :timeout"
            case .interrupted, .notStarted, .response, .value, .streamEnded: "the program was stopped"
            }
        return String(
            String.UnicodeScalarView(
                message.unicodeScalars.prefix(2_000).map { $0.properties.generalCategory == .control ? " " : $0 }
            )
        )
    }
}
