internal import ConnectorKit
internal import JobExecution
internal import JobsCore
internal import Platform
internal import SimulationSwitch

extension StreamProgramRun {
    /// The environment variable that overrides the minimum time that a stream stays on a node before it may be moved.
    private static let stayVariable = "WEIR_STREAM_STAY_SECONDS"

    static func supervision(of program: JobSubmission) -> StreamSupervisor.Configuration {
        var configuration = StreamSupervisor.Configuration(program.restart)
        configuration.endsAtRefusal = !program.isView
        if let seconds = ProcessEnvironment.value(self.stayVariable).flatMap({ Int32($0) }), seconds > 0 {
            configuration.stayInterval = 1_000 * Int64(seconds)
        }
        for timeout in [\StreamSupervisor.Configuration.startTimeout, \.silenceTimeout, \.copyTimeout] {
            configuration[keyPath: timeout] *= Int64(FailureTimeouts.scale)
        }
        return configuration
    }

}

extension ProgramRunner {
    /// Returns the files of a job's streams, and reports the external systems for which their planning waits.
    func files(
        ofStreams job: JobCatalog.Job,
        isWanted: @escaping @Sendable () -> Bool,
        waiting: @escaping @Sendable (String) -> Void
    ) -> ProgramFiles {
        let board = RetryBoard()
        let isCancelled: @Sendable () -> Bool = {
            if let problem = board.problem { waiting(problem) }
            return !isWanted()
        }
        let find: () -> ProgramFiles = {
            board.run { self.files(of: job.program, isWanted: { !isCancelled() }) }
        }
        // Connectors wait longer if they have a caller, which would delay the error about a wrong address.
        guard !job.checkpoints.isEmpty, job.handover == nil, !RestoredFault.outageCountsAsFailure.isActive else {
            return find()
        }
        return ConnectorCaller(warn: waiting, isCancelled: isCancelled).run(find)
    }
}

extension ProcessEnd {
    /// Whether neither the job nor its node is to blame.
    var isDisplacement: Bool {
        switch self {
        case .disturbed, .outgrown: true
        case .unneeded, .stoppedWithNode, .suspected, .other: false
        }
    }

    var loss: ProcessSharing.Loss? {
        switch self {
        case .disturbed: .disturbed
        case .suspected, .outgrown: .unsuitable
        case .unneeded, .stoppedWithNode, .other: nil
        }
    }
}
