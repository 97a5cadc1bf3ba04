internal import CPlatform
package import Environment
private import Glibc
private import Locks
internal import SimulationSwitch

/// A child process that runs an executable file.
///
/// The owner must call ``wait()``, or the process remains a zombie after it exits.
package final class ChildProcess: Sendable {
    package let identifier: Int32

    /// Whether the process has been reaped, after which its ID may belong to another process.
    private let hasEnded = Mutex(false)
    private let wasEndedHere = Atomic<Bool>(false)

    /// The descriptor from which the child's standard error is read, or -1 if standard error is inherited.
    private let errors: Int32
    private let simulated: (any SimulatedChild)?

    private final class Children: Sendable {
        let running = Mutex<Set<Int32>>([])
    }

    private static let children = ProcessLocal { Children() }

    /// The IDs of all child processes that have not been waited for.
    package static var identifiers: Set<Int32> { self.children.value.running.withLock { $0 } }

    /// The path of this process's own executable.
    package static let ownProgram = "/proc/self/exe"

    /// Starts `path` with `arguments`, which exclude the program name, and with `variable` added to this process's
    /// environment.
    ///
    /// The child inherits standard error, unless the caller reads it with ``readErrors()``. It inherits no other
    /// descriptor. If `hasIdleThreads` is true, its allocator saves memory at the expense of speed.
    package init(
        _ path: String,
        arguments: [String],
        variable: String,
        readsErrors: Bool = false,
        hasIdleThreads: Bool = false
    ) throws(EnvironmentError) {
        self.simulated = OperatingSystem.simulated?.startProcess(arguments: arguments, variable: variable)
        if let child = self.simulated {
            self.identifier = child.identifier
            self.errors = -1
            Self.children.value.running.withLock { _ = $0.insert(child.identifier) }
            return
        }
        var identifier: Int32 = 0
        var ends: [Int32] = [-1, STDERR_FILENO]
        if readsErrors {
            let code = unsafe weir_make_pipe(&ends)
            guard code == 0 else { throw .system("create a pipe for the program '\(path)'", code: code) }
        }
        defer { if readsErrors { close(ends[1]) } }
        let texts = ([path] + arguments).map { Array($0.utf8CString) }
        let tuning: String = hasIdleThreads ? HeapMemory.tuningForIdleThreads : ""
        var code = EINVAL
        unsafe Self.withPointers(to: texts[...], []) { pointers in
            var pointers = unsafe pointers + [nil]
            code = unsafe weir_start_program(path, &pointers, variable, tuning, ends[1], &identifier)
        }
        guard code == 0 else {
            if readsErrors { close(ends[0]) }
            throw .system("start the program '\(path)'", code: code)
        }
        self.identifier = identifier
        self.errors = ends[0]
        Self.children.value.running.withLock { [identifier] in _ = $0.insert(identifier) }
    }

    deinit { if self.errors >= 0 { close(self.errors) } }

    /// The maximum number of bytes per read.
    private static let readLimit = 64 << 10

    /// Waits for the child to write to standard error, and returns the bytes written since the last call.
    ///
    /// Returns nil if the child has exited or its standard error is not captured.
    package func readErrors() -> [UInt8]? {
        if let simulated { return simulated.readErrors() }
        guard self.errors >= 0 else { return nil }
        var count = 0
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: Self.readLimit) { buffer, initializedCount in
            repeat {
                count = unsafe read(self.errors, buffer.baseAddress, buffer.count)
            } while count < 0 && errno == EINTR
            initializedCount = max(0, count)
        }
        return bytes.isEmpty ? nil : bytes
    }

    /// Calls `body` with pointers to zero-terminated strings.
    private static func withPointers(
        to texts: ArraySlice<[CChar]>,
        _ pointers: [UnsafeMutablePointer<CChar>?],
        _ body: ([UnsafeMutablePointer<CChar>?]) -> Void
    ) {
        guard var text = texts.first else { return unsafe body(pointers) }
        unsafe text.withUnsafeMutableBufferPointer { buffer in
            unsafe self.withPointers(to: texts.dropFirst(), pointers + [buffer.baseAddress], body)
        }
    }

    /// Kills the process with SIGKILL, unless it has already ended.
    package func end() {
        if let simulated { return simulated.end() }
        self.hasEnded.withLock { hasEnded in
            guard !hasEnded else { return }
            // If the process is already exiting, this call is not the cause of its termination.
            if !self.isExiting { self.wasEndedHere.store(true, ordering: .relaxed) }
            kill(self.identifier, SIGKILL)
        }
    }

    /// Whether the process is exiting, according to `/proc/PID/stat` (proc_pid_stat(5), field 9).
    private var isExiting: Bool {
        guard let file = try? LocalDisk().openFile("/proc/\(self.identifier)/stat") else { return true }
        var bytes = [UInt8](repeating: 0, count: 1_024)
        let count = unsafe bytes.withUnsafeMutableBytes { (try? unsafe file.read(at: 0, into: $0)) ?? 0 }
        // The command name before the last parenthesis may contain any character.
        let text = String(decoding: bytes.prefix(count), as: UTF8.self)
        let fields = text.split(separator: ")").last?.split(separator: " ") ?? []
        guard fields.count > 6, let flags = UInt64(fields[6]) else { return true }
        return flags & Self.exitingFlag != 0
    }

    /// The `PF_EXITING` flag, as defined in the kernel's `include/linux/sched.h`.
    private static let exitingFlag: UInt64 = 4

    /// Waits for the process to exit and returns the cause of its termination.
    ///
    /// Call this only once.
    package func wait() -> ProcessEnd {
        if let simulated {
            defer { Self.children.value.running.withLock { _ = $0.remove(self.identifier) } }
            return simulated.wait()
        }
        // Wait without reaping first, because ``end()`` may be about to use the process ID.
        var information = unsafe siginfo_t()
        while unsafe waitid(P_PID, id_t(self.identifier), &information, WEXITED | WNOWAIT) != 0 && errno == EINTR {}
        return self.hasEnded.withLock { hasEnded in
            hasEnded = true
            Self.children.value.running.withLock { _ = $0.remove(self.identifier) }
            var status: Int32 = 0
            var found: Int32
            repeat {
                found = unsafe waitpid(self.identifier, &status, 0)
            } while found < 0 && errno == EINTR
            if self.wasEndedHere.load(ordering: .relaxed) { return .unneeded }
            return .other(found < 0 ? "ended with an unknown exit status" : Self.text(ofStatus: status))
        }
    }

    static func text(ofStatus status: Int32) -> String {
        let signal = status & 0x7F
        guard signal != 0 else { return "ended with exit code \(status >> 8 & 0xFF)" }
        let name = unsafe strsignal(signal).map { unsafe String(cString: $0) } ?? "unknown"
        return "was terminated by signal \(signal) (\(name))"
    }
}

