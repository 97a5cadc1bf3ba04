import CoreTypes
package import Environment
import Glibc
import PathCalls
package import Platform
package import SimulationSwitch

/// The operating system of all simulated machines.
package final class Kernel: SimulatedSystem, @unchecked Sendable {
    /// The `main` function of the processes, which writes standard output to a function and returns an exit code.
    package typealias Program = @Sendable ([String], @escaping @Sendable ([UInt8]) -> Void) -> Int32

    package let scheduler: Scheduler
    package let network: Network
    package var restoredFault: RestoredFault?
    package var processorCount = 2

    /// The running processes, oldest first.
    package private(set) var processes: [SimulatedProcess] = []

    package var onStart: (SimulatedProcess) -> Void = { _ in }
    package var onFailpoint: (Failpoint, SimulatedProcess) -> Void = { _, _ in }
    package var onErrors: ([UInt8], SimulatedProcess) -> Void = { _, _ in }

    private let program: Program
    private var lastID: Int32 = 1

    /// The wall time at which a simulation starts, which is 2027-01-15 08:00 UTC.
    package static let startMilliseconds: Int64 = 1_800_000_000_000

    /// Turns this process into a simulation, whose first thread is the caller; no other thread may exist.
    package init(seed: UInt64, program: @escaping Program) {
        let first = SimulatedProcess(id: 1, on: Machine(number: 100), parent: nil, arguments: ["operator"])
        self.scheduler = Scheduler(seed: seed, in: first)
        self.network = Network(self.scheduler)
        self.program = program
        self.network.onSend = { [unowned self] process in
            guard let left = process.messagesLeft else { return }
            process.messagesLeft = left - 1
            if left == 1 { self.kill(process) }
        }
        OperatingSystem.replace(with: self)
        PathCalls.simulate(with: UserFiles(self))
        TaskThreads.install()
    }

    /// The process of the calling thread.
    package var process: SimulatedProcess { self.scheduler.current.process }

    package func addMachine() -> Machine {
        let machine = Machine(number: self.network.machines.count + 1)
        machine.disk.scheduler = self.scheduler
        self.network.machines.append(machine)
        return machine
    }

    // MARK: Processes

    package func start(_ arguments: [String], on machine: Machine, parent: SimulatedProcess? = nil) -> SimulatedProcess
    {
        self.lastID += 1
        machine.hasPower = true
        let process = SimulatedProcess(id: self.lastID, on: machine, parent: parent, arguments: arguments)
        process.change = Condition(self.scheduler)
        self.processes.append(process)
        self.onStart(process)
        _ = self.scheduler.start(name: "main", in: process) {
            self.scheduler.pause(microseconds: 5_000..<60_000)
            self.exit(code: self.program(arguments) { process.results += $0 })
        }
        return process
    }

    /// Ends a process, whose threads never get another turn.
    package func kill(_ process: SimulatedProcess) {
        self.end(process)
        self.stopIfEnded()
    }

    private func end(_ process: SimulatedProcess) {
        guard process.isRunning else { return }
        process.isRunning = false
        self.processes.removeAll { $0 === process }
        for cleanup in process.cleanups { cleanup() }
        process.change?.notify()
    }

    private func stopIfEnded() { while !self.process.isRunning { self.scheduler.suspend(microseconds: nil) } }

    /// Sends SIGTERM to a process.
    package func terminate(_ process: SimulatedProcess) {
        guard let handler = process.onTermination else { return self.kill(process) }
        _ = self.scheduler.start(name: "signal", in: process) { handler(.terminate) }
    }

    package func setFrozen(_ process: SimulatedProcess, _ isFrozen: Bool) {
        process.isFrozen = isFrozen
        if !isFrozen { self.scheduler.resume(process) }
    }

    /// Ends the processes of a machine without closing their connections, and loses some of its unsynced writes.
    package func cutPower(of machine: Machine) {
        machine.hasPower = false
        for process in self.processes where process.machine === machine { self.end(process) }
        machine.disk.losePower(&self.scheduler.random)
        self.stopIfEnded()
    }

    /// Starts a thread in any process, and returns the function that joins it.
    @discardableResult
    package func spawn(in process: SimulatedProcess, _ body: @escaping () -> Void) -> () -> Void {
        self.scheduler.start(name: "event", in: process, body)
    }

    // MARK: System calls

    package var processID: Int32 { self.process.id }
    package var disk: any Disk { self.process.machine.disk }

    /// The time since the machine's first start, which differs between machines.
    package var monotonicNanoseconds: Int64 {
        (self.scheduler.readClock() + Int64(self.process.machine.number) * 3_600_000_000) * 1_000
    }

    package var wallNanoseconds: Int64 {
        let start = Self.startMilliseconds + self.process.machine.clockLeadMilliseconds
        return (start * 1_000 + self.scheduler.readClock()) * 1_000
    }

    package func acquire(lock: UInt, waits: Bool) -> Bool { self.scheduler.acquire(lock: lock, waits: waits) }

    package func release(lock: UInt) { self.scheduler.release(lock: lock) }

    package func nextEntropy() -> UInt64 { self.scheduler.random.next() }

    package func variable(_ name: String) -> String? { self.process.variables[name] }

    package func setVariable(_ name: String, to value: String) {
        self.process.variables[name] = value.isEmpty ? nil : value
    }

    package func anonymousBytes(of process: Int32) -> Int64 {
        self.processes.first { $0.id == process }?.memoryBytes ?? 0
    }

    package func makeSignal() -> any SimulatedSignal { Condition(self.scheduler) }

    package func startThread(name: String, _ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void {
        defer { self.scheduler.preempt() }
        return self.scheduler.start(name: name, in: self.process, body)
    }

    package func startProcess(arguments: [String], variable: String) -> any SimulatedChild {
        let child = self.start(arguments, on: self.process.machine, parent: self.process)
        let parts = variable.split(separator: "=", maxSplits: 1).map(String.init)
        child.variables[parts[0]] = parts.dropFirst().first
        return Child(child, in: self)
    }

    package func watchTermination(_ handler: @escaping @Sendable (TerminationSignal) -> Void) {
        self.process.onTermination = handler
    }

    package func writeErrors(_ bytes: [UInt8]) {
        self.process.errors += bytes
        self.process.change?.notify()
        self.onErrors(bytes, self.process)
    }

    package func reach(_ point: Failpoint) { self.onFailpoint(point, self.process) }

    package func exit(code: Int32) -> Never {
        self.process.exitCode = code
        self.kill(self.process)
        preconditionFailure("a process that has ended gets no turn")
    }

    private final class PathLock: Sendable {
        private let machine: Machine
        private let path: String

        init(_ path: String, on machine: Machine) {
            self.machine = machine
            self.path = path
        }

        deinit { self.machine.lockHolders[self.path] = nil }
    }

    package func lock(_ path: String) -> (any Sendable)? {
        let machine = self.process.machine
        guard machine.lockHolders[path]?.isRunning != true else { return nil }
        machine.lockHolders[path] = self.process
        return PathLock(path, on: machine)
    }

    package func mapWords(_ path: String, count: Int) throws(EnvironmentError) -> UInt {
        try self.process.machine.disk.mapWords(path, count: count)
    }

    package func listenForChildren(service: String) -> any SimulatedListener {
        let listener = ChildListener(Condition(self.scheduler))
        self.network.childListeners["\(service) \(self.processID)"] = listener
        return listener
    }

    package func connectToParent(service: String) throws(EnvironmentError) -> any SimulatedSocket {
        guard let parent = self.process.parent, parent.isRunning,
            let listener = self.network.childListeners["\(service) \(parent.id)"], !listener.change.isSet
        else { throw .system("connect to the parent process", code: ECONNREFUSED) }
        let ends = self.network.pair(self.process, parent)
        listener.waiting.append(ends.server)
        listener.change.notify()
        return ends.client
    }
}
