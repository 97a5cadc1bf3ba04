private import Glibc

/// The load on this machine.
package enum MachineLoad {
    /// Returns the one-minute load average, or nil if the kernel does not report it.
    package static func average() -> Double? {
        var average = 0.0
        return unsafe OperatingSystem.simulated == nil && getloadavg(&average, 1) == 1 ? average : nil
    }
}
