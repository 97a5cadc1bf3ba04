internal import Glibc
internal import SimulationSwitch

/// The environment of this process.
package enum ProcessEnvironment {
    /// Returns the value of an environment variable, or nil if it is unset or empty.
    package static func value(_ name: String) -> String? {
        if let system = OperatingSystem.simulated { return system.variable(name) }
        guard let value = unsafe getenv(name) else { return nil }
        let text = unsafe String(cString: value)
        return text.isEmpty ? nil : text
    }

    /// Sets a variable, which child processes inherit; no other thread may be running.
    package static func set(_ name: String, to value: String) {
        if let system = OperatingSystem.simulated { return system.setVariable(name, to: value) }
        _ = unsafe setenv(name, value, 1)
    }

    package static var processID: Int32 { SimulationSwitch.simulator?.processID ?? getpid() }

    /// The host name of this machine, or an empty string if it has none.
    package static var machineName: String {
        if let system = OperatingSystem.simulated { return system.variable("HOSTNAME") ?? "" }
        // Linux allows 64 bytes plus the terminating zero.
        var name = [CChar](repeating: 0, count: 65)
        guard unsafe gethostname(&name, name.count) == 0 else { return "" }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
