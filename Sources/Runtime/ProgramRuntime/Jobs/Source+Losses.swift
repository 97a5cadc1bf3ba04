internal import ConnectorKit
internal import Engine

extension Source {
    /// Returns a source that warns if its records lose information, once for all readers and processes of a job.
    func reportingLosses(to warnings: DataWarnings?, dropsKeys: Bool = false) -> any Source {
        guard let warnings, let reporting = self.capabilities.variants.reportingLosses else { return self }
        var losses = LossWarnings()
        losses.dropsKeys = dropsKeys
        losses.report = { warnings.report($0, about: $0) }
        return reporting(losses)
    }
}
