package import CoreTypes

extension StreamSupervisor {
    /// A command that specifies the checkpoints that a node must have on its disk.
    package struct CopyCommand: Hashable, Sendable {
        /// The number that identifies the command in the reply.
        package let number: UInt64
        package let node: ReplicaID

        /// The checkpoints that the node must have; missing ones are fetched from the nodes that hold them.
        package let checkpoints: [StreamCheckpoint]

        /// Additional checkpoints that the node may retain.
        ///
        /// All other checkpoints of the same streams are removed.
        package var spared: [StreamCheckpoint] = []

        /// Whether the node is about to run the program, in which case all of its other state for the job is removed.
        package var isForWorker = false

        package init(number: UInt64, node: ReplicaID, checkpoints: [StreamCheckpoint]) {
            self.number = number
            self.node = node
            self.checkpoints = checkpoints
        }
    }
}
