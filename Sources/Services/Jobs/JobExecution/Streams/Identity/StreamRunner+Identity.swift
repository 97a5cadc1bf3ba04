internal import ConnectorKit
internal import JobsCore
internal import WorkerService

/// The steps of a start that keep the stream from repeating another run, and that let later runs recognise it.
extension StreamRunner {
    /// The time for which the early check waits for a sink.
    private static let probeTimeout: Duration = .seconds(5)

    /// Checks the markers before the start removes existing files or creates a replication slot, if it may do so.
    ///
    /// A sink that is missing or unreachable is reported when it is prepared, and is then checked again.
    func checkClaimsEarly() throws(ConnectorError) {
        guard self.recovery.start.state == nil,
            !self.transactionalGroups.isEmpty || self.sinks.contains(where: \.sink.capabilities.writesFiles)
        else { return }
        for (name, sink) in self.sinks {
            guard let claim = self.deliveries.claims[name] else { continue }
            try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                do throws(ConnectorError) {
                    try sink.capabilities.probe?(Self.probeTimeout)
                    try claim.check()
                } catch {
                    if error.cause is ResumeRefusal { throw error }
                }
            }
        }
    }

    /// Checks the markers of the prepared sinks, and stores the identity.
    ///
    /// A sink with an outbox gets its markers with its first output, so that a run without output leaves none.
    func claimSinks() throws(ConnectorError) {
        let claimed = self.sinks.compactMap { name, sink in
            self.deliveries.claims[name].map { (name, sink.summary, $0) }
        }
        for (_, summary, claim) in claimed { try self.job.waiting(for: summary, claim.check) }
        self.storeIdentity()
        for (name, summary, claim) in claimed where !self.deliveries.all.contains(where: { $0.sink == name }) {
            try self.job.waiting(for: summary, claim.record)
        }
    }

    private func storeIdentity() {
        let (options, stored) = (self.job.options, self.recovery.identity)
        guard let origin = options.origin, let directory = options.stateDirectory else { return }
        let identity = StoredIdentity(
            name: self.deliveries.streamName,
            writer: stored?.writer ?? options.writer,
            origin: origin,
            keys: Set(options.identity.keys)
        )
        // A full disk must not stop the stream. Without the file, a later run is refused by the markers at worst.
        if identity != stored { try? identity.write(in: directory) }
    }
}
