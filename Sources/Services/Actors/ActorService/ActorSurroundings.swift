internal import ActorsCore
package import Engine
package import Telemetry

/// What the process that runs actors does for them.
package struct ActorSurroundings: Sendable {
    /// Gets what actors print and log, once it counts; from any thread, and returns at once.
    let tell: @Sendable (ActorStep.Line) -> Void

    /// Gets the steps that belong to traces.
    package var recorder: SpanRecorder?

    /// A directory that belongs to the log and outlasts the process, for ``StepMarks``.
    package var directory: String?

    /// Sends a frame to a node, and returns at once; it can be lost.
    ///
    /// Nil where this process runs all actors that aren't durable.
    package var transmit: (@Sendable (_ frame: [UInt8], _ node: UInt32) -> Void)?

    /// The eventually consistent data of this process.
    package var eventual: (any EventualStore)?

    /// Whether other nodes may have run the actors before this one: then some are about to come from there.
    package var isLate = false

    /// Starts the program's tasks, and performs the external calls of clauses and tasks.
    package var environment: (any TaskHosting)?

    package init(tell: @escaping @Sendable (ActorStep.Line) -> Void) { self.tell = tell }

    func record(_ span: TracedStep, took time: Duration) {
        self.recorder?.record(span.name, as: span.context, under: span.parent, took: time, failure: span.failure)
    }
}

/// What the actors of a program have done in one process.
package struct ActorFigures: Sendable {
    package internal(set) var messageCount = 0

    /// Those of them that failed, or that no clause took.
    package internal(set) var refusalCount = 0

    /// Turns that were in vain, as others had changed what they read.
    package internal(set) var conflictCount = 0

    /// Actors that have messages now.
    package internal(set) var activeCount = 0
}
