internal import ClusterService
internal import DataService
internal import Environment
internal import Locks
internal import Platform
internal import ProgramRuntime
internal import ViewService

/// A service that lets the worker processes of a node read and write the cluster's store.
final class WorkerStoreService: NodeService {
    private let relay: StoreRelay
    private let directory: String
    private let views = Views()

    /// The service that tells workers about the checkpoints of views, which starts after this one.
    private final class Views: Sendable {
        let service = Mutex<ViewNodeService?>(nil)
    }

    /// The time of the next attempt to publish the address, or nil once it is published.
    private let retryAt = Mutex<Duration?>(nil)

    private static let retryInterval = Duration.seconds(5)

    init(node: ClusterNode, data: ClusterDataLog) throws {
        self.relay = try StoreRelay(data, node: node) { [views] request, respond in
            views.service.withLock { $0 }?.serveWorker(request, respond: respond) ?? false
        }
        self.directory = node.configuration.directory
        self.publish()
        node.post { $0.attach(self, observing: nil, receiving: nil) }
    }

    /// Publishes the address of the store relay in the node's directory.
    ///
    /// A failure is retried later, because a node must be able to start even if its disk is full.
    private func publish() {
        guard (try? self.relay.publish(inNodeDirectory: self.directory)) == nil else {
            return self.retryAt.withLock { $0 = nil }
        }
        self.retryAt.withLock { $0 = SystemMonotonicClock().now + Self.retryInterval }
    }

    func ticked(_ node: isolated ClusterNode) {
        let isDue = self.retryAt.withLock { retryAt in
            guard let due = retryAt, due <= SystemMonotonicClock().now else { return false }
            retryAt = SystemMonotonicClock().now + Self.retryInterval
            return true
        }
        // The event loop must not wait for the disk.
        if isDue { try? DetachedThread.start(name: "weir-relay") { self.publish() } }
    }

    func use(_ views: ViewNodeService) { self.views.service.withLock { $0 = views } }

    func stop() {
        self.relay.close()
        self.views.service.withLock { $0 = nil }
    }
}
