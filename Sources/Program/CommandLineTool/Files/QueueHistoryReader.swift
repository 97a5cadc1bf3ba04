import Engine
import Linearizability

/// A reader for queue histories.
///
/// An `enqueue` has a value. The response to a `dequeue` has a value, or null if the queue was empty. `key` identifies
/// the
/// queue.
struct QueueHistoryReader {
    private(set) var keys = ValueNumbers()
    private(set) var values = ValueCodes()
    private(set) var processes = WaitingProcesses()

    /// The operations read so far, with nil in place of each failed operation.
    private var recorded: [QueueOperation?] = []

    /// The line number at which each value was first enqueued, per queue.
    private var enqueues: [ListValue: Int] = [:]

    /// The operations in order of invocation.
    ///
    /// Line numbers serve as their timestamps.
    var operations: [QueueOperation] { self.recorded.compactMap(\.self) }

    mutating func take(_ line: HistoryLine) throws(HistoryFileError) {
        if line.event == .invoke { try self.begin(line) } else { try self.end(line) }
    }

    private mutating func begin(_ line: HistoryLine) throws(HistoryFileError) {
        guard self.recorded.count < HistoryFile.operationsLimit else {
            throw line.error("more than \(HistoryFile.operationsLimit) operations")
        }
        let queue = try self.keys.number(of: line.key, line)
        var action = QueueOperation.Action.dequeue(nil)
        if line.function == .enqueue {
            guard !line.value.has(.nil) else { throw line.error("expected a non-null value to enqueue") }
            let value = try self.values.code(of: line.value, line)
            if let former = self.enqueues.updateValue(line.number, forKey: ListValue(value, key: queue)) {
                throw line.error(
                    "\(self.values.text(of: value)) was already enqueued on line \(former); enqueue each value only "
                        + "once, so that each dequeue can be matched to its enqueue"
                )
            }
            action = .enqueue(value)
        }
        let process = try self.processes.ask(self.recorded.count, line)
        self.recorded.append(
            QueueOperation(client: process, queue: queue, action: action, invokedAt: Int64(line.number))
        )
    }

    private mutating func end(_ line: HistoryLine) throws(HistoryFileError) {
        let queue = try self.keys.number(of: line.key, line)
        let number = try self.processes.reply(line)
        guard var operation = self.recorded[number] else { return }
        let isDequeue = operation.action == .dequeue(nil)
        var reply = operation.action
        if !line.value.has(.nil) {
            let value = try self.values.code(of: line.value, line)
            reply = isDequeue ? .dequeue(value) : .enqueue(value)
        }
        guard operation.queue == queue, isDequeue == (line.function == .dequeue),
            isDequeue || reply == operation.action
        else {
            throw line.error("the response does not match the invocation on line \(operation.invokedAt)")
        }
        switch line.event {
        case .ok:
            operation.action = reply
            operation.returnedAt = Int64(line.number)
            self.recorded[number] = operation
        case .fail: self.recorded[number] = nil
        case .invoke, .info: break
        }
    }
}
