internal import Glibc

/// The guard that keeps a run with test data from changing external systems.
///
/// It is stored in an environment variable, which worker processes inherit.
package enum TrialRun {
    private static let variable = "WEIR_TEST_RUN"

    private static let isolated = "weir test"

    /// Whether this process must not even read from external systems.
    package static var isIsolated: Bool {
        unsafe getenv(self.variable).map { unsafe String(cString: $0) } == self.isolated
    }

    /// The reason why this process must not change external systems, or nil if it may.
    package static var writeRefusal: String? {
        guard let text = unsafe getenv(self.variable) else { return nil }
        let option = unsafe String(cString: text)
        guard option != self.isolated else { return "a test or an editor does not contact other systems" }
        return "a run with \(option) does not change external systems; pass --allow-external-writes if this one is "
            + "meant for tests"
    }

    /// Starts the guard because of a command-line option.
    ///
    /// Call it before the connectors of the run are created.
    package static func begin(with option: String) { _ = unsafe setenv(self.variable, option, 1) }

    /// Starts the guard for reading too.
    package static func isolate() { self.begin(with: self.isolated) }
}
