internal import CPlatform
package import Environment
private import Glibc

/// A signal that asks a process to terminate.
package enum TerminationSignal: Hashable, Sendable {
    /// SIGINT: Ctrl-C.
    case interrupt
    /// SIGTERM.
    case terminate

    /// The exit code that a shell reports for a process that this signal killed.
    package var exitCode: Int32 {
        switch self {
        case .interrupt: 130
        case .terminate: 143
        }
    }
}

/// A handler for Ctrl-C and SIGTERM that calls a closure for each signal on a dedicated thread.
///
/// At most one instance may exist at a time. Releasing it restores the previous signal handlers.
package final class TerminationWatch: Sendable {
    private let thread: pthread_t?

    /// Starts handling the signals.
    ///
    /// - Parameter onSignal: The closure to call on the dedicated thread, for one signal at a time.
    /// - Throws: An error if the pipe or the thread cannot be created.
    package init(onSignal: @escaping @Sendable (TerminationSignal) -> Void) throws(EnvironmentError) {
        if let system = OperatingSystem.simulated {
            system.watchTermination(onSignal)
            self.thread = nil
            return
        }
        let descriptor = weir_watch_signals()
        guard descriptor >= 0 else { throw .last("watch for signals") }
        let loop = SignalLoop(descriptor: descriptor, onSignal: onSignal)
        var thread = pthread_t()
        let argument = unsafe Unmanaged.passRetained(loop)
        let code = unsafe pthread_create(
            &thread,
            nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                unsafe Unmanaged<SignalLoop>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            },
            argument.toOpaque()
        )
        guard code == 0 else {
            unsafe argument.release()
            weir_unwatch_signals()
            close(descriptor)
            throw .system("start the thread that watches for signals", code: code)
        }
        self.thread = thread
    }

    deinit {
        guard let thread else { return }
        weir_unwatch_signals()
        // If the closure releases the last reference, this runs on the signal thread, which cannot join itself.
        if pthread_equal(thread, pthread_self()) != 0 {
            pthread_detach(thread)
        } else {
            pthread_join(thread, nil)
        }
    }
}

/// A loop that reads signal numbers from a pipe until the pipe is closed.
private final class SignalLoop: Sendable {
    private let descriptor: Int32
    private let onSignal: @Sendable (TerminationSignal) -> Void

    init(descriptor: Int32, onSignal: @escaping @Sendable (TerminationSignal) -> Void) {
        self.descriptor = descriptor
        self.onSignal = onSignal
    }

    func run() {
        unsafe weir_name_current_thread("weir-signals")
        // The signal mask is inherited from the parent process, and could block Ctrl-C.
        weir_accept_signals()
        var number: UInt8 = 0
        while true {
            let count = unsafe read(self.descriptor, &number, 1)
            if count < 0 && errno == EINTR { continue }
            guard count == 1 else { break }
            self.onSignal(Int32(number) == SIGINT ? .interrupt : .terminate)
        }
        close(self.descriptor)
    }
}
