internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import Locks
internal import ServingCore
internal import ServingService

/// The interface between a running program's top-level code and the services that the program defines.
///
/// Isolation: any thread.
final class ProgramServing: Sendable {
    private struct State {
        /// The local service host for a program that does not run on a node, or nil until it is needed.
        var ownHost: ServiceHost?
        var services: ProgramServices?

        /// The job that runs the program's actors, or 0 if there is none.
        var job: UInt64 = 0

        /// The services whose start has been reported.
        var reported: Set<String> = []
    }

    private let state = Mutex(State())

    /// Returns the service-hosting component of the node that the program runs on or has joined through, or nil if
    /// there is none.
    func node(in context: ProgramContext) -> ServingNodeService? {
        context.membership.serving ?? context.options.serving
    }

    /// Returns the services that the program's top-level code shares with its job's tasks.
    ///
    /// Throws if the program uses a cluster but does not run on a node.
    func current(in context: ProgramContext) throws(EvaluationError.Code) -> ProgramServices {
        guard self.node(in: context) != nil || context.membership.access == nil else {
            throw .host(
                message:
                    "the top level of this program does not run on a node, so it cannot call services; use 'weir submit'"
            )
        }
        return self.services(in: context)
    }

    /// Returns the services of the program's cluster job or, if its actors run in this process, the local services.
    func services(in context: ProgramContext) -> ProgramServices {
        let host = self.host(in: context)
        return self.state.withLock { state in
            if case .cluster(let cluster) = context.options.actors { state.job = cluster.job }
            let services = host.services(ofJob: state.job) { [weak context] in try? context?.openData().log }
            state.services = services
            return services
        }
    }

    private func host(in context: ProgramContext) -> ServiceHost {
        self.node(in: context)?.host
            ?? self.state.withLock { state in
                let builtins = ExternalBuiltins()
                let host =
                    state.ownHost
                    ?? ServiceHost(allowsInsecure: context.options.allowsInsecureServices, builtins: builtins.perform)
                state.ownHost = host
                return host
            }
    }

    /// Whether no service is listening for requests and no consumer has pending work.
    var isIdle: Bool { self.state.withLock { $0.services }.map { !$0.isListening && $0.isIdle } ?? true }

    /// Blocks until the services can be called, and reports their addresses.
    func waitUntilStarted(
        _ names: [String],
        job: UInt64,
        revision: Int64,
        in context: ProgramContext
    ) throws(EvaluationError.Code) {
        self.state.withLock { $0.job = job }
        guard !names.isEmpty, self.node(in: context) != nil || context.membership.access == nil else { return }
        _ = self.services(in: context)
        let found = self.host(in: context).waitUntilStarted(names, job: job, revision: revision) {
            context.wasCancelled
        }
        let isClustered = self.node(in: context) != nil
        if let (node, failed) = found.first(where: { $0.instance.state == .failed }) {
            throw .host(message: "\(failed.service)\(isClustered ? " on node \(node)" : ""): \(failed.problem)")
        }
        for name in names where self.state.withLock({ $0.reported.insert(name).inserted }) {
            let addresses = found.filter { $0.instance.service == name }.map(\.instance.address).filter { !$0.isEmpty }
            if !addresses.isEmpty {
                context.observer.log(.info, "\(name) is listening on \(addresses.joined(separator: ", "))")
            }
        }
    }

    /// Waits for in-flight service requests to finish, if the program hosts its services locally or the job that it was
    /// replacing is about to resume.
    func drain(_ program: String, in context: ProgramContext) {
        let state = self.state.withLock { $0 }
        if case .cluster(let cluster) = context.options.actors, context.program.definesTasks, cluster.isOnTrial() {
            context.options.serving?.drain(program, job: cluster.job)
        }
        if let services = state.services, services.isListening { state.ownHost?.drain(program, job: services.job) }
    }

    func close() { self.state.withLock { $0.ownHost.take() }?.close() }
}
