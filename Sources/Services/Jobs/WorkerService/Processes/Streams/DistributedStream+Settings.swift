package import JobsCore
internal import CoreTypes
package import SecureChannels

extension DistributedStream {
    /// The settings for distributing a stream over processes.
    package struct Settings: Sendable {
        /// The number of processes including this one, at least 2.
        package var processCount = 2

        /// The incarnation of the stream, starting at 1.
        package var incarnation = 1

        /// The description from which the other processes build the stream.
        package var description = JobDescription()

        /// The host name or address that the other processes use to connect to this one.
        package var host = "127.0.0.1"

        /// The TLS configuration of this process's node, or nil if the cluster does not use TLS.
        package var security: NodeTLS?

        /// The means by which the workers write their own state and output, or nil if they send both to this process.
        package var sharing: Sharing?

        package init() {}
    }

    /// The manager's side of the workers that write their own state and output.
    package struct Sharing: Sendable {
        let calls: MemberCalls

        /// Returns the sinks that the workers should write themselves, once the sinks have been prepared.
        let sinks: @Sendable () -> [SinkPlan]
        let noteOutput: @Sendable (WrittenOutput.Sink, OutputSpan) -> Void

        package init(
            _ calls: MemberCalls,
            sinks: @escaping @Sendable () -> [SinkPlan],
            noteOutput: @escaping @Sendable (WrittenOutput.Sink, OutputSpan) -> Void
        ) {
            (self.calls, self.sinks, self.noteOutput) = (calls, sinks, noteOutput)
        }

        var plan: SharingPlan {
            var plan = SharingPlan()
            let files = self.calls.files
            (plan.directory, plan.job, plan.placement) = (
                files?.directory, files?.locator?.job, files?.locator?.placement
            )
            plan.sinks = self.sinks()
            return plan
        }
    }

    /// The callbacks for starting the other processes and reporting on them.
    ///
    /// They must not block.
    package struct Events: Sendable {
        /// Starts a worker process that connects to the given port and authenticates with the given token.
        ///
        /// When the process exits, the last argument is called with a description of its exit.
        package let launch: Launch
        /// Reports the reason why the stream cannot continue until it is restarted.
        package let lose: @Sendable (String) -> Void
        /// Reports that a subtask in another process has failed.
        package let fail: @Sendable (JobFailure) -> Void
        /// Logs a human-readable message.
        package let note: @Sendable (String) -> Void
        let warn: @Sendable (HealthWarning) -> Void

        package typealias Launch =
            @Sendable (WorkerID, _ port: Int, JobToken, _ onEnd: @escaping @Sendable (String) -> Void) throws -> Void

        package init(
            launch: @escaping Launch,
            lose: @escaping @Sendable (String) -> Void,
            fail: @escaping @Sendable (JobFailure) -> Void,
            note: @escaping @Sendable (String) -> Void,
            warn: @escaping @Sendable (HealthWarning) -> Void
        ) {
            self.launch = launch
            self.lose = lose
            self.fail = fail
            self.note = note
            self.warn = warn
        }
    }
}
