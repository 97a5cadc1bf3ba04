package import DataCore
package import Engine

/// The ``DataStore`` keys for the data that program functions access.
extension DataPlace {
    package var dataKey: DataKey {
        let key =
            switch self {
            case .entry(let map, let key): DataKey(map: map, key)
            case .queue(let name): DataKey(queue: name)
            case .failures(let name): DataKey(failuresOf: name)
            case .lock(let name): DataKey(lock: name)
            }
        guard let key else { preconditionFailure("valid names and keys always fit in a store key") }
        return key
    }
}

extension DataRow {
    package init(_ row: DataStore.Row) { self.init(value: row.value, version: row.version) }
}

extension DataItem {
    package init(_ item: QueueItem) {
        self.init(number: item.number, content: item.content, attempt: item.attempt)
    }
}

/// The conversion of a function's reads and writes into the parts of a ``DataTransaction``.
extension DataWork {
    package var transactionReads: [DataTransaction.Read] {
        self.reads.compactMap { read in
            guard case .row(let place, let version) = read else { return nil }
            return DataTransaction.Read(place.dataKey, version: version)
        }
    }

    var transaction: DataTransaction {
        let operations = self.transactionChecks + self.transactionOperations
        var transaction = DataTransaction(reads: self.transactionReads, operations: operations)
        transaction.priority = self.retry.flatMap {
            DataTransaction.Priority(owner: $0.owner, attempt: $0.attempt, elapsedMilliseconds: $0.elapsedMilliseconds)
        }
        return transaction
    }

    /// The queue reads, expressed as read-only condition checks.
    package var transactionChecks: [DataTransaction.Operation] {
        self.reads.compactMap { read in
            guard case .item(let queue, let after, let number) = read else { return nil }
            return .expect(queue.dataKey, after: after, number: number)
        }
    }

    package var transactionOperations: [DataTransaction.Operation] {
        self.operations.map { operation in
            switch operation {
            case .set(let place, let value, let milliseconds): .set(place.dataKey, value, milliseconds: milliseconds)
            case .replace(let place, let value): .replace(place.dataKey, value)
            case .remove(let place): .remove(place.dataKey)
            case .append(let queue, let content): .append(queue.dataKey, content, milliseconds: 0)
            case .take(let queue, let number, let attempt), .finish(let queue, let number, let attempt):
                .take(queue.dataKey, number: number, attempt: attempt)
            }
        }
    }
}
