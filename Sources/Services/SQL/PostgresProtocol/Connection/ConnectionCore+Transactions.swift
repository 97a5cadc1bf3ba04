internal import Columns

/// A transaction, which is the scope of cursors, settings and temporary objects, and cannot write anything else.
struct Transaction {
    enum Status: Unicode.Scalar {
        case idle = "I"
        case active = "T"
        case failed = "E"
    }

    var status = Status.idle

    /// Whether the current message has several statements, which can share a cursor without `BEGIN`.
    var isImplicitBlock = false

    /// The savepoints, each of which has the backend's next mark after that of `BEGIN`.
    var savepoints: [(name: String, settings: ConnectionSettings.Values)] = []

    var isBlock: Bool { self.status != .idle || self.isImplicitBlock }

    func admit(_ statement: SessionStatement) throws(QueryError) {
        guard self.status == .failed, !statement.isAllowedAfterFailure else { return }
        throw QueryError(state: .failedTransaction, "the current transaction is aborted", help: "end it with ROLLBACK")
    }

    static func required(by subject: String) -> QueryError {
        QueryError(state: .noTransaction, "\(subject) can be used only in a transaction", help: "start one with BEGIN")
    }

    static func forbidden(for command: String) -> QueryError {
        let help = "enable autocommit in the client, or run COMMIT first"
        return QueryError(state: .activeTransaction, "\(command) cannot run inside a transaction", help: help)
    }
}

extension ConnectionCore {
    func begin(_ modes: [SessionStatement.Assignment]) throws(QueryError) {
        if self.transaction.status != .idle { self.warn(.activeTransaction, "a transaction is already in progress") }
        self.settings.beginTransaction()
        for (name, value) in modes { try self.settings.set(name, to: value, isLocal: true) }
        if self.transaction.status == .idle { try self.backend.addMark() }
        self.transaction.status = .active
        self.passModes()
    }

    /// Tells the engine about the settings that it cannot derive from their values.
    func passModes() {
        let holds = self.transaction.status != .idle && self.settings["transaction_isolation"] == "repeatable read"
        self.backend.adopt(holdsSnapshots: holds, hasChosenDialect: self.settings.hasChosenDialect)
    }

    /// Runs `COMMIT` or `ROLLBACK`, and returns the one that took effect.
    func end(commits: Bool, chains: Bool) throws(QueryError) -> String {
        if self.transaction.status == .idle {
            guard !chains else { throw Transaction.required(by: "AND CHAIN") }
            self.warn(.noTransaction, "no transaction is in progress")
        }
        let commits = commits && self.transaction.status != .failed
        let modes = ["transaction_read_only", "transaction_isolation"].map { ($0, self.settings[$0]) }
        self.endTransaction(commits: commits)
        if chains { try self.begin(modes) }
        return commits ? "COMMIT" : "ROLLBACK"
    }

    func endTransaction(commits: Bool) {
        if self.transaction.status != .idle {
            if !commits { self.backend.rollBack(toMark: 0) }
            self.backend.removeMarks(from: 0)
        }
        self.portals.removeAll { $0.portal.depth != nil && !(commits && $0.portal.isHeld) }
        for entry in self.portals { entry.portal.depth = nil }
        self.settings.endTransaction(commits: commits)
        self.transaction = Transaction()
        self.passModes()
    }

    func addSavepoint(_ name: String) throws(QueryError) {
        guard self.transaction.status != .idle else { throw Transaction.required(by: "a savepoint") }
        guard self.transaction.savepoints.count < ProtocolLimits.savepoints else {
            throw .tooMany("savepoints", ProtocolLimits.savepoints, help: "release some of them")
        }
        self.settings.isIsolationFixed = true
        try self.backend.addMark()
        self.transaction.savepoints.append((name, self.settings.values))
    }

    func releaseSavepoint(_ name: String) throws(QueryError) {
        let index = try self.savepoint(name)
        self.transaction.savepoints.removeSubrange(index...)
        self.backend.removeMarks(from: index + 1)
        for entry in self.portals { entry.portal.depth = entry.portal.depth.map { min($0, index) } }
    }

    func rollBack(to name: String) throws(QueryError) {
        let index = try self.savepoint(name)
        self.transaction.savepoints.removeSubrange((index + 1)...)
        self.backend.rollBack(toMark: index + 1)
        self.backend.removeMarks(from: index + 2)
        self.settings.restore(self.transaction.savepoints[index].settings)
        self.portals.removeAll { ($0.portal.depth ?? 0) > index }
        self.transaction.status = .active
    }

    private func savepoint(_ name: String) throws(QueryError) -> Int {
        guard self.transaction.status != .idle else { throw Transaction.required(by: "a savepoint") }
        if let index = self.transaction.savepoints.lastIndex(where: { $0.name == name }) { return index }
        throw QueryError(state: .unknownSavepoint, "savepoint \"\(name)\" does not exist")
    }
}
