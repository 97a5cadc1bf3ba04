internal import ConnectorKit
package import JobsCore

extension StreamSources {
    /// Passes on the warnings of all sources.
    ///
    /// The callback of `logWarnings` is for warnings about its records. A source gives advice through the
    /// `ConnectorCaller` that is current when it receives that callback.
    package func reportWarnings(to report: @escaping @Sendable (HealthWarning) -> Void) {
        ConnectorCaller(warn: { report(HealthWarning(.other, .note, $0)) }, isCancelled: { false }).run {
            for part in self.parts {
                part.source.capabilities.logWarnings? { report(HealthWarning(.input, .warning, $0)) }
            }
        }
    }
}
