internal import ActorsCore
internal import DataCore
package import DataService
package import Engine
package import FluentSyntax

extension DataCalls: DataSource {
    package func firstItem(of queue: DataPlace, after number: UInt64) throws(EvaluationError.Code) -> DataItem? {
        try self.read(.firstItem(queue.dataKey, after: number)) { try DataStore.items(from: $0) }.elements.first
            .map { DataItem($0) }
    }

    /// Always returns true, because the lease is checked at commit time.
    package func mayHold(_ number: UInt64, attempt: UInt16, of queue: DataPlace) throws(EvaluationError.Code) -> Bool {
        true
    }

    package func row(at place: DataPlace) throws(EvaluationError.Code) -> DataRow? {
        try self.row(place.dataKey).map { DataRow($0) }
    }
}