/// Access to this process's output streams.
package enum ProcessOutput {
    package static let errors = LogQueue { ProcessOutput.writeDirectly($0, to: STDERR_FILENO) }
    package static let results = LogQueue { ProcessOutput.writeDirectly($0, to: STDOUT_FILENO) }
    private static let queues = Atomic(false)

    /// Whether output passes through ``errors`` and ``results``, because this process must not wait for its readers.
    package static var isQueued: Bool { self.queues.load(ordering: .relaxed) }

    package static func startQueueing() { self.queues.store(OperatingSystem.simulated == nil, ordering: .relaxed) }

    /// Writes the bytes to standard error, and stops early if a write fails.
    package static func writeErrors(_ bytes: [UInt8]) {
        if let system = OperatingSystem.simulated { return system.writeErrors(bytes) }
        if self.isQueued { self.errors.add(bytes) } else { self.writeDirectly(bytes, to: STDERR_FILENO) }
    }

    private static func writeDirectly(_ bytes: [UInt8], to descriptor: Int32) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe write(descriptor, buffer.baseAddress, buffer.count)
            }
            if count < 0, errno == EINTR || errno == EAGAIN {
                var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                _ = unsafe poll(&request, 1, -1)
                continue
            }
            guard count > 0 else { return }
            rest = rest.dropFirst(count)
        }
    }
}

extension ProcessOutput {
    /// Redirects standard output to standard error, and returns a descriptor for the original standard output.
    package static func takeOutput() -> Int32 {
        let descriptor = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)
        guard descriptor >= 0 else { return STDOUT_FILENO }
        _ = dup2(STDERR_FILENO, STDOUT_FILENO)
        return descriptor
    }
}

/// Functions that set this process's priority, redirect its output and terminate it.
package enum ProcessRank {
    private static var isReal: Bool { OperatingSystem.simulated == nil }

    /// Makes this process the preferred victim of the out-of-memory killer.
    ///
    /// Does nothing if that is not permitted.
    package static func preferForOutOfMemoryKill() { if self.isReal { _ = weir_offer_to_out_of_memory() } }

    /// Sets this process's nice value to that of its parent process.
    ///
    /// A process inherits the value of the thread that started it, which may differ. This does nothing if the change is
    /// not permitted. Call it before starting any threads.
    package static func takePriorityOfParent() { if self.isReal { _ = weir_take_priority_of_parent() } }

    /// Makes the calling thread nicer than the main thread is now; later threads inherit the value.
    package static func lowerPriority(by nice: Int32) { if self.isReal { _ = weir_yield_to_other_threads(nice) } }

    /// Redirects standard output to standard error.
    package static func sendOutputToErrors() { if self.isReal { _ = dup2(STDERR_FILENO, STDOUT_FILENO) } }

    /// Exits the process immediately, without waiting for other threads.
    package static func endNow(code: Int32) -> Never {
        if let system = OperatingSystem.simulated { system.exit(code: code) }
        _exit(code)
    }
}
