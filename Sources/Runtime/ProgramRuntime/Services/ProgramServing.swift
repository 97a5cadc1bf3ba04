internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import ServingCore
internal import ServingService
internal import Synchronization

/// The interface of a running program's top level to its services.
///
/// Isolation: any thread.
final class ProgramServing: Sendable {
    private struct State {
        /// The host of a program that has no node, or nil until it is needed.
        var ownHost: ServiceHost?
        var services: ProgramServices?

        /// The job that runs the program's actors, or 0 if there is none.
        var job: UInt64 = 0

        /// The services whose start has been reported.
        var reported: Set<String> = []
    }

    private let state = Mutex(State())

    /// Returns the service of the node that the program runs on or has joined, or nil if there is none.
    func node(in context: ProgramContext) -> ServingNodeService? {
        context.membership.serving ?? context.options.serving
    }

    /// Returns the services that the top level shares with the tasks of its job.
    func current(in context: ProgramContext) throws(EvaluationError.Code) -> ProgramServices {
        guard self.node(in: context) != nil || context.membership.access == nil else {
            throw .host(
                message:
                    "the top level of this program does not run on a node, so it cannot call services; use 'weir submit'"
            )
        }
        return self.services(in: context)
    }

    /// Returns the services for actors that run in the program's own process, or else those of its job.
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

    /// Whether nothing can reach the program from outside, and no consumer has work.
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

    /// Lets the requests in flight finish, if the program has a host of its own or its predecessor is about to resume.
    func drain(_ program: String, in context: ProgramContext) {
        let state = self.state.withLock { $0 }
        if case .cluster(let cluster) = context.options.actors, context.program.definesTasks, cluster.isOnTrial() {
            context.options.serving?.drain(program, job: cluster.job)
        }
        if let services = state.services, services.isListening { state.ownHost?.drain(program, job: services.job) }
    }

    func close() { self.state.withLock { $0.ownHost.take() }?.close() }
}
