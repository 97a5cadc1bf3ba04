internal import ClusterCore

/// The client sessions, which retain the outcomes of requests that may be retried.
struct DataSessions: Sendable {
    struct Session: Sendable {
        let birth: IdempotencyKey

        /// The idle timeout, after which the session expires unless it is renewed.
        let milliseconds: Int64

        /// The lowest request number whose outcome the client has not yet received.
        var firstOpen: UInt64 = 1
        var outcomes: [UInt64: DataOutcome] = [:]
        var outcomeBytes = 0
    }

    static let sessionsLimit = 65_536

    /// The maximum number of unacknowledged outcomes in a session.
    ///
    /// `outcomeBytesLimit` limits their size.
    static let openLimit: UInt64 = 1_024
    static let outcomeBytesLimit = 16 << 20

    private(set) var sessions: [SessionID: Session] = [:]
    private var births: [IdempotencyKey: SessionID] = [:]
    private(set) var timetable = Timetable()

    mutating func open(_ birth: IdempotencyKey, milliseconds: Int64, at index: UInt64) -> DataOutcome {
        if let known = self.births[birth] { return .opened(known) }
        guard self.sessions.count < Self.sessionsLimit else { return .full }
        let id = SessionID(rawValue: index)
        self.sessions[id] = Session(birth: birth, milliseconds: milliseconds)
        self.births[birth] = id
        self.timetable.set(.session(id), after: milliseconds, stamp: Stamp(index: index, change: 0))
        return .opened(id)
    }

    mutating func renew(_ id: SessionID, at index: UInt64) -> DataOutcome {
        guard let session = self.sessions[id] else { return .noSession }
        self.timetable.set(.session(id), after: session.milliseconds, stamp: Stamp(index: index, change: 0))
        return .opened(id)
    }

    mutating func close(_ id: SessionID) -> DataOutcome {
        guard let session = self.sessions.removeValue(forKey: id) else { return .noSession }
        self.births[session.birth] = nil
        self.timetable.remove(.session(id))
        return .opened(id)
    }

    mutating func expire(seen: UInt64, now: Int64) {
        self.timetable.start(through: seen, now: now)
        while case .session(let id) = self.timetable.takeDue(now: now) { _ = self.close(id) }
    }

    /// Returns the outcome to report for a request that must not be executed, such as a duplicate.
    ///
    /// Returns nil if the request should be executed.
    mutating func outcome(of request: SessionRequest) -> DataOutcome? {
        guard self.sessions[request.session] != nil else { return .noSession }
        self.forget(before: request.firstOpen, of: request.session)
        guard let session = self.sessions[request.session], request.number >= session.firstOpen else { return .stale }
        if let known = session.outcomes[request.number] { return known }
        let hasCapacity =
            request.number - session.firstOpen < Self.openLimit && session.outcomeBytes < Self.outcomeBytesLimit
        return hasCapacity ? nil : .tooManyOpen
    }

    private mutating func forget(before number: UInt64, of id: SessionID) {
        guard let first = self.sessions[id]?.firstOpen, number > first else { return }
        // Iterate over the stored outcomes rather than the number range, because a client may send an arbitrarily large
        // number.
        let gone = self.sessions[id]?.outcomes.keys.filter { $0 < number } ?? []
        for request in gone {
            let outcome = self.sessions[id]?.outcomes.removeValue(forKey: request)
            self.sessions[id]?.outcomeBytes -= outcome?.byteCount ?? 0
        }
        self.sessions[id]?.firstOpen = number
    }

    mutating func remember(_ outcome: DataOutcome, of request: SessionRequest) {
        self.sessions[request.session]?.outcomes[request.number] = outcome
        self.sessions[request.session]?.outcomeBytes += outcome.byteCount
    }

    mutating func restore(_ id: SessionID, _ session: Session, _ deadline: Timetable.Deadline) {
        self.sessions[id] = session
        self.births[session.birth] = id
        self.timetable.insert(deadline, at: .session(id))
    }
}

extension DataOutcome {
    /// The approximate memory size of the outcome.
    var byteCount: Int {
        guard case .done(_, let items) = self else { return DataStore.overheadBytes }
        return items.reduce(DataStore.overheadBytes) { $0 + ($1?.content.count ?? 0) + DataStore.overheadBytes }
    }
}
