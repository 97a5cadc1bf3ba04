internal import Locks
internal import Platform
package import PythonProtocol
internal import SimulationSwitch
internal import WireFormat

/// The process that has last examined some code, which a job may adopt instead of importing everything again.
///
/// Isolation: any thread.
package enum SpareChild {
    /// The time after which a process that no job has adopted is ended.
    private static let waitingMilliseconds: Int64 = 2_000

    private final class Slot: Sendable {
        let spare = Mutex<(files: String, child: PythonChild, wakeup: Wakeup)?>(nil)
    }

    private static let slot = ProcessLocal { Slot() }

    /// Sends a request that imports code but constructs nothing, and keeps the process for a moment.
    package static func examine(_ code: PythonCode, operation: String) throws(PythonFailure) -> PythonReply {
        let child: PythonChild = try self.adoptOrStart(code)
        let request = JSONValue(["op": .string(operation), "target": .string(code.target)])
        let reply: PythonReply = try child.request(request, timeoutMilliseconds: PythonChild.loadingMilliseconds)
        let (wakeup, slot): (Wakeup, Slot) = (Wakeup(), self.slot.value)
        slot.spare.withLock { exchange(&$0, with: (code.files, child, wakeup)) }?.wakeup.signal()
        let discard: @Sendable () -> Void = { _ = slot.spare.withLock { $0?.wakeup === wakeup ? $0.take() : nil } }
        do {
            try DetachedThread.start(name: "py-spare") {
                wakeup.wait(milliseconds: self.waitingMilliseconds)
                discard()
            }
        } catch {
            discard()
        }
        return reply
    }

    /// Returns the spare process if it has the same files, and otherwise a new one.
    package static func adoptOrStart(
        _ code: PythonCode,
        isInterrupted: @escaping @Sendable () -> Bool = { false }
    ) throws(PythonFailure) -> PythonChild {
        let found = self.slot.value.spare.withLock { $0?.files == code.files ? $0.take() : nil }
        found?.wakeup.signal()
        guard let child = found?.child, child.isUsable else {
            return try PythonChild(code, isInterrupted: isInterrupted)
        }
        child.isInterrupted = isInterrupted
        return child
    }
}
