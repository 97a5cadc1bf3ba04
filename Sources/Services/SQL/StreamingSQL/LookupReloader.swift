internal import Columns
internal import Locks
internal import Platform
internal import QueryPlan
internal import StreamOperators
internal import StreamQuery
internal import WorkerService

/// A background thread that reads the lookup tables of a database again, until the stream has released it.
final class LookupReloader: Sendable {
    // SAFETY: the function is called only by the reloader's thread.
    private struct Read: @unchecked Sendable {
        let perform: () throws(QueryError) -> StreamLookups
    }

    private struct State {
        var latest: (number: Int, StreamLookups)?
        var failure: QueryError?
    }

    private let state = Mutex(State())
    private let thread: WorkThread

    private static let checkMilliseconds: Int64 = 250

    init(_ perform: @escaping () throws(QueryError) -> StreamLookups) throws(QueryError) {
        do { self.thread = try WorkThread(name: "weir-lookups") } catch {
            throw QueryError("io", "cannot follow the lookup tables: \(error)")
        }
        self.thread.post { [weak self, read = Read(perform: perform)] in
            var (pace, number, lastFailed) = (ReloadPace(), 0, -1)
            let pause = Wakeup()
            while self != nil {
                pause.wait(milliseconds: Self.checkMilliseconds)
                guard self != nil, pace.begin(isDatabase: true) else { continue }
                number += 1
                do throws(QueryError) {
                    let lookups: StreamLookups = try read.perform()
                    self?.state.withLock { $0 = State(latest: (number, lookups)) }
                } catch {
                    // One read can fail because it has overlapped with the replacement of the table.
                    if exchange(&lastFailed, with: number) == number - 1 { self?.state.withLock { $0.failure = error } }
                }
                pace.end()
            }
        }
    }

    /// Returns the rows of the last read, or throws if the last two have failed, so that no row is joined with outdated ones.
    func latest() throws(QueryError) -> (number: Int, StreamLookups)? {
        let state: State = self.state.withLock { $0 }
        if let failure = state.failure { throw failure }
        return state.latest
    }
}

extension StreamLookups {
    /// Makes the lookups that read a database see its changes.
    mutating func followDatabases(
        of query: StreamQuery,
        limitBytes: Int,
        rows: @escaping (LogicalPlan) throws(QueryError) -> [ColumnBatch]
    ) throws(QueryError) {
        let followed = Set(query.lookups.indices.filter { query.lookups[$0].tables.contains(where: \.isDatabase) })
        let reloader = try LookupReloader { () throws(QueryError) in
            var results: [[ColumnBatch]] = query.lookups.map { _ in [] }
            for index in followed.sorted() { results[index] = try rows(query.lookups[index]) }
            return try StreamLookups(query, results: results, limitBytes: limitBytes)
        }
        self.reloads = (followed, { () throws(QueryError) in try reloader.latest() })
    }
}
