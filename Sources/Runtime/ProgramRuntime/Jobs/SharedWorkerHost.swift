internal import Environment
internal import Locks
internal import Platform
internal import SecureChannels
internal import WorkerService

/// The main loop of a worker process that runs the small views which its node sends to it.
///
/// Source: docs/decisions/0206-small-views-share-a-process-and-their-input.md
package final class SharedWorkerHost: Sendable {
    private let nodeDirectory: String
    private let host: String
    private let runtime: RuntimeConfiguration
    private let activity: MappedWords
    private let socket: StreamSocket
    private let writer: WorkThread
    private let tenants = Mutex<[Int: Tenant]>([:])

    /// Connects to the node, which is the parent of this process.
    package init(nodeDirectory: String, host: String, runtime: RuntimeConfiguration) throws {
        let name: String = ProcessEnvironment.value(TenantMessage.variable) ?? ""
        (self.nodeDirectory, self.host, self.runtime) = (nodeDirectory, host, runtime)
        self.socket = try ParentSocket.connect(service: name)
        self.activity = try MappedWords(
            "\(nodeDirectory)/\(TenantMessage.folder)/\(name)",
            count: TenantMessage.placeCount
        )
        self.writer = try WorkThread(name: "weir-shared")
    }

    /// Runs views until the connection to the node ends.
    package func run() {
        while let message = self.socket.readFrame(limit: TenantMessage.bytesLimit).flatMap(TenantMessage.init) {
            switch message {
            case .start(let place, let manager, let token, let incarnation, let directory):
                self.start(at: place) { tenant in
                    // The node's certificate may have been renewed since the process started.
                    let security = try NodeTLS.load(dataDirectory: self.nodeDirectory, clock: SystemWallClock())
                    self.session(of: tenant, at: place, stateDirectory: directory).run(
                        manager: (manager.host, manager.port),
                        token: token,
                        incarnation: incarnation,
                        security: security
                    )
                }
            case .evict(let place): self.tenants.withLock { $0[place] }?.evict()
            case .log, .ended: break
            }
        }
    }

    private func session(of tenant: Tenant, at place: Int, stateDirectory: String) -> ProgramSession {
        ProgramSession(
            stateDirectory: stateDirectory,
            nodeDirectory: self.nodeDirectory,
            host: self.host,
            runtime: self.runtime,
            echo: { if !tenant.isEvicted { self.send(.log(place: place, $0)) } }
        ) { reason in
            if !tenant.isEvicted { self.send(.log(place: place, "a worker is exiting: \(reason)")) }
            tenant.evict()
        }
    }

    private func start(at place: Int, _ run: @escaping @Sendable (Tenant) throws -> Void) {
        let tenant = Tenant(activity: self.activity, place: place) { self.tenants.withLock { $0.count } }
        self.tenants.withLock { $0[place] = tenant }
        let finish: @Sendable ((any Error)?) -> Void = { error in
            if let error { self.send(.log(place: place, "error: \(error)")) }
            // The place may be reused, so anything that the view has left running must be silent.
            tenant.evict()
            self.tenants.withLock { $0[place] = nil }
            self.send(.ended(place: place, hasOutgrown: tenant.hasOutgrown))
        }
        do {
            try DetachedThread.start(name: "weir-view") {
                Tenant.run(as: tenant) {
                    do { try run(tenant) } catch { return finish(error) }
                    finish(nil)
                }
            }
        } catch {
            finish(error)
        }
    }

    private func send(_ message: TenantMessage) { self.writer.post { _ = self.socket.writeFrame(message.bytes) } }
}
