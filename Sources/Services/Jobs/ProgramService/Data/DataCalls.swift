internal import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import Platform

/// Asks for exact data, and has them changed, for the thread of a program: what fails for now is tried again for a while.
struct DataCalls: DataSource {
    let log: any DataLog
    let timeoutMilliseconds: Int64
    let isCancelled: @Sendable () -> Bool
    private let deadline: Duration

    private static let pauseMilliseconds: Int64 = 50

    /// A year: for what waits as long as the program is wanted.
    static let unlimited: Int64 = 366 * 86_400_000

    init(
        _ log: any DataLog,
        timeoutMilliseconds: Int64 = DataCalls.unlimited,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.log = log
        self.timeoutMilliseconds = timeoutMilliseconds
        self.isCancelled = isCancelled
        self.deadline = log.now + .milliseconds(timeoutMilliseconds)
    }

    var isOver: Bool { self.log.now >= self.deadline }
    var millisecondsLeft: Int64 { Int64(max(0, (self.deadline - self.log.now) / .milliseconds(1)).rounded(.up)) }

    static let unreadable = EvaluationError.Code.host(
        message: "can't read the answer of the cluster: run the same weir everywhere"
    )

    static let doubt = EvaluationError.Code.host(
        message:
            "can't say whether it was done: the cluster hasn't answered in time; it counts once or not at all, so read "
            + "before you write again; a longer :timeout, and all nodes in --server, outlast the loss of one"
    )

    /// Why a transaction that can't conflict wasn't done.
    static func refusal(_ outcome: DataOutcome) -> EvaluationError.Code {
        guard outcome == .full else { return self.unreadable }
        return .host(
            message: "can't write: a map, a queue or the actors of a program may take 1 GiB, and all together 8 GiB; "
                + "remove something, give entries a :ttl, or send no faster than actors work"
        )
    }

    func firstItem(of queue: DataPlace, after number: UInt64) throws(EvaluationError.Code) -> DataItem? {
        try self.read(.firstItem(queue.dataKey, after: number)) { try DataStore.items(from: $0) }.elements.first
            .map { DataItem($0) }
    }

    /// Whoever commits finds out.
    func mayHold(_ number: UInt64, attempt: UInt16, of queue: DataPlace) throws(EvaluationError.Code) -> Bool { true }

    func row(at place: DataPlace) throws(EvaluationError.Code) -> DataRow? {
        try self.row(place.dataKey).map { DataRow($0) }
    }

    func row(_ key: DataKey) throws(EvaluationError.Code) -> DataStore.Row? {
        try self.read(.row(key)) { try DataStore.row(from: $0) }
    }

    /// The rows of a space whose keys begin so, in no certain order; a page at a time is of one moment.
    func rows(
        in space: String,
        prefix: [UInt8] = []
    ) throws(EvaluationError.Code) -> [(key: DataKey, row: DataStore.Row)] {
        try self.pages({ .rows(space: space, prefix: prefix, after: $0?.key) }, { try DataStore.rows(from: $0) })
    }

    /// The queues of a space that have free items.
    func queues(in space: String) throws(EvaluationError.Code) -> [DataKey] {
        try self.pages({ .queues(space: space, after: $0) }, { try DataStore.queues(from: $0) })
    }

    private func pages<Element>(
        _ query: (_ last: Element?) -> DataQuery,
        _ read: ([UInt8]) throws -> DataPage<Element>
    ) throws(EvaluationError.Code) -> [Element] {
        var found: [Element] = []
        while true {
            let page = try self.read(query(found.last), read)
            found += page.elements
            if page.isLast || page.elements.isEmpty { return found }
        }
    }

    /// The answer to a question.
    func read<Answer>(
        _ query: DataQuery,
        _ read: ([UInt8]) throws -> Answer
    ) throws(EvaluationError.Code) -> Answer {
        let answer = try self.asking { () throws(ClusterError) in try self.log.askAndWait(query) }
        do { return try read(answer) } catch { throw Self.unreadable }
    }

    /// Has a transaction carried out; where an answer is lost, it is sent again.
    ///
    /// - Returns: What the last copy came to.
    func commit(_ transaction: DataTransaction) throws(EvaluationError.Code) -> DataOutcome {
        try self.asking { () throws(ClusterError) in try self.log.commitAndWait(transaction) }
    }

    /// Tries again what fails for now, and so must do no harm twice.
    func asking<Answer>(_ body: () throws(ClusterError) -> Answer) throws(EvaluationError.Code) -> Answer {
        var isInDoubt = false
        while true {
            if self.isCancelled() { throw .cancelled }
            do throws(ClusterError) { return try body() } catch {
                // Once it may have been done, no other failure says that it wasn't.
                isInDoubt = isInDoubt || error == .unknownOutcome
                guard error.isPassing, !self.isOver else {
                    throw isInDoubt ? Self.doubt : .host(message: error.description)
                }
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
            }
        }
    }
}
