package import DataCore
package import Engine
package import FluentSyntax

/// A data source from which actors read everything except their own state.
package protocol ActorSource: DataSource {
    func row(_ key: DataKey) throws(EvaluationError.Code) -> DataStore.Row?

    /// Returns one page of the keys of actors of the given type, starting after the key `last`.
    ///
    /// Only actors that have a state or pending messages are included.
    func actors(
        ofType type: String,
        of program: String,
        after last: DataKey?,
        limit: Int
    ) throws(EvaluationError.Code) -> (keys: [DataKey], isLast: Bool)
}

/// The supervision of an actor whose step has failed.
///
/// Supervision runs in the same turn as the failed step, so it takes effect exactly once.
extension ActorTurn {
    /// The maximum number of actors that are restarted while handling a single message.
    static let restartedLimit = 500

    /// Applies the decision of the actor's supervisor, escalating if necessary.
    ///
    /// Does nothing if the actor has no supervisor.
    ///
    /// `error` is the failure as encoded by ``ActorMachine/value(of:)``.
    mutating func supervise(
        _ error: [UInt8],
        _ reason: String,
        by machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) {
        let supervision = Supervision(types: self.types, supervisors: machine.supervisors)
        var child = self.address.type
        for _ in supervision.supervisors {
            guard let place = supervision.supervisor(of: child) else { break }
            let verdict = try self.verdict(of: place, on: error, by: &machine, at: moment)
            switch verdict {
            case .restart, .reset:
                if try self.restart(child, by: place, supervision, erasing: verdict == .reset, &machine, at: moment) {
                    return
                }
            case .stop: return self.stop(after: reason)
            case .escalate: break
            }
            child = supervision.supervisors[place].name
        }
        if child != self.address.type { self.stop(after: reason) }
    }

    /// Stops a failed actor; a durable one resumes with its committed state if it receives another message.
    private mutating func stop(after reason: String) {
        guard !self.isPassing, var record = self.record else { return self.end("failed: \(reason)") }
        self.end("failed: \(reason)")
        record.watchers = []
        self.record = record
        (self.isChanged, self.isRemoved) = (true, false)
    }

    private mutating func verdict(
        of supervisor: Int,
        on error: [UInt8],
        by machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) -> FailureVerdict {
        guard self.holdsAnotherFunction else { return .escalate }
        do throws(EvaluationError) {
            let (verdict, step) = try machine.judge(supervisor, self.address, error, at: moment, adding: &self.work)
            self.carryOut(step)
            return verdict
        } catch {
            guard error.code != .cancelled else { throw error }
            let name = machine.supervisors[supervisor].name
            self.note(
                "supervisor \(name) raised an error while handling a failure of \(self.address.type): "
                    + "\(error.code.message)"
            )
            return .escalate
        }
    }

    /// Restarts the actor, which affects the state of durable actors only if `erasing` is true.
    ///
    /// Returns false if the restart limit has been reached or the actor cannot start.
    private mutating func restart(
        _ child: String,
        by place: Int,
        _ supervision: Supervision,
        erasing: Bool,
        _ machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) -> Bool {
        let supervisor = supervision.supervisors[place]
        guard try self.count(moment.millisecondsSince1970, supervisor) else {
            let count = "\(supervisor.restartLimit) restarts in \(TimeSpan.text(of: supervisor.milliseconds))"
            self.note("\(supervisor.name) reached its limit of \(count) for \(self.address.type)")
            return false
        }
        do throws(EvaluationError) {
            if erasing || self.isPassing { try self.resetState(by: &machine, at: moment) }
        } catch {
            guard error.code != .cancelled else { throw error }
            self.note("\(supervisor.name) cannot restart \(self.address.type): \(error.code.message)")
            return false
        }
        // A restarted supervisor starts with an empty restart history.
        if let key = RestartHistory.key(of: child, in: self.address.program), child != self.address.type {
            self.restarts[key] = Restarts(
                version: try self.restarts(key).version,
                milliseconds: supervisor.milliseconds
            )
        }
        let kept = erasing ? [] : self.types.filter(\.isDurable).map(\.name)
        let others = supervision.restarted(with: child, by: place).filter { !kept.contains($0) }
        if !others.isEmpty { self.post(.restartOthers(others, after: nil), to: self.address) }
        return true
    }

    /// Resets the actor to its initial state.
    mutating func resetState(by machine: inout ActorMachine, at moment: ActorMoment) throws(EvaluationError) {
        guard var record = self.record else { return }
        if let first = record.first {
            record.state = first
        } else {
            record.state = try machine.initialState(of: self.type, for: self.address, at: moment)
        }
        self.cancelTimers()
        self.record = record
        (self.isChanged, self.isRemoved) = (true, false)
    }

    /// Restarts one batch of the other actors of the given types, and sends a follow-up message to restart the rest.
    mutating func restartOthers(_ types: [String], after last: DataKey?) throws(EvaluationError) {
        let transient = self.types.filter { !$0.isDurable }.map(\.name)
        self.operations += types.filter { transient.contains($0) }.compactMap {
            RestartCommand.operation(for: $0, after: self.address)
        }
        var types = types.filter { !transient.contains($0) }[...]
        var last = last
        var found: [DataKey] = []
        while let type = types.first, let source = self.source, found.count < Self.restartedLimit {
            let limit = Self.restartedLimit - found.count
            let page = try self.reading { () throws(EvaluationError.Code) in
                try source.actors(ofType: type, of: self.address.program, after: last, limit: limit)
            }
            found += page.keys
            last = page.isLast ? nil : page.keys.last
            if page.isLast || page.keys.isEmpty { types.removeFirst() }
        }
        for key in found where key != self.key {
            if let address = ActorAddress(key) { self.post(.restart, to: address) }
        }
        if !types.isEmpty { self.post(.restartOthers(Array(types), after: last), to: self.address) }
    }

    // MARK: Restart limits

    /// A supervisor's restart history, including the changes made in this turn.
    struct Restarts {
        /// The version of the row that stores the history.
        let version: UInt64
        var history = RestartHistory()

        /// The retention time of the history.
        var milliseconds: Int64
    }

    private mutating func count(_ moment: Int64, _ supervisor: ActorSupervisor) throws(EvaluationError) -> Bool {
        guard let key = RestartHistory.key(of: supervisor.name, in: self.address.program) else { return false }
        var restarts = try self.restarts(key)
        restarts.milliseconds = supervisor.milliseconds
        let counts = restarts.history.add(moment, for: supervisor)
        self.restarts[key] = restarts
        return counts
    }

    private func restarts(_ key: DataKey) throws(EvaluationError) -> Restarts {
        if let known = self.restarts[key] { return known }
        let row = try self.reading { () throws(EvaluationError.Code) in try self.source?.row(key) }
        let history = row.flatMap { try? RestartHistory($0.value) } ?? RestartHistory()
        return Restarts(version: row?.version ?? 0, history: history, milliseconds: 1)
    }

    private func reading<Result>(
        _ body: () throws(EvaluationError.Code) -> Result
    ) throws(EvaluationError) -> Result {
        do throws(EvaluationError.Code) { return try body() } catch {
            throw EvaluationError(error, at: SourceRange(start: 0, end: 0))
        }
    }
}
