internal import CPlatform
package import Environment
private import Glibc
internal import SimulationSwitch

/// A child process of another program, which exchanges messages with this process and cannot outlive it.
///
/// The child has a socket as descriptor 3, and its output goes to this process's standard error.
///
/// Isolation: one thread at a time.
package final class AttachedProcess {
    /// The reason why a transfer has ended early.
    package enum Interruption: Error {
        case closed
        case silent
        case cancelled
    }

    private static let pollMilliseconds: Int32 = 50

    private let identifier: Int32
    private let socket: Int32

    /// The pipe whose closing makes the kernel kill the child's process group, even after SIGKILL of this process.
    private let lifeline: Int32
    private var ending: String?

    /// Starts `path`, which is searched on the PATH unless it contains a slash.
    package init(_ path: String, arguments: [String]) throws(EnvironmentError) {
        guard OperatingSystem.simulated == nil else { throw .system("start the program '\(path)'", code: ENOSYS) }
        var pointers = unsafe ([path] + arguments).map { unsafe strdup($0) } + [nil]
        defer { for index in unsafe pointers.indices { unsafe free(pointers[index]) } }
        var (identifier, socket, lifeline): (Int32, Int32, Int32) = (0, -1, -1)
        let code: Int32 = unsafe weir_start_attached(path, &pointers, &identifier, &socket, &lifeline)
        guard code == 0 else { throw .system("start the program '\(path)'", code: code) }
        (self.identifier, self.socket, self.lifeline) = (identifier, socket, lifeline)
    }

    deinit {
        _ = self.end()
        close(self.socket)
        close(self.lifeline)
    }

    /// Kills the child and its own children, and returns how it has ended, as the predicate of a sentence.
    package func end() -> String {
        if let ending { return ending }
        kill(-self.identifier, SIGKILL)
        var status: Int32 = 0
        while unsafe waitpid(self.identifier, &status, 0) < 0, errno == EINTR {}
        self.ending = ChildProcess.text(ofStatus: status)
        return ChildProcess.text(ofStatus: status)
    }

    /// Whether the child has closed its socket or has written to it, which an idle child never does.
    package var isReadable: Bool {
        var request = pollfd(fd: self.socket, events: Int16(POLLIN), revents: 0)
        return unsafe poll(&request, 1, 0) != 0
    }

    package func send(
        _ bytes: UnsafeRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(Interruption) {
        try self.transfer(bytes.count, POLLOUT, silenceMilliseconds, isCancelled) { done in
            let flags = Int32(MSG_NOSIGNAL | MSG_DONTWAIT)
            return unsafe Glibc.send(self.socket, bytes.baseAddress?.advanced(by: done), bytes.count - done, flags)
        }
    }

    package func receive(
        into bytes: UnsafeMutableRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(Interruption) {
        try self.transfer(bytes.count, POLLIN, silenceMilliseconds, isCancelled) { done in
            unsafe recv(self.socket, bytes.baseAddress?.advanced(by: done), bytes.count - done, Int32(MSG_DONTWAIT))
        }
    }

    private func transfer(
        _ count: Int,
        _ event: Int32,
        _ silenceMilliseconds: Int64,
        _ isCancelled: () -> Bool,
        step: (_ done: Int) -> Int
    ) throws(Interruption) {
        // Counting polls instead of reading a clock ignores the time for which this process was stopped.
        var (done, silent): (Int, Int64) = (0, 0)
        while done < count {
            let added: Int = step(done)
            if added > 0 {
                (done, silent) = (done + added, 0)
                continue
            }
            guard added < 0, errno == EAGAIN || errno == EINTR else { throw .closed }
            guard !isCancelled() else { throw .cancelled }
            guard silent < silenceMilliseconds else { throw .silent }
            var request = pollfd(fd: self.socket, events: Int16(event), revents: 0)
            if unsafe poll(&request, 1, Self.pollMilliseconds) == 0 { silent += Int64(Self.pollMilliseconds) }
        }
    }
}
