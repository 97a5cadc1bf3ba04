/// What a stream that resumes must do about the output of its checkpoint, according to the marker of one sink.
package enum DeliveryRecovery: Hashable, Sendable {
    package enum Refusal: Hashable, Sendable {
        /// The output of a later checkpoint has been delivered.
        case duplicates(checkpoint: Int64)
        /// The stream has recorded a delivery of which the sink has no marker.
        case markerMissing(checkpoint: Int64)
    }

    case nothing

    /// Every writer delivers its part of the checkpoint, unless its own marker shows that it has done so.
    case redeliver

    /// The sink's marker is older than the stream's own record, and is advanced to it.
    case restoreMarker(Int64)

    /// Decides for checkpoint `number`; `recorded` is the newest delivery that the stream has recorded.
    package init(checkpoint number: Int64, hasOutput: Bool, marker: Int64?, recorded: Int64?, isPartial: Bool) {
        if hasOutput, marker ?? 0 < number {
            self = .redeliver
        } else if let recorded, marker ?? 0 < recorded, !isPartial {
            self = .restoreMarker(recorded)
        } else {
            self = .nothing
        }
    }

    /// Returns the reason why resuming from a checkpoint could duplicate output, if there is one.
    package static func refusal(checkpoint number: Int64, marker: Int64?, recorded: Int64?) -> Refusal? {
        if let delivered = [marker, recorded].compactMap(\.self).max(), delivered > number {
            return .duplicates(checkpoint: delivered)
        }
        return marker == nil ? recorded.map(Refusal.markerMissing) : nil
    }
}
