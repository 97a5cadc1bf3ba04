private import Synchronization

/// The services of a simulation that the lowest layers need.
///
/// Isolation: the simulation lets only one thread run at a time.
package protocol ProcessSimulator: AnyObject, Sendable {
    /// The ID of the simulated process to which the calling thread belongs.
    var processID: Int32 { get }

    /// The wall clock of that process, in nanoseconds since 1970.
    var wallNanoseconds: Int64 { get }

    var restoredFault: RestoredFault? { get }

    /// Takes the lock at an address, and may run other threads first; the result is false if it would have to wait.
    func acquire(lock: UInt, waits: Bool) -> Bool

    func release(lock: UInt)
}

/// The switch that makes all threads of this process run in a simulation (decision 0188).
///
/// The `weir` binary never turns it on.
@usableFromInline
package enum SimulationSwitch {
    private static let flag = Atomic(false)

    // SAFETY: it is written once, before the process starts its second thread.
    private nonisolated(unsafe) static var installed: (any ProcessSimulator)?

    @usableFromInline package static var isOn: Bool { self.flag.load(ordering: .relaxed) }

    package static var simulator: (any ProcessSimulator)? { unsafe self.isOn ? self.installed : nil }

    package static func turnOn(_ simulator: any ProcessSimulator) {
        precondition(!self.isOn, "a process runs at most one simulation")
        unsafe self.installed = simulator
        self.flag.store(true, ordering: .relaxed)
    }
}
