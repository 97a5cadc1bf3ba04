import Engine
import Linearizability

/// A reader for histories of transactions on lists.
///
/// `f` is `txn`, and the value is a list of `["append", KEY, VALUE]` and `["read", KEY, LIST]` (Jepsen calls the latter
/// `r`). A response contains the lists that were read, with null for a key to which nothing was ever appended.
struct TransactionHistoryReader {
    private(set) var history = TransactionHistory()
    private(set) var keys = ValueNumbers()
    private(set) var values = ValueCodes()
    private(set) var processes = WaitingProcesses()

    mutating func take(_ line: HistoryLine) throws(HistoryFileError) {
        if line.event == .invoke { try self.begin(line) } else { try self.end(line) }
    }

    private mutating func begin(_ line: HistoryLine) throws(HistoryFileError) {
        let operations = try self.operations(of: line)
        let process = try self.processes.ask(self.history.transactions.count, line)
        do {
            _ = try self.history.begin(operations, client: process, at: Int64(line.number))
        } catch {
            throw line.error(self.text(of: error))
        }
    }

    private mutating func end(_ line: HistoryLine) throws(HistoryFileError) {
        let number = try self.processes.reply(line)
        switch line.event {
        case .ok:
            let operations = try self.operations(of: line)
            do {
                try self.history.commit(number, operations, at: Int64(line.number))
            } catch {
                throw line.error(self.text(of: error))
            }
        case .fail: self.history.refuse(number, at: Int64(line.number))
        case .invoke, .info: break
        }
    }

    private mutating func operations(of line: HistoryLine) throws(HistoryFileError) -> [ListOperation] {
        guard line.value.has(.list) else { throw line.unknownOperation }
        let elements = line.value.elements
        var operations: [ListOperation] = []
        operations.reserveCapacity(elements.count)
        for index in 0..<elements.count {
            guard elements[index].has(.list), elements[index].count == 3 else { throw line.unknownOperation }
            let fields = elements[index].elements
            guard fields[0].isText else { throw line.unknownOperation }
            let key = try self.keys.number(of: fields[1], line)
            switch fields[0].text.string {
            case "append": operations.append(.append(try self.values.code(of: fields[2], line), key: key))
            case "read", "r":
                guard fields[2].has(.list) || fields[2].has(.nil) else { throw line.unknownOperation }
                operations.append(.read(line.event == .ok ? try self.list(fields[2], line) : nil, key: key))
            default: throw line.unknownOperation
            }
        }
        return operations
    }

    private mutating func list(_ value: Value, _ line: HistoryLine) throws(HistoryFileError) -> [Int64] {
        guard value.has(.list) else { return [] }
        let elements = value.elements
        var list: [Int64] = []
        list.reserveCapacity(elements.count)
        for index in 0..<elements.count { list.append(try self.values.code(of: elements[index], line)) }
        return list
    }

    private func text(of error: TransactionHistoryError) -> String {
        switch error {
        case .repeatedAppend(let append, let time):
            "\(self.values.text(of: append.value)) was already appended to \(self.keys.texts[append.key]) on line "
                + "\(time); append each value to a key only once, so that each value read can be matched to its append"
        case .otherOperation(let position):
            "the response does not match the invocation, starting at operation \(position + 1)"
        case .tooLarge(let limit): "more than \(limit) transactions, operations and list elements"
        }
    }
}

extension HistoryLine {
    fileprivate var unknownOperation: HistoryFileError {
        self.error("expected the value of a \"txn\" to be a list of [\"append\", KEY, VALUE] and [\"read\", KEY, LIST]")
    }
}
