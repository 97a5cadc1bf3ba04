/// The record of a sink's last delivered checkpoint, as stored in Kafka.
struct DeliveryMarker: Hashable, Sendable {
    let checkpoint: Int64

    /// The ID of the run that committed the marker.
    ///
    /// It is empty if an older release committed the marker or the broker stores no metadata.
    let writer: String
}

/// A check that uses the checkpoint marker to detect that another run has taken over a transactional ID.
///
/// A broker notifies a producer that it was fenced, but a producer that has already failed for another reason is never
/// notified. Without this check, its replacement would fence the other run and deliver the same input again.
struct MarkerOwnership: Sendable {
    /// The identifier of this run, which is stored in the checkpoint markers that it commits.
    let writer: String
    private var hasRead = false
    private var known: DeliveryMarker?

    /// The checkpoint of a commit whose outcome is unknown.
    private var inDoubt: Int64?

    init(writer: String) { self.writer = writer }

    /// Whether this run has owned the transactional ID before.
    var isReopening: Bool { self.hasRead }

    /// Returns true unless `found` shows that another run has committed since this run first read the checkpoint
    /// marker.
    func accepts(_ found: DeliveryMarker?) -> Bool {
        // A marker that has expired or is too old is reported by the delivery itself.
        guard self.hasRead, let found, found != self.known, found.writer != self.writer else { return true }
        return found.writer.isEmpty
            && (found.checkpoint == self.inDoubt || found.checkpoint <= self.known?.checkpoint ?? 0)
    }

    /// Records the marker that was read after all earlier producers were fenced.
    mutating func didRead(_ marker: DeliveryMarker?) { (self.hasRead, self.known, self.inDoubt) = (true, marker, nil) }

    mutating func willCommit(_ checkpoint: Int64) { self.inDoubt = checkpoint }

    mutating func didCommit(_ checkpoint: Int64) {
        self.didRead(DeliveryMarker(checkpoint: checkpoint, writer: self.writer))
    }
}
