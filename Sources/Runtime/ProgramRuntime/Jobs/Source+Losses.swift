internal import ConnectorKit
internal import Engine
internal import TableKit

extension Source {
    /// Returns a source that warns if its records lose information, once for all readers and processes of a job.
    func reportingLosses(to warnings: DataWarnings?, dropsKeys: Bool = false) -> any Source {
        guard let warnings, var source = self as? any ConvertingSource else { return self }
        source.losses.dropsKeys = dropsKeys
        // A note has a subject and a text, each of which follows a unit separator.
        source.losses.report = { _ = warnings.accept(note: "\u{1F}\($0)\u{1F}\($0)") }
        return source
    }
}
