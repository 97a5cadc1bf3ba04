internal import Glibc

/// The guard that keeps a run with test data from changing external systems.
///
/// It is stored in an environment variable, which worker processes inherit.
package enum TrialRun {
    private static let variable = "WEIR_TEST_RUN"

    /// The reason why this process must not change external systems, or nil if it may.
    package static var writeRefusal: String? {
        guard let text = unsafe getenv(self.variable) else { return nil }
        let option = unsafe String(cString: text)
        return "a run with \(option) does not change external systems; pass --allow-external-writes if this one is "
            + "meant for tests"
    }

    /// Starts the guard because of a command-line option.
    ///
    /// Call it before the connectors of the run are created.
    package static func begin(with option: String) { _ = unsafe setenv(self.variable, option, 1) }
}
