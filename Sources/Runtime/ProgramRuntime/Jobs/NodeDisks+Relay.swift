internal import JobManagement
package import WorkerService

extension NodeDisks {
    /// Creates a worker's access to the state of streams, through the node that started it.
    package init(nodeDirectory: String) {
        self = JobsLink(send: StoreRelay.sender(nodeDirectory: nodeDirectory)).disks(nodeDirectory: nodeDirectory)
    }
}
