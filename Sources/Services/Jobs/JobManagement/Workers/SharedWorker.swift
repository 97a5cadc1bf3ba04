internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// A node's handle of a worker process that runs several small views.
///
/// The process ends with its last view, and accepts no further ones from then on.
///
/// Isolation: any thread. No method blocks, and no callback is called from one of them.
final class SharedWorker: Sendable {
    private struct Guest {
        let number: UInt64
        let job: UInt64
        let onEnd: @Sendable (ProcessEnd) -> Void

        /// The signal for the thread that waits for the view to end, once it has been evicted.
        var eviction: Wakeup?
    }

    private struct State {
        var guests: [Int: Guest] = [:]
        var lastNumber: UInt64 = 0
        var process: (any LaunchedWorker)?
        var socket: StreamSocket?
        var isClosed: Bool = false

        /// The place of the view for whose sake the process was killed, because it did not end.
        var stuck: Int?
    }

    /// The handle of one view.
    private struct Handle: LaunchedWorker {
        let shared: SharedWorker
        let place: Int
        let number: UInt64
        let summary: String

        func end() { self.shared.evict(self.place, number: self.number) }
    }

    /// The time for which an evicted view may run on, which is shorter than the wait of its next worker.
    private static let evictionMilliseconds: Int64 = 6_000

    private let path: String
    private let activity: MappedWords
    private let listener: ParentSocket
    private let writer: WorkThread
    private let logs: WorkerLogs
    private let memory: WorkerMemory
    private let seat: Int?
    private let state = Mutex(State())

    /// Starts the process; no other one of the node may have had the same number.
    init(
        number: Int,
        directory: String,
        host: String,
        _ logs: WorkerLogs,
        _ memory: WorkerMemory
    ) throws(EnvironmentError) {
        let name: String = "shared-\(number)"
        (self.path, self.logs, self.memory) = ("\(directory)/\(TenantMessage.folder)/\(name)", logs, memory)
        try PrivateDisk().createDirectory("\(directory)/\(TenantMessage.folder)")
        self.activity = try MappedWords(self.path, count: TenantMessage.placeCount)
        self.listener = try ParentSocket(service: name)
        self.writer = try WorkThread(name: "weir-shared")
        let seat = memory.add(workerOf: [])
        self.seat = seat?.number
        var launcher = ChildWorkerLauncher(host: host, credentials: directory) { self.log($0) }
        launcher.memorySeat = seat?.seat
        do {
            // The lock delays the handling of an immediate exit.
            try self.state.withLock { state throws(EnvironmentError) in
                state.process = try launcher.launchShared(socket: name) { self.noteExit($0) }
                if let seat { memory.note(process: state.process?.identifier, of: seat.number) }
            }
        } catch {
            self.noteExit(.unneeded)
            throw error
        }
        self.writer.post { self.connect() }
    }

    var isOpen: Bool { self.state.withLock { !$0.isClosed } }

    /// Starts a view, or returns nil if the process is full or has ended.
    func add(
        _ order: WorkerProcessCommand,
        token: JobToken,
        stateDirectory: String,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> (any LaunchedWorker)? {
        self.state.withLock { state in
            guard !state.isClosed, let process = state.process,
                let place = (0..<TenantMessage.placeCount).first(where: { state.guests[$0] == nil })
            else { return nil }
            state.lastNumber += 1
            state.guests[place] = Guest(number: state.lastNumber, job: order.job, onEnd: onEnd)
            self.noteJobs(state)
            self.send(
                .start(
                    place: place,
                    manager: WorkerAddress(place: 0, host: order.host, port: order.port),
                    token: token,
                    incarnation: order.incarnation,
                    stateDirectory: stateDirectory
                )
            )
            return Handle(shared: self, place: place, number: state.lastNumber, summary: "a part of \(process.summary)")
        }
    }

    private func noteJobs(_ state: State) {
        if let seat { self.memory.note(jobs: state.guests.values.map(\.job).sorted(), of: seat) }
    }

    private func evict(_ place: Int, number: UInt64) {
        let wakeup = Wakeup()
        let isAwaited: Bool = self.state.withLock { state in
            guard let guest = state.guests[place], guest.number == number, guest.eviction == nil else { return false }
            state.guests[place]?.eviction = wakeup
            self.send(.evict(place: place))
            return !Self.closeIfUnused(&state)
        }
        guard isAwaited else { return }
        let kill: @Sendable () -> Void = {
            self.state.withLock { state in
                guard state.guests[place]?.number == number, !state.isClosed else { return }
                (state.isClosed, state.stuck) = (true, place)
                state.process?.end()
            }
        }
        do {
            try DetachedThread.start(name: "weir-evict") {
                wakeup.wait(milliseconds: FailureTimeouts.scaled(Self.evictionMilliseconds))
                kill()
            }
        } catch {
            kill()
        }
    }

    /// Kills the process unless a view still needs it, and returns whether it is ending.
    @discardableResult private static func closeIfUnused(_ state: inout State) -> Bool {
        guard state.guests.values.allSatisfy({ $0.eviction != nil }) else { return state.isClosed }
        state.isClosed = true
        state.process?.end()
        return true
    }

    // MARK: The process

    private func send(_ message: TenantMessage) {
        self.writer.post { _ = self.state.withLock { $0.socket }?.writeFrame(message.bytes) }
    }

    private func connect() {
        guard let socket = self.listener.accept() else { return }
        self.state.withLock { $0.socket = socket }
        do {
            try DetachedThread.start(name: "weir-shared") {
                while let message = socket.readFrame(limit: TenantMessage.bytesLimit).flatMap(TenantMessage.init) {
                    self.take(message)
                }
            }
        } catch {
            self.state.withLock { $0.process }?.end()
        }
    }

    private func take(_ message: TenantMessage) {
        switch message {
        case .log(let place, let line):
            guard let job = self.state.withLock({ $0.guests[place]?.job }) else { return }
            self.logs.append(Array("\(line)\n".utf8), of: job)
        case .ended(let place, let hasOutgrown):
            let guest: Guest? = self.state.withLock { state in
                let guest: Guest? = state.guests.removeValue(forKey: place)
                self.noteJobs(state)
                Self.closeIfUnused(&state)
                return guest
            }
            guest?.eviction?.signal()
            guest?.onEnd(hasOutgrown ? .outgrown : guest?.eviction != nil ? .unneeded : .other("has ended"))
        case .start, .evict: break
        }
    }

    /// Logs what the process itself has written, such as a backtrace, for the views that are computing.
    private func log(_ bytes: [UInt8]) {
        ProcessOutput.errors.waitForCapacity()
        ProcessOutput.writeErrors(bytes)
        for (place, guest) in self.state.withLock({ $0.guests }) where self.activity[place] > 0 {
            self.logs.note(bytes, of: guest.job)
        }
    }

    private func noteExit(_ end: ProcessEnd) {
        let last: State = self.state.withLock { exchange(&$0, with: State(isClosed: true)) }
        self.listener.close()
        last.socket?.close()
        self.writer.close()
        if let seat { self.memory.remove(seat) }
        try? LocalDisk().remove(self.path)
        let how: String = last.stuck == nil ? end.text : "was killed, because a view in it did not stop"
        for (place, guest) in last.guests.sorted(by: { $0.key < $1.key }) {
            guest.eviction?.signal()
            let isSuspect: Bool = last.stuck.map { $0 == place } ?? (end != .unneeded && self.activity[place] > 0)
            guest.onEnd(isSuspect ? .suspected(how) : guest.eviction != nil ? .unneeded : .disturbed(how))
        }
    }
}
