/// The cause of a failure, which accompanies its message from the connector to the job catalog.
package enum JobFault: String, Sendable, Codable {
    /// The source no longer has the stream's position, because its log was recreated, truncated or has expired.
    case lostInput = "lost-input"
    /// The changes of a database can continue only after a new snapshot.
    case needsSnapshot = "needs-snapshot"
    case undecodable
    /// A process or a node was lost, and the program itself did not fail.
    case interrupted
    /// A child process that runs the user's code has crashed, hung or sent a malformed reply.
    case childLost = "child-lost"
    /// The program has failed for another reason, or for one that only a later release knows.
    case other

    package init(name: String) { self = Self(rawValue: name) ?? .other }

    package init(from decoder: any Decoder) throws { self.init(name: try String(from: decoder)) }
}
