import Engine
import Linearizability

/// A reader for register histories.
///
/// The value of a `read` or `write` is the value read or written, and that of a `cas` is `[expected, new]`. A key that
/// was never written has the value null.
struct RegisterHistoryReader {
    /// The table that assigns a numeric ID to each value.
    ///
    /// ID 0 represents null.
    private(set) var values = ValueNumbers(["null"])
    private(set) var keys = ValueNumbers()
    private(set) var processes = WaitingProcesses()

    /// The operations read so far, with nil in place of each failed operation.
    private var recorded: [HistoryOperation?] = []

    /// The operations in order of invocation.
    ///
    /// Line numbers serve as their timestamps.
    var operations: [HistoryOperation] { self.recorded.compactMap(\.self) }

    mutating func take(_ line: HistoryLine) throws(HistoryFileError) {
        if line.event == .invoke { try self.begin(line) } else { try self.end(line) }
    }

    private mutating func begin(_ line: HistoryLine) throws(HistoryFileError) {
        guard self.recorded.count < HistoryFile.operationsLimit else {
            throw line.error("more than \(HistoryFile.operationsLimit) operations")
        }
        let action: HistoryOperation.Action
        switch line.function {
        case .write: action = .write(try self.number(of: line.value, line))
        case .cas:
            guard line.value.has(.list), line.value.count == 2 else {
                throw line.error("expected the value of a \"cas\" to be [expected, new]")
            }
            let (expected, new) = (line.value.elements[0], line.value.elements[1])
            action = .compareAndSet(
                expected: try self.number(of: expected, line),
                new: try self.number(of: new, line),
                isDone: nil
            )
        default: action = .read(nil)
        }
        let key = try self.keys.number(of: line.key, line)
        let process = try self.processes.ask(self.recorded.count, line)
        self.recorded.append(
            HistoryOperation(client: process, key: key, action: action, invokedAt: Int64(line.number))
        )
    }

    private mutating func end(_ line: HistoryLine) throws(HistoryFileError) {
        let key = try self.keys.number(of: line.key, line)
        let number = try self.processes.reply(line)
        guard var operation = self.recorded[number] else { return }
        let process = self.processes.names.texts[operation.client]
        guard operation.key == key, operation.action.name == line.function.rawValue else {
            throw line.error(
                "process \(process) received a response to a \(line.function) of key \(self.keys.texts[key]), but "
                    + "invoked a \(operation.action.name) of key \(self.keys.texts[operation.key]) on line "
                    + "\(operation.invokedAt)"
            )
        }
        if let wanted = operation.action.writtenText(self.values), !line.value.has(.nil) {
            let answered = try line.text(of: line.value)
            guard Array(answered.utf8) == Array(wanted.utf8) else {
                throw line.error(
                    "process \(process) received a response to a \(line.function) of \(answered), but invoked it with "
                        + "\(wanted) on line \(operation.invokedAt)"
                )
            }
        }
        switch (line.event, operation.action) {
        case (.ok, .read):
            operation.action = .read(try self.number(of: line.value, line))
            operation.returnedAt = Int64(line.number)
        case (.ok, .write): operation.returnedAt = Int64(line.number)
        case (.ok, .compareAndSet(let expected, let new, _)):
            operation.action = .compareAndSet(expected: expected, new: new, isDone: true)
            operation.returnedAt = Int64(line.number)
        case (.fail, _):
            self.recorded[number] = nil
            return
        default: break
        }
        self.recorded[number] = operation
    }

    private mutating func number(of value: Value, _ line: HistoryLine) throws(HistoryFileError) -> UInt32 {
        UInt32(try self.values.number(of: value, line))
    }
}

extension HistoryOperation.Action {
    /// The operation's name, as it appears in the `f` field of a history file.
    var name: String {
        switch self {
        case .read: "read"
        case .write: "write"
        case .compareAndSet: "cas"
        }
    }

    /// Returns the value of a write or compare-and-set as it appears in the history, or nil for a read.
    fileprivate func writtenText(_ values: ValueNumbers) -> String? {
        switch self {
        case .read: nil
        case .write(let value): values.texts[Int(value)]
        case .compareAndSet(let expected, let new, _): "[\(values.texts[Int(expected)]),\(values.texts[Int(new)])]"
        }
    }
}
