package import DataCore
package import Engine
package import FluentSyntax

/// Where actors read what isn't their own.
package protocol ActorSource: DataSource {
    func row(_ key: DataKey) throws(EvaluationError.Code) -> DataStore.Row?

    /// Some actors of a type that have a state or letters, behind one of them.
    func actors(
        ofType type: String,
        of program: String,
        after last: DataKey?,
        limit: Int
    ) throws(EvaluationError.Code) -> (keys: [DataKey], isLast: Bool)
}

/// What comes of an actor whose step has failed: a part of the same turn, so that it counts once.
extension ActorTurn {
    /// Actors that one letter restarts.
    static let restartedLimit = 500

    /// Does what the supervisor says, or the one above it; nothing where there is none.
    ///
    /// `error`: What ``ActorMachine/value(of:)`` said of the reason.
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
            switch try self.verdict(of: place, on: error, by: &machine, at: moment) {
            case .restart:
                if try self.restart(child, by: place, supervision, &machine, at: moment) { return }
            case .stop: return self.end("failed: \(reason)")
            case .escalate: break
            }
            child = supervision.supervisors[place].name
        }
        if child != self.address.type { self.end("failed: \(reason)") }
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
            self.note("\(name) can't decide about \(self.address.type): \(error.code.message)")
            return .escalate
        }
    }

    /// - Returns: False where there were too many restarts, or the actor can't begin.
    private mutating func restart(
        _ child: String,
        by place: Int,
        _ supervision: Supervision,
        _ machine: inout ActorMachine,
        at moment: ActorMoment
    ) throws(EvaluationError) -> Bool {
        let supervisor = supervision.supervisors[place]
        guard try self.count(moment.millisecondsSince1970, supervisor) else {
            let count = "\(supervisor.restartLimit) restarts in \(TimeSpan.text(of: supervisor.milliseconds))"
            self.note("\(supervisor.name) has no more than \(count) for \(self.address.type)")
            return false
        }
        do throws(EvaluationError) {
            try self.beginAgain(by: &machine, at: moment)
        } catch {
            guard error.code != .cancelled else { throw error }
            self.note("\(supervisor.name) can't restart \(self.address.type): \(error.code.message)")
            return false
        }
        // A supervisor that begins again has restarted nothing yet.
        if let key = RestartHistory.key(of: child, in: self.address.program), child != self.address.type {
            self.restarts[key] = Restarts(
                version: try self.restarts(key).version,
                milliseconds: supervisor.milliseconds
            )
        }
        let others = supervision.restarted(with: child, by: place)
        if !others.isEmpty { self.post(.restartOthers(others, after: nil), to: self.address) }
        return true
    }

    /// Gives the actor the state that it had first.
    mutating func beginAgain(by machine: inout ActorMachine, at moment: ActorMoment) throws(EvaluationError) {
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

    /// Lets all actors of some types begin again, but for this one: some now, and the rest with another letter.
    mutating func restartOthers(_ types: [String], after last: DataKey?) throws(EvaluationError) {
        let transient = self.types.filter { !$0.isDurable }.map(\.name)
        self.operations += types.filter { transient.contains($0) }.compactMap {
            RestartOrder.operation(for: $0, after: self.address)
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

    // MARK: Counting

    /// What a supervisor has restarted, as this turn leaves it.
    struct Restarts {
        /// Of its row.
        let version: UInt64
        var history = RestartHistory()

        /// How long it matters.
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
