internal import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
internal import DequeModule
internal import Engine
internal import FluentSyntax
internal import Locks
internal import NIOCore
internal import NIOPosix
internal import Platform

/// A non-blocking reader that performs linearizable reads of the transactional store on behalf of tasks.
///
/// Isolation: any thread.
final class StoreReader: Sendable {
    typealias Completion = @Sendable (CallOutcome) -> Void

    private struct Read {
        let key: DataKey
        let deadline: Int64
        let completion: Completion
    }

    private struct State {
        /// The queued reads, at most one for each waiting task.
        var waiting = Deque<Read>()
        var queryCount = 0
    }

    private let log: any DataLog
    private let state = Mutex(State())

    /// The limit on in-flight queries.
    ///
    /// At the limit, further reads are batched into the next query.
    private static let queryLimit = 2

    /// The maximum number of rows per query, chosen so that the response fits in one message even if every row is 1
    /// MiB.
    private static let batchLimit = 48
    private static let retryDelay = TimeAmount.milliseconds(50)

    /// The maximum number of bytes that `keys` and `scan-map` may collect for one task.
    private static let scanBytesLimit = 64 << 20

    init(_ log: any DataLog) { self.log = log }

    func read(_ place: DataPlace, deadline: Int64, _ completion: @escaping Completion) {
        self.add([Read(key: place.dataKey, deadline: deadline, completion: completion)], endsQuery: false)
    }

    private func add(_ reads: [Read], endsQuery: Bool) {
        let batch = self.state.withLock { state -> [Read] in
            state.waiting.append(contentsOf: reads)
            if endsQuery { state.queryCount -= 1 }
            let count = min(state.waiting.count, Self.batchLimit)
            guard count > 0, state.queryCount < Self.queryLimit || count == Self.batchLimit else { return [] }
            state.queryCount += 1
            defer { state.waiting.removeFirst(count) }
            return Array(state.waiting.prefix(count))
        }
        guard !batch.isEmpty else { return }
        self.ask(.these(batch.map(\.key)), deadline: batch.reduce(.max) { min($0, $1.deadline) }, DataStore.theseRows) {
            result in
            self.add([], endsQuery: true)
            for (index, read) in batch.enumerated() {
                switch result {
                case .success(let rows) where rows.count == batch.count: read.completion(.value(rows[index]?.value))
                case .success: read.completion(.failure(DataCalls.unreadable))
                case .failure(let code): read.completion(.failure(code))
                }
            }
        }
    }

    /// Reads all rows of a map whose keys start with `prefix`, page by page.
    ///
    /// The rows are sorted by key, as they are for top-level code.
    func rows(
        of map: String,
        prefix: [UInt8],
        hasValues: Bool,
        deadline: Int64,
        after earlier: [(key: DataKey, value: [UInt8])] = [],
        _ completion: @escaping Completion
    ) {
        let query = DataQuery.rows(space: DataKey.space(ofMap: map), prefix: prefix, after: earlier.last?.key)
        self.ask(query, deadline: deadline, DataStore.rows) { result in
            guard case .success(let page) = result else { return result.failure.map { completion(.failure($0)) } ?? () }
            let found = earlier + page.elements.map { (key: $0.key, value: hasValues ? $0.row.value : []) }
            guard found.reduce(0, { $0 + $1.key.key.count + $1.value.count + 64 }) <= Self.scanBytesLimit else {
                let message =
                    "cannot list \(map): the result is larger than \(Self.scanBytesLimit >> 20) MiB; use scan-map with "
                    + "a prefix"
                return completion(.failure(.host(message: message)))
            }
            guard !page.isLast, !page.elements.isEmpty else {
                return completion(Self.outcome(of: found, hasValues: hasValues))
            }
            // A local log responds synchronously, so continue on an event loop to avoid recursing once per page.
            MultiThreadedEventLoopGroup.singleton.next().execute {
                self.rows(of: map, prefix: prefix, hasValues: hasValues, deadline: deadline, after: found, completion)
            }
        }
    }

    private static func outcome(of rows: [(key: DataKey, value: [UInt8])], hasValues: Bool) -> CallOutcome {
        .built { arena throws(EvaluationError.Code) in
            var values: [Value] = []
            for row in rows.sorted(by: { $0.key < $1.key }) {
                let key = try ValueCodec.value(of: Array(row.key.key), in: &arena)
                values.append(hasValues ? try arena.list([key, try ValueCodec.value(of: row.value, in: &arena)]) : key)
            }
            return try arena.list(values)
        }
    }

    /// Reads the store's current version, from which a new watch starts, and passes it to `completion`.
    func currentVersion(deadline: Int64, _ completion: @escaping Completion) {
        self.ask(.changes(space: "", after: .max), deadline: deadline, MapChanges.init) { result in
            switch result {
            case .success(let reply): completion(.changes([], through: reply.through))
            case .failure(let code): completion(.failure(code))
            }
        }
    }

    /// Runs a query, retrying transient errors until the deadline.
    private func ask<Reply>(
        _ query: DataQuery,
        deadline: Int64,
        _ decode: @escaping @Sendable ([UInt8]) throws -> Reply,
        _ completion: @escaping @Sendable (Result<Reply, EvaluationError.Code>) -> Void
    ) {
        self.log.ask(query) { result in
            switch result {
            case .success(let bytes):
                completion((try? decode(bytes)).map { .success($0) } ?? .failure(DataCalls.unreadable))
            case .failure(let error) where error.isTransient && SystemMonotonicClock().milliseconds < deadline:
                MultiThreadedEventLoopGroup.singleton.next().scheduleTask(in: Self.retryDelay) {
                    self.ask(query, deadline: deadline, decode, completion)
                }
            case .failure(let error): completion(.failure(.host(message: error.description)))
            }
        }
    }
}

extension Result {
    fileprivate var failure: Failure? { if case .failure(let failure) = self { failure } else { nil } }
}
