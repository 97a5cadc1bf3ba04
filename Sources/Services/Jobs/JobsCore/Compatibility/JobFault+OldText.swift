package import CoreTypes

/// The classification of failures that were stored or sent in the formats of 0.5.0 and earlier, which have only text.
extension JobFault {
    private static let oldPhrases: KeyValuePairs<String, JobFault> = [
        "take a new snapshot": .needsSnapshot, "cannot decode the record": .undecodable, "recreated": .lostInput,
    ]

    package init(oldFailure text: String) { self = Self.oldPhrases.first { text.contains($0.key) }?.value ?? .other }
}

extension JobRestart {
    package var fault: JobFault {
        self.recordedFault
            ?? (self.reason.hasPrefix("its program failed") ? JobFault(oldFailure: self.reason) : .interrupted)
    }
}
