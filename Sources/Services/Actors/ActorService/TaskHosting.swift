package import DataService
package import Engine
package import FluentSyntax
package import Telemetry

/// A version of a program's code that this process has started to run.
package struct Deployment: Sendable {
    package let program: String
    package let job: UInt64

    /// A revision number that increases whenever the program's top-level code adds definitions.
    package let revision: Int64
    package let actors: CompiledActors
    package let source: SourceFile

    /// The system for transient actors, or nil if the program has neither transient actors nor tasks.
    package let system: TransientSystem?
    package let recorder: SpanRecorder?
    package let output: @Sendable (ActorStep.Line) -> Void
}

/// A host that starts the tasks of one program and performs external calls for its actor clauses and tasks.
package protocol TaskHosting: ServiceEnvironment {
    /// Called when the actors have started, and again whenever the program adds definitions.
    func deploy(_ deployment: Deployment)

    /// Called before the actors stop.
    func withdraw()
}

/// A provider of the ``TaskHosting`` for each job on a node.
package protocol TaskHosts: AnyObject, Sendable {
    func hosting(ofJob job: UInt64, log: any DataLog) -> any TaskHosting
}
