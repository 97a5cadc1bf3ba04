import Engine

/// An error in a line of a history.
struct HistoryFileError: Error, Hashable, Sendable, CustomStringConvertible {
    let line: Int
    let reason: String

    var description: String { "line \(self.line): \(self.reason)" }
}

/// A parsed line of a history file.
///
/// Its values are valid only while the line is being processed.
struct HistoryLine {
    enum Event: String {
        /// A process invokes an operation.
        case invoke
        case ok
        /// The operation definitely had no effect.
        case fail
        /// The outcome is unknown.
        case info
    }

    /// The kind of operation.
    enum Function: String {
        case read, write, cas
        case txn
        case enqueue, dequeue
    }

    let number: Int
    let event: Event
    let function: Function
    let process: Value
    let key: Value
    let value: Value

    /// Parses a line, or returns nil if the checker does not support its operation.
    init?(_ object: Value, number: Int) throws(HistoryFileError) {
        guard object.has(.map) else { throw HistoryFileError(line: number, reason: "expected an object") }
        var (process, event, function): (Value?, Value?, Value?)
        var (key, value) = (Value.nil, Value.nil)
        let pairs = object.pairs
        for index in 0..<object.count {
            let field = pairs[2 * index + 1]
            switch pairs[2 * index].text.string {
            case "process": process = field
            case "type": event = field
            case "f": function = field
            case "key": key = field
            case "value": value = field
            default: break
            }
        }
        guard let process else {
            throw HistoryFileError(line: number, reason: "expected a field \"process\" that identifies the client")
        }
        guard let event, event.isText, let event = Event(rawValue: event.text.string) else {
            throw HistoryFileError(
                line: number,
                reason: "expected a field \"type\" that is \"invoke\", \"ok\", \"fail\" or \"info\""
            )
        }
        guard let function, function.isText else {
            throw HistoryFileError(
                line: number,
                reason:
                    "expected a field \"f\" that is \"read\", \"write\", \"cas\", \"txn\", \"enqueue\" or \"dequeue\""
            )
        }
        guard let function = Function(rawValue: function.text.string) else { return nil }
        self.number = number
        self.event = event
        self.function = function
        self.process = process
        self.key = key
        self.value = value
    }

    func error(_ reason: String) -> HistoryFileError { HistoryFileError(line: self.number, reason: reason) }

    /// Returns the JSON text of a value.
    ///
    /// Equal values have equal text.
    func text(of value: Value) throws(HistoryFileError) -> String {
        var buffer = ByteBuffer()
        var json = ValueJSON(byteLimit: HistoryFile.lineLimit)
        do {
            try json.append(value, to: &buffer)
        } catch {
            throw self.error("a value is too large")
        }
        return buffer.bytes.string
    }
}
