package import CoreTypes

/// A command that changes which files of a stream's workers a node stores.
///
/// A command is harmless however late it arrives and however often it is repeated.
package struct ShareCommand: Hashable, Sendable {
    /// A job's directory on a node.
    package struct Source: Hashable, Sendable {
        package let job: UInt64
        package let node: ReplicaID

        package init(job: UInt64, node: ReplicaID) { (self.job, self.node) = (job, node) }
    }

    package enum Action: Hashable, Sendable {
        /// Fetch the missing files of a share.
        case copy(share: Int, digest: UInt64, from: [Source])
        /// Remove the files up to this committed checkpoint that neither these shares nor later ones need.
        ///
        /// The command succeeds if no file is left.
        case prune(keeping: [UInt64])
    }

    /// The number that identifies the command in the reply.
    package let number: UInt64
    package let node: ReplicaID
    package let stream: String
    package let checkpoint: Int64
    package let action: Action

    package init(number: UInt64, node: ReplicaID, stream: String, checkpoint: Int64, action: Action) {
        (self.number, self.node, self.stream) = (number, node, stream)
        (self.checkpoint, self.action) = (checkpoint, action)
    }
}
