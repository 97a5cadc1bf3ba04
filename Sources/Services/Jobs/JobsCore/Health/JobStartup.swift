/// The reason why a job that has been assigned to a node is not processing data yet.
package struct JobStartup: Codable, Hashable, Sendable {
    package let reason: String

    /// Whether the job's actors and services are registered, so that it is only waiting for an external system.
    package let isDeployed: Bool

    /// The maximum length of a reason.
    ///
    /// Longer reasons are truncated so that the reasons of all jobs fit into one message.
    private static let reasonLimit = 240

    package init(_ reason: String, isDeployed: Bool = false) {
        let scalars = reason.unicodeScalars
        self.reason = scalars.count > Self.reasonLimit ? String(scalars.prefix(Self.reasonLimit - 1)) + "…" : reason
        self.isDeployed = isDeployed
    }

    /// Creates the startup status of the given streams, or returns nil if all of them have connected to their sources.
    package init?(streams: [StreamStatus]) {
        let starting = streams.filter(\.isStarting)
        guard let first = starting.first(where: { $0.warning != nil }) ?? starting.first else { return nil }
        let reason = "\(first.job): \(first.warning ?? "it has not connected to its source yet")"
        let isDeployed = starting.allSatisfy { $0.warning != nil && $0.state == "created" && $0.missingInput == nil }
        self.init(reason, isDeployed: isDeployed)
    }

}

extension StreamStatus {
    /// Whether the stream has not started yet, or failed before its first record.
    fileprivate var isStarting: Bool {
        ["created", "planned"].contains(self.state)
            || ["failing", "failed"].contains(self.state) && self.inputRecords ?? 0 == 0
    }
}
