internal import ActorsCore
package import Engine
package import Telemetry

/// The services that the hosting process provides to actors.
package struct ActorContext: Sendable {
    /// The callback that receives an actor's printed output and log lines after its turn commits.
    ///
    /// It is called from any thread and must return immediately.
    let notify: @Sendable (ActorStep.Line) -> Void

    /// The recorder for the trace spans of actor steps.
    package var recorder: SpanRecorder?

    /// The directory for ``StepMarks`` files.
    ///
    /// It is the log's directory, so it outlives the process.
    package var directory: String?

    /// Sends a frame to a node without blocking.
    ///
    /// The frame may be lost.
    ///
    /// This is nil if this process runs all transient actors.
    package var transmit: (@Sendable (_ frame: [UInt8], _ node: UInt32) -> Void)?

    /// This process's replica of the eventually consistent data.
    package var eventual: (any EventualStore)?

    /// Whether this node joined late, in which case actors may already be running elsewhere and be about to migrate
    /// here.
    package var isLate = false

    /// The host that starts the program's tasks and performs external calls for actor clauses and tasks.
    package var environment: (any TaskHosting)?

    package init(notify: @escaping @Sendable (ActorStep.Line) -> Void) { self.notify = notify }

    func record(_ span: TracedStep, took time: Duration) {
        self.recorder?.record(span.name, as: span.context, under: span.parent, took: time, failure: span.failure)
    }
}

/// The metrics of a program's actors in one process.
package struct ActorMetrics: Sendable {
    package internal(set) var messageCount = 0

    /// The number of messages that failed or matched no `receive` clause.
    package internal(set) var refusalCount = 0

    /// The number of actor turns that were discarded because the data they read had changed.
    package internal(set) var conflictCount = 0

    /// The number of actors that have pending messages.
    package internal(set) var activeCount = 0
}
