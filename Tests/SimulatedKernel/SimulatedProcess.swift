import Platform

/// A simulated computer with one address and one disk.
package final class Machine: @unchecked Sendable {
    package let number: Int
    package let disk = MachineDisk()
    package internal(set) var hasPower = true

    /// The amount by which the wall clock is ahead.
    package var clockLeadMilliseconds: Int64 = 0

    var lockHolders: [String: SimulatedProcess] = [:]

    init(number: Int) { self.number = number }

    package var host: String { "10.0.0.\(self.number)" }
}

/// A group of threads that start, freeze and end together.
package final class SimulatedProcess: CustomStringConvertible, @unchecked Sendable {
    /// The probability that a thread loses its turn before a lock or a disk call, and the longest time for which it does.
    package struct Preemption: Sendable {
        let perMille: Int
        let microsecondsLimit: Int

        package init(perMille: Int, microsecondsLimit: Int) {
            self.perMille = perMille
            self.microsecondsLimit = microsecondsLimit
        }
    }

    package let id: Int32
    package let machine: Machine
    package let parent: SimulatedProcess?
    package let arguments: [String]
    package var preemption = Preemption(perMille: 0, microsecondsLimit: 1)
    package var memoryBytes: Int64 = 40 << 20

    /// The number of messages after which the process is killed.
    package var messagesLeft: Int?
    package internal(set) var isFrozen = false
    package internal(set) var isRunning = true

    /// The exit code, or nil if the process is running or was killed.
    package internal(set) var exitCode: Int32?
    package internal(set) var results: [UInt8] = []
    package internal(set) var errors: [UInt8] = []

    package var variables: [String: String]
    var frozenThreads: [ScheduledThread] = []
    var onTermination: (@Sendable (TerminationSignal) -> Void)?

    /// The actions that close the process's sockets when it ends.
    var cleanups: [() -> Void] = []
    var sharedLoop: SimulatedLoop?
    var tasks: TaskThreads?

    /// The condition that changes when the process writes an error or ends.
    var change: Condition?

    init(id: Int32, on machine: Machine, parent: SimulatedProcess?, arguments: [String]) {
        self.id = id
        self.machine = machine
        self.parent = parent
        self.arguments = arguments
        self.variables = parent?.variables ?? ["HOSTNAME": "machine-\(machine.number)"]
    }

    package var description: String { "\(self.arguments[0]) \(self.id) on machine \(self.machine.number)" }

    /// Waits until the process has ended or the timeout has expired.
    package func wait(seconds: Int) { self.change?.wait(milliseconds: Int64(seconds) * 1_000) { !self.isRunning } }
}

/// A parent's handle of its child.
final class Child: SimulatedChild, @unchecked Sendable {
    private let process: SimulatedProcess
    private let kernel: Kernel
    private var readCount = 0
    private var wasEndedHere = false

    init(_ process: SimulatedProcess, in kernel: Kernel) {
        self.process = process
        self.kernel = kernel
    }

    var identifier: Int32 { self.process.id }

    func readErrors() -> [UInt8]? {
        self.process.change?.wait { !self.process.isRunning || self.process.errors.count > self.readCount }
        let bytes = Array(self.process.errors[self.readCount...])
        self.readCount += bytes.count
        return bytes.isEmpty ? nil : bytes
    }

    func end() {
        guard self.process.isRunning else { return }
        self.wasEndedHere = true
        self.kernel.kill(self.process)
    }

    func wait() -> ProcessEnd {
        self.process.change?.wait { !self.process.isRunning }
        if self.wasEndedHere { return .unneeded }
        return .other(
            self.process.exitCode.map { "ended with exit code \($0)" } ?? "was terminated by signal 9 (Killed)"
        )
    }
}
