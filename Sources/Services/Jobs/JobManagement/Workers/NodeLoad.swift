package import JobsCore
internal import Platform

/// The current load and capacity of a node.
package struct NodeLoad: Hashable, Sendable, Codable {
    /// The number of worker processes that run on the node.
    ///
    /// `slots` is the maximum.
    package let workers: Int
    package let slots: Int

    /// The load average of the machine over the last minute.
    package let load: Double?
    package let processors: Int

    /// The memory that is still available to the machine or to the node's control group.
    package let availableBytes: Int64?

    /// The node's budget and its holders, or nil for a node of an earlier release.
    package let memory: NodeMemory?

    /// Measures the current load of this machine.
    init(workers: Int, slots: Int, memory: NodeMemory?) {
        self.memory = memory
        self.workers = workers
        self.slots = slots
        self.load = MachineLoad.average()
        self.processors = Processors.count
        self.availableBytes = AvailableMemory.bytes()
    }
}
