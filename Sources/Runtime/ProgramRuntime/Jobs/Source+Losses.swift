internal import ConnectorKit
internal import Engine

extension Source {
    /// Returns a source that warns if its records lose information, once for all readers and processes of a job.
    func reportingLosses(to warnings: DataWarnings?, dropsKeys: Bool = false) -> any Source {
        guard let warnings, let reporting = self.capabilities.variants.reportingLosses else { return self }
        var losses = LossWarnings()
        losses.dropsKeys = dropsKeys
        // A note has a subject and a text, each of which follows a unit separator.
        losses.report = { _ = warnings.accept(note: "\u{1F}\($0)\u{1F}\($0)") }
        return reporting(losses)
    }
}
