internal import Environment
internal import Locks
package import Platform

/// The connection to a Python process, which is an `AttachedProcess` outside a simulation.
package protocol PythonTransport: AnyObject {
    var isReadable: Bool { get }

    /// Kills the process, and returns how it has ended, as the predicate of a sentence.
    func end() -> String

    func send(
        _ bytes: UnsafeRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(AttachedProcess.Interruption)

    func receive(
        into bytes: UnsafeMutableRawBufferPointer,
        silenceMilliseconds: Int64,
        isCancelled: () -> Bool
    ) throws(AttachedProcess.Interruption)
}

extension AttachedProcess: PythonTransport {}

/// The place at which Python processes start, so that a simulation can replace them with a model.
package enum PythonLauncher {
    private struct Substitute {
        let start: @Sendable () -> any PythonTransport
    }

    private static let substitute = Mutex<Substitute?>(nil)

    package static func substituteProcesses(_ start: @escaping @Sendable () -> any PythonTransport) {
        self.substitute.withLock { $0 = Substitute(start: start) }
    }

    static func start(_ interpreter: String) throws(EnvironmentError) -> any PythonTransport {
        if let substitute = self.substitute.withLock({ $0 }) { return substitute.start() }
        // With -P, the working directory supplies no modules.
        return try AttachedProcess(interpreter, arguments: ["-P", "-u", "-c", PythonPackage.bootstrap])
    }
}
