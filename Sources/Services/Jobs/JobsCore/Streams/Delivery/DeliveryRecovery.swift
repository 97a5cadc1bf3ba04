/// What a stream that resumes must do about the output of its checkpoint for one sink, locally and on a cluster.
package enum DeliveryRecovery: Hashable, Sendable {
    /// What is known about a sink.
    package enum Sink: Hashable, Sendable {
        /// The sink has this commit marker, and may have a part of a later checkpoint's output.
        case marked(Int64?, partial: Int64? = nil)

        /// The program no longer writes the sink exactly once, so only the stream's own record is available.
        ///
        /// That record is unreliable after a stop on a cluster, because the copies of a checkpoint precede its delivery.
        case removed(name: String, isRecordReliable: Bool)
        /// The program no longer has a sink for which the checkpoint keeps output.
        case removedWithKeptOutput(name: String)
    }

    /// What the user has accepted.
    package struct Consent: Hashable, Sendable {
        let duplicates: Bool
        let loss: Bool
        let missingMarker: Bool

        package init(duplicates: Bool = false, loss: Bool = false, missingMarker: Bool = false) {
            (self.duplicates, self.loss, self.missingMarker) = (duplicates, loss, duplicates || missingMarker)
        }
    }

    package enum Refusal: Hashable, Sendable {
        /// The output of a later checkpoint has been delivered.
        case duplicates(checkpoint: Int64)
        /// The stream has recorded a delivery of which the sink has no marker.
        case markerMissing(checkpoint: Int64)
        case pendingOutput(sink: String)
        case keptOutput(sink: String)
    }

    case nothing

    /// Every writer delivers its part of the checkpoint, unless its own marker shows that it has done so.
    case redeliver

    /// The sink's marker is older than the stream's own record, and is advanced to it.
    case restoreMarker(Int64)

    /// The stream resumes without the output, and reports that it may be lost.
    case abandon
    case refuse(Refusal)

    /// Decides for checkpoint `number`; `recorded` is the newest delivery that the stream has recorded.
    package init(
        checkpoint number: Int64,
        hasOutput: Bool,
        _ sink: Sink,
        recorded: Int64?,
        _ consent: Consent = .init()
    ) {
        switch sink {
        case .removedWithKeptOutput(let name): self = consent.loss ? .abandon : .refuse(.keptOutput(sink: name))
        case .removed where !hasOutput || recorded ?? 0 >= number: self = .nothing
        case .removed(let name, let isRecordReliable):
            self = isRecordReliable && !consent.loss ? .refuse(.pendingOutput(sink: name)) : .abandon
        case .marked(let marker, let partial):
            let delivered = max(partial ?? marker ?? 0, recorded ?? 0)
            if delivered > number, !consent.duplicates {
                self = .refuse(.duplicates(checkpoint: delivered))
            } else if partial == nil, marker == nil, let recorded, !consent.missingMarker {
                self = .refuse(.markerMissing(checkpoint: recorded))
            } else if hasOutput, marker ?? 0 < number {
                self = .redeliver
            } else if let recorded, marker ?? 0 < recorded, partial == nil {
                self = .restoreMarker(recorded)
            } else {
                self = .nothing
            }
        }
    }
}

extension DeliveryRecovery.Refusal {
    /// Returns the error of a stream that resumes from the given checkpoint.
    package func message(checkpoint number: Int64, isOnCluster: Bool) -> String {
        switch self {
        case .duplicates(let delivered):
            "cannot resume from \(number == 0 ? "the beginning" : "checkpoint \(number)"): the output of checkpoint "
                + "\(delivered) has already been delivered and would be duplicated; restore that checkpoint, or pass "
                + "--allow-duplicates"
        case .markerMissing(let recorded):
            "checkpoint \(recorded) was delivered, but its commit marker is missing from the sink: brokers discard "
                + "the offsets of idle groups, the table was dropped and created again, or this is a different "
                + "topic, cluster or store, or a restored database; pass --allow-duplicates to continue without it"
        case .keptOutput(let sink):
            "cannot resume: checkpoint \(number) keeps output for the sink \(sink), which has been removed or changed; run "
                + "the earlier program until it has caught up\(isOnCluster ? "" : ", or pass --allow-drop to discard it")"
        case .pendingOutput(let sink):
            "cannot resume: checkpoint \(number) has output for the sink \(sink), which has been removed or changed; run "
                + "the earlier program once to deliver it, or "
                + "\(isOnCluster ? "start from a savepoint" : "pass --allow-drop") to discard it"
        }
    }
}
