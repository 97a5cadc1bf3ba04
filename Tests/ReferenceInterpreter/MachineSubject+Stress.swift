internal import Foundation

extension MachineSubject {
    /// Whether machines collect garbage at every opportunity and poison the freed memory.
    ///
    /// Set `WEIR_STRESS=1` to enable this.
    package static let isStressed = ProcessInfo.processInfo.environment["WEIR_STRESS"] == "1"
}
