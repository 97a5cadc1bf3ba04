import Engine
import Environment

/// A history of client requests to a store and their responses, as JSON lines in chronological order.
///
/// Each line is an object with `process` (any value that identifies a process), `type` (`invoke`, `ok`, `fail` or
/// `info`), `f`, `key` (any value; omitted if there is only one key) and `value`. `fail` means that the operation
/// definitely had no effect. `info`, or a missing second line, means that the outcome is unknown. The first recognised
/// `f` determines the kind of history. Lines with any other `f`, such as Jepsen's fault-injection events, are skipped
/// and counted.
struct HistoryFile: ~Copyable {
    /// The kind of object that a history describes.
    enum Form {
        case registers
        case transactions
        case queues

        /// The last part of the error message for an `f` field that is not a valid operation for this kind of history.
        var functions: String {
            switch self {
            case .registers: "is not \"read\", \"write\" or \"cas\""
            case .transactions: "is not \"txn\""
            case .queues: "is neither \"enqueue\" nor \"dequeue\""
            }
        }
    }

    /// The maximum length of a line, in bytes.
    static let lineLimit = 1 << 20

    /// The maximum number of operations on registers or queues.
    static let operationsLimit = 10_000_000

    private static let arenaLimit = 64 << 20

    private var arena = Arena(limitBytes: Self.arenaLimit)
    private var knownForm: Form?
    private(set) var registers = RegisterHistoryReader()
    private(set) var transactions = TransactionHistoryReader()
    private(set) var queues = QueueHistoryReader()

    /// The number of lines that were skipped because the checker does not support their operation.
    private(set) var skippedCount = 0

    var form: Form { self.knownForm ?? .registers }

    init() {}

    /// Processes the next line.
    ///
    /// Lines are numbered from 1.
    mutating func take(_ line: [UInt8], number: Int) throws(HistoryFileError) {
        guard line.contains(where: { $0 != UInt8(ascii: " ") && $0 != UInt8(ascii: "\r") }) else { return }
        self.arena.reset()
        try unsafe line.withUnsafeBufferPointer { bytes throws(HistoryFileError) in
            guard let start = bytes.baseAddress else { return }
            try self.take(unsafe Bytes(start: start, count: bytes.count), number: number)
        }
    }

    private mutating func take(_ line: Bytes, number: Int) throws(HistoryFileError) {
        let object: Value
        do {
            object = try JSONReader.read(line, in: &self.arena)
        } catch {
            throw HistoryFileError(line: number, reason: "\(error)")
        }
        guard let line = try HistoryLine(object, number: number), self.form(of: line) == line.function.form else {
            self.skippedCount += 1
            return
        }
        switch line.function.form {
        case .registers: try self.registers.take(line)
        case .transactions: try self.transactions.take(line)
        case .queues: try self.queues.take(line)
        }
    }

    private mutating func form(of line: HistoryLine) -> Form {
        let form = self.knownForm ?? line.function.form
        self.knownForm = form
        return form
    }
}

extension HistoryLine.Function {
    fileprivate var form: HistoryFile.Form {
        switch self {
        case .read, .write, .cas: .registers
        case .txn: .transactions
        case .enqueue, .dequeue: .queues
        }
    }
}

/// A table of the client processes in a history and their pending operations.
struct WaitingProcesses {
    /// The JSON text that identifies each process.
    private(set) var names = ValueNumbers()

    /// The index of each process's pending operation.
    private var requests: [Int: Int] = [:]

    /// Records an invocation and returns the numeric ID of the invoking process.
    ///
    /// If the process already has a pending operation, the outcome of that operation remains unknown.
    mutating func ask(_ request: Int, _ line: HistoryLine) throws(HistoryFileError) -> Int {
        let process = try self.number(of: line)
        self.requests[process] = request
        return process
    }

    /// Removes and returns the pending operation of the process that the given line names.
    mutating func reply(_ line: HistoryLine) throws(HistoryFileError) -> Int {
        let process = try self.number(of: line)
        guard let request = self.requests.removeValue(forKey: process) else {
            throw line.error("process \(self.names.texts[process]) has a response without a preceding invocation")
        }
        return request
    }

    private mutating func number(of line: HistoryLine) throws(HistoryFileError) -> Int {
        try self.names.number(of: line.process, line)
    }
}
