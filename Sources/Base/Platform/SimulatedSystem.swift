package import Environment
package import SimulationSwitch

/// The operating system of a simulation, to which the types of this module pass their calls (decision 0188).
///
/// Each member applies to the simulated process of the calling thread.
package protocol SimulatedSystem: ProcessSimulator {
    var monotonicNanoseconds: Int64 { get }
    var processorCount: Int { get }
    var disk: any Disk { get }

    func nextEntropy() -> UInt64
    func variable(_ name: String) -> String?

    /// Sets a variable of the process and of the children that it starts later.
    func setVariable(_ name: String, to value: String)

    /// Returns the memory that a process on the same machine uses.
    func anonymousBytes(of process: Int32) -> Int64

    func makeSignal() -> any SimulatedSignal

    /// Starts a thread, and returns the function that joins it.
    func startThread(name: String, _ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void

    /// Starts `weir` as a child process, with one more variable of the form `NAME=VALUE`.
    func startProcess(arguments: [String], variable: String) -> any SimulatedChild

    func watchTermination(_ handler: @escaping @Sendable (TerminationSignal) -> Void)
    func writeErrors(_ bytes: [UInt8])
    func reach(_ point: Failpoint)
    func exit(code: Int32) -> Never

    /// Locks a path until the result is released or the process ends, or returns nil if the path is already locked.
    func lock(_ path: String) -> (any Sendable)?

    /// Returns the address of memory that the processes of the machine share through a file.
    func mapWords(_ path: String, count: Int) throws(EnvironmentError) -> UInt

    func listenForChildren(service: String) -> any SimulatedListener
    func connectToParent(service: String) throws(EnvironmentError) -> any SimulatedSocket
}

/// The simulated form of a ``Wakeup``.
package protocol SimulatedSignal: AnyObject, Sendable {
    func signal()
    func wait(milliseconds: Int64?)
}

/// The simulated form of a ``ChildProcess``.
package protocol SimulatedChild: AnyObject, Sendable {
    var identifier: Int32 { get }

    func readErrors() -> [UInt8]?
    func end()
    func wait() -> ProcessEnd
}

/// The simulated form of a ``StreamSocket``.
package protocol SimulatedSocket: AnyObject, Sendable {
    func read(into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int
    func write(_ bytes: [UInt8]) throws(EnvironmentError)
    func setReadTimeout(_ milliseconds: Int64?)
    func close()
}

/// The simulated form of a ``ParentSocket``.
package protocol SimulatedListener: AnyObject, Sendable {
    func accept() -> (any SimulatedSocket)?
    func close()
}

/// The operating system on which this process runs.
package enum OperatingSystem {
    // SAFETY: it is written once, before the process starts its second thread.
    private nonisolated(unsafe) static var installed: (any SimulatedSystem)?

    /// The system that replaces Linux, or nil outside a simulation.
    package static var simulated: (any SimulatedSystem)? { unsafe SimulationSwitch.isOn ? self.installed : nil }

    package static func replace(with system: any SimulatedSystem) {
        unsafe self.installed = system
        SimulationSwitch.turnOn(system)
    }
}
