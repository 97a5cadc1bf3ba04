import CoreTypes
import Environment
import EventLoops
import Glibc
import Platform

/// The links and the listening ports of the simulated machines.
package final class Network: @unchecked Sendable {
    struct Listener {
        let process: SimulatedProcess
        let accept: (Endpoint) -> Void
    }

    let scheduler: Scheduler
    package internal(set) var machines: [Machine] = []

    /// The range of a message's travel time in microseconds.
    package var latency = Network.usualLatency
    package static let usualLatency = 100..<1_000
    var childListeners: [String: ChildListener] = [:]
    var onSend: (SimulatedProcess) -> Void = { _ in }
    private var listeners: [[Int]: Listener] = [:]

    /// Returns whether a machine reaches a host that is not a machine, and that only accepts connections.
    package var reachesOutside: (Machine, _ host: String) -> Bool = { _, _ in false }
    private var lastPort = 20_000

    /// The broken links, each once for every fault that breaks it.
    private var cuts: [Set<Int>] = []

    init(_ scheduler: Scheduler) { self.scheduler = scheduler }

    package func cut(_ first: Machine, _ second: Machine) { self.cuts.append([first.number, second.number]) }

    package func restore(_ first: Machine, _ second: Machine) {
        if let index = self.cuts.firstIndex(of: [first.number, second.number]) { self.cuts.remove(at: index) }
    }

    func connects(_ first: Machine, _ second: Machine) -> Bool {
        guard first.hasPower, second.hasPower else { return false }
        return first === second || !self.cuts.contains { $0.contains(first.number) && $0.contains(second.number) }
    }

    func afterTravel(_ action: @escaping () -> Void) {
        self.scheduler.after(microseconds: Int64(self.scheduler.random.next(in: self.latency)), action)
    }

    /// Listens on a port, or on a new one if `port` is 0, and returns the port unless it is in use.
    func listen(on port: Int, _ listener: Listener) -> Int? {
        self.lastPort += 1
        let key = [listener.process.machine.number, port == 0 ? self.lastPort : port]
        guard self.listeners[key]?.process.isRunning != true else { return nil }
        self.listeners[key] = listener
        return key[1]
    }

    func stopListening(on port: Int, of machine: Machine) { self.listeners[[machine.number, port]] = nil }

    /// Opens a connection, and passes its end or an error number to `finish`.
    func connect(
        _ process: SimulatedProcess,
        to host: String,
        port: Int,
        seconds: Int64,
        finish: @escaping (Endpoint?, _ error: Int32) -> Void
    ) {
        self.afterTravel {
            guard process.isRunning else { return }
            guard seconds > 0 else { return finish(nil, ETIMEDOUT) }
            if self.reachesOutside(process.machine, host) { return finish(self.pair(process, process).client, 0) }
            let target = host.hasPrefix("127.") ? process.machine : self.machines.first { $0.host == host }
            guard let target, self.connects(process.machine, target) else {
                return self.scheduler.after(microseconds: 1_000_000) {
                    self.connect(process, to: host, port: port, seconds: seconds - 1, finish: finish)
                }
            }
            guard let listener = self.listeners[[target.number, port]], listener.process.isRunning else {
                return finish(nil, ECONNREFUSED)
            }
            let ends = self.pair(process, listener.process)
            listener.accept(ends.server)
            finish(ends.client, 0)
        }
    }

    func pair(_ client: SimulatedProcess, _ server: SimulatedProcess) -> (client: Endpoint, server: Endpoint) {
        let ends = (client: Endpoint(of: client, in: self), server: Endpoint(of: server, in: self))
        ends.client.peer = ends.server
        ends.server.peer = ends.client
        return ends
    }
}

/// One end of a TCP connection, whose buffers have no limit.
final class Endpoint: SimulatedSocket, @unchecked Sendable {
    let process: SimulatedProcess
    fileprivate(set) var peer: Endpoint?
    var received: [UInt8] = []

