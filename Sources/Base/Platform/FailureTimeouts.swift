internal import SimulationSwitch

/// The timeouts after which a process considers another one lost.
package enum FailureTimeouts {
    package static let scaleRange = 1...20
    private static let variable = "WEIR_TIMEOUT_SCALE"
    private static let hasLease = ProcessWord()

    /// The factor of every failure timeout, which is the setting `timeout-scale` of this process's node.
    package static var scale: Int {
        let scale = ProcessEnvironment.value(self.variable).flatMap { Int($0) } ?? 1
        return self.scaleRange.contains(scale) ? scale : 1
    }

    /// Sets the factor for this process and its children; no other thread may be running.
    package static func setScale(_ scale: Int) {
        precondition(self.scaleRange.contains(scale), "the scale must have been validated")
        ProcessEnvironment.set(self.variable, to: String(scale))
    }

    package static func scaled(_ milliseconds: Int64) -> Int64 { milliseconds * Int64(self.scale) }

    /// The silence of a job's manager after which the worker that runs its program exits.
    package static var workerLease: Duration { .seconds(8) * self.scale }

    /// Whether this process works for a cluster, so that its work ends within ``workerLease`` of being superseded.
    package static var isLeased: Bool {
        get { self.hasLease.load() == 1 }
        set { self.hasLease.store(newValue ? 1 : 0) }
    }
}
