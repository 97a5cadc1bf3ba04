package import ConnectorKit
internal import Environment
internal import Platform
internal import Synchronization

/// A thread that performs the blocking reads of a stream's subtask, which meanwhile takes checkpoints and can stop.
///
/// One read runs at a time, and owns the objects that it captures until its result has been taken. Releasing this
/// object cancels the read without waiting for it.
///
/// Isolation: the subtask's thread.
package final class BackgroundReads<Value> {
    private let thread = ReadThread()
    private let readAhead: ReadAhead
    private let wake: @Sendable () -> Void
    private var hasThread = false

    /// Whether a read has been started whose result has not been taken.
    package private(set) var isBusy = false

    /// Creates the object, which calls `wake` whenever a read ends.
    package init(_ readAhead: ReadAhead, wake: @escaping @Sendable () -> Void) {
        (self.readAhead, self.wake) = (readAhead, wake)
    }

    deinit {
        self.thread.isClosed.store(true, ordering: .releasing)
        self.thread.wakeup.signal()
    }

    package func start(_ read: @escaping (ReadAhead) throws(ConnectorError) -> Value) throws(ConnectorError) {
        precondition(!self.isBusy, "the previous result must be taken first")
        let (thread, readAhead, wake) = (self.thread, self.readAhead, self.wake)
        do throws(EnvironmentError) {
            if !self.hasThread { try DetachedThread.start(name: "weir-read") { readAhead.run { thread.run(wake) } } }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        (self.hasThread, self.isBusy) = (true, true)
        thread.read = { () throws(ConnectorError) -> Any in try read(readAhead) }
        thread.isReading.store(true, ordering: .releasing)
        thread.wakeup.signal()
    }

    /// Returns the result of the read, or nil if it has not ended.
    package func take() throws(ConnectorError) -> Value? {
        guard !self.thread.isReading.load(ordering: .acquiring), let result = self.thread.result.take() else {
            return nil
        }
        self.isBusy = false
        return try result.get() as? Value
    }
}

// SAFETY: `isReading` determines which of the two threads may access `read` and `result`.
private final class ReadThread: @unchecked Sendable {
    let wakeup = Wakeup()
    let isClosed = Atomic(false)
    let isReading = Atomic(false)
    var read: (() throws(ConnectorError) -> Any)?
    var result: Result<Any, ConnectorError>?

    func run(_ wake: () -> Void) {
        let caller = ConnectorCaller(isCancelled: { [weak self] in self?.isClosed.load(ordering: .acquiring) ?? true })
        while !self.isClosed.load(ordering: .acquiring) {
            self.wakeup.wait()
            guard self.isReading.load(ordering: .acquiring), let read = self.read.take() else { continue }
            self.result = Result { () throws(ConnectorError) in try caller.run(read) }
            self.isReading.store(false, ordering: .releasing)
            wake()
        }
    }
}