    /// The error number with which the input has ended, which is 0 after an orderly close.
    private(set) var ending: Int32?

    /// The function that notifies a channel of input.
    var onInput: (() -> Void)?

    private let network: Network
    private let change: Condition
    private var unsent: [UInt8] = []
    private var sendingSince: Int64?
    private var isClosed = false
    private var readTimeout: Int64?

    /// The time for which data is retransmitted, which is about a quarter of an hour by default.
    private var silenceSeconds = 900

    private static let retransmissionMicroseconds = 200_000..<1_000_000

    fileprivate init(of process: SimulatedProcess, in network: Network) {
        self.process = process
        self.network = network
        self.change = Condition(network.scheduler)
        process.cleanups.append { self.close() }
    }

    func apply(_ options: TCPOptions) {
        guard let seconds = options.silenceSeconds else { return }
        self.silenceSeconds = seconds
        if options.keepsAlive { self.probeLater() }
    }

    private func probeLater() {
        self.network.scheduler.after(microseconds: Int64(self.silenceSeconds / 3) * 1_000_000) {
            guard self.ending == nil else { return }
            self.transmit()
            self.probeLater()
        }
    }

    private func transmit() {
        guard self.sendingSince == nil else { return }
        self.sendingSince = self.network.scheduler.now
        self.network.afterTravel(self.deliver)
    }

    private func deliver() {
        let scheduler = self.network.scheduler
        guard let peer, let since = self.sendingSince else { return }
        guard self.network.connects(self.process.machine, peer.process.machine) else {
            guard self.process.machine.hasPower, scheduler.now - since < self.silenceSeconds * 1_000_000 else {
                return self.fail(ETIMEDOUT)
            }
            let delay = scheduler.random.next(in: Self.retransmissionMicroseconds)
            return scheduler.after(microseconds: Int64(delay), self.deliver)
        }
        self.sendingSince = nil
        let bytes = exchange(&self.unsent, with: [])
        // The last data of a closed peer arrives before its reset.
        guard !peer.isClosed else { return peer.sendingSince == nil ? self.fail(ECONNRESET) : () }
        peer.received += bytes
        if self.isClosed { peer.ending = peer.ending ?? 0 }
        peer.notify()
    }

    private func fail(_ code: Int32) {
        self.isClosed = true
        self.sendingSince = nil
        self.ending = self.ending ?? code
        self.notify()
    }

    private func notify() {
        self.change.notify()
        self.onInput?()
    }

    func read(into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        self.change.wait(milliseconds: self.readTimeout) { !self.received.isEmpty || self.ending != nil }
        guard !self.received.isEmpty || self.ending == 0 else {
            throw .system("read from a socket", code: self.ending ?? EAGAIN)
        }
        let count = min(buffer.count, self.received.count)
        unsafe buffer.copyBytes(from: self.received[..<count])
        self.received.removeFirst(count)
        return count
    }

    func write(_ bytes: [UInt8]) throws(EnvironmentError) {
        guard !self.isClosed else { throw .system("write to a socket", code: EPIPE) }
        self.network.scheduler.record(bytes.count)
        self.unsent += bytes
        self.transmit()
        self.network.onSend(self.process)
    }

    func setReadTimeout(_ milliseconds: Int64?) { self.readTimeout = milliseconds }

    func close() {
        guard !self.isClosed else { return }
        self.isClosed = true
        self.ending = self.ending ?? 0
        self.transmit()
        self.change.notify()
    }
}

/// A Unix socket on which a process accepts its children.
final class ChildListener: SimulatedListener, @unchecked Sendable {
    /// The condition that is set when the socket is closed.
    let change: Condition
    var waiting: [Endpoint] = []

    init(_ change: Condition) { self.change = change }

    func accept() -> (any SimulatedSocket)? {
        self.change.wait { self.change.isSet || !self.waiting.isEmpty }
        return self.waiting.isEmpty ? nil : self.waiting.removeFirst()
    }

    func close() { self.change.isSet = true }
}
