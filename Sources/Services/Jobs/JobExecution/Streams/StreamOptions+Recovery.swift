internal import ConnectorKit
internal import JobsCore

extension StreamOptions {
    var consent: DeliveryRecovery.Consent {
        .init(duplicates: self.allowsDuplicates, loss: self.allowsDrop, missingMarker: self.takesOver)
    }

    /// Whether the run relies on the markers in its sinks alone, and not on its own record of deliveries.
    var trustsSinks: Bool { self.allowsDuplicates || self.takesOver }

    /// Decides how the stream resumes with one sink, and throws if it must not.
    @discardableResult
    func recovery(
        from number: Int64,
        hasOutput: Bool = false,
        _ sink: DeliveryRecovery.Sink,
        recorded: Int64?
    ) throws(ConnectorError) -> DeliveryRecovery {
        let recovery = DeliveryRecovery(
            checkpoint: number,
            hasOutput: hasOutput,
            sink,
            recorded: recorded,
            self.consent
        )
        guard case .refuse(let refusal) = recovery else { return recovery }
        let domain: ConnectorError.Domain = if case .markerMissing = refusal { .external } else { .user }
        let isPermanent = if case .marked = sink { false } else { true }
        throw ConnectorError(
            domain,
            retry: .never,
            refusal.message(checkpoint: number, isOnCluster: self.locator != nil),
            cause: isPermanent ? ResumeRefusal() : nil
        )
    }
}
