package import CoreTypes

extension StreamSupervisor {
    /// The reason for a restart of a program.
    package struct Restart: Hashable, Sendable {
        package let reason: String

        /// The program's failure report, or nil if it ended without one.
        package let detail: String?

        /// The node on which the program ran or was about to run.
        package let node: ReplicaID?

        /// Whether the cause may recur, which is assumed unless the node was lost.
        package let isFailure: Bool

        package init(reason: String, detail: String?, node: ReplicaID?, isFailure: Bool) {
            self.reason = reason
            self.detail = detail
            self.node = node
            self.isFailure = isFailure
        }
    }
}
