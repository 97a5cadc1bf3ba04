package import JobManagement
package import WorkerService

extension NodeDisks {
    /// Creates a worker's access to the state of streams, through the node that started it.
    package init(nodeDirectory: String) {
        self = JobsLink(send: StoreRelay.sender(nodeDirectory: nodeDirectory)).disks(nodeDirectory: nodeDirectory)
    }
}

extension ClusterFiles {
    /// Creates a worker's access to the input files of all nodes, through the node that started it.
    package convenience init(nodeDirectory: String, parameters: [String: String]) {
        self.init(JobsLink(send: StoreRelay.sender(nodeDirectory: nodeDirectory)), for: .worker, parameters: parameters)
    }
}
