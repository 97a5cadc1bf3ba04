internal import FluentSyntax

/// Operations that start, suspend and finish receive clauses.
extension ActorShard {
    /// The fixed overhead, in evaluation steps, that each message is charged against the round's budget in addition to
    /// the steps of its clause.
    static var messageSteps: Int { 32 }

    static var sparesLimit: Int { 64 }

    /// Delivers a message to an existing actor, even if direct delivery to it is paused.
    ///
    /// Returns nil if the caller needs to take no further action.
    package mutating func give(_ content: [UInt8], to actor: TransientID, isTraced: Bool) -> ClauseOutcome? {
        guard let slot = self.cells.slot(of: actor) else { return nil }
        return actor.withName { name in
            content.withBytes { self.call(slot, name, $0, isTraced: isTraced) }
        }
    }

    /// Resumes an actor's suspended clause.
    ///
    /// Returns nil if the caller needs to take no further action.
    package mutating func resume(
        _ clause: WaitingClause,
        of actor: TransientID,
        with event: ClauseEvent
    ) -> ClauseOutcome? {
        guard let slot = self.cells.slot(of: actor) else { return nil }
        // The clause resumes with the code that it started with, even if the program has added definitions since.
        let isCurrent = clause.machine.program === self.actors.program
        self.exchangeMachine(with: clause)
        self.machine.host.event = event
        let before = self.machine.workspace.allStepsLeft
        let outcome: ClauseOutcome?
        do throws(EvaluationError) {
            outcome = self.end(slot, isTaken: try self.machine.runToEnd().isTruthy, since: before)
        } catch {
            self.stepsLeft -= Self.messageSteps + before - self.machine.workspace.allStepsLeft
            guard let wait = self.machine.host.wait.take() else {
                defer { self.exchangeMachine(with: clause) }
                return self.failure(error)
            }
            return self.suspend(for: wait, in: clause)
        }
        if !isCurrent {
            self.exchangeMachine(with: clause)
        } else if self.spares.count < Self.sparesLimit {
            self.spares.append(clause)
        }
        return outcome
    }

    @inline(__always)
    mutating func call(_ slot: Int, _ name: ActorName, _ content: Bytes, isTraced: Bool) -> ClauseOutcome? {
        self.messageCount &+= 1
        self.machine.beginRecord()
        do throws(EvaluationError) {
            // Copy the inputs, because a suspended clause outlives the queue.
            let key = try Self.copy(name.key, to: &self.machine.workspace.arena)
            var stored: Value?
            self.cells.slots[slot].state.withBytes {
                stored = self.machine.workspace.arena.makeText(.string, copying: $0)
            }
            let state = try Self.decode(stored?.text, in: &self.machine.workspace.arena)
            let text = try Self.copy(NumberedReply.message(in: content), to: &self.machine.workspace.arena)
            let message = try Self.decode(text, in: &self.machine.workspace.arena)
            self.machine.host.begin(name.type, key: key, state: state, isTraced: isTraced)
            let taken = try self.machine.call(self.actors.functions[name.type].receive, state, message)
            return self.end(slot, isTaken: taken.isTruthy, since: self.machine.workspace.limits.steps)
        } catch {
            return self.interrupted(by: error)
        }
    }

    @inline(never)
    private mutating func interrupted(by error: EvaluationError) -> ClauseOutcome {
        self.stepsLeft -= Self.messageSteps + self.setting.limits.steps - self.machine.workspace.allStepsLeft
        guard let wait = self.machine.host.wait.take() else { return self.failure(error) }
        let spare = self.spares.popLast() ?? WaitingClause(Self.makeMachine(self.actors, self.setting))
        return self.suspend(for: wait, in: spare)
    }

    private mutating func failure(_ error: EvaluationError) -> ClauseOutcome {
        (self.machine.host.event, self.machine.host.base.work) = (nil, nil)
        self.machine.host.caller.abandon(on: self.machine.host.environment, because: error.code.message)
        return .failed(error, value: self.machine.encoding(of: error))
    }

    /// Suspends the running clause.
    ///
    /// The clause keeps the machine, and the shard continues with the machine of `spare`.
    private mutating func suspend(for wait: ClauseWait, in spare: WaitingClause) -> ClauseOutcome {
        let effects = self.machine.host.takeClauseEffects(isTaken: true)
        self.exchangeMachine(with: spare)
        return .waits(effects, for: wait, spare)
    }

    @inline(__always)
    private mutating func end(_ slot: Int, isTaken: Bool, since steps: Int) -> ClauseOutcome? {
        let byteCount =
            self.machine.workspace.arena.usedBytes &+ self.machine.host.messages.rows.count
            &+ self.machine.host.replyBytes
        self.stepsLeft &-= Self.messageSteps &+ steps &- self.machine.workspace.allStepsLeft &+ byteCount >> 4
        let state = self.machine.host.newState.bytes
        if state.count > 0 {
            guard self.hasCapacity || state.count <= self.cells.slots[slot].state.count else {
                return self.failure(EvaluationError(.host(message: Self.fullReason), at: SourceRange(start: 0, end: 0)))
            }
            self.cells.setState(state, at: slot)
        }
        guard isTaken, self.machine.host.isPlain else {
            return .ended(self.machine.host.takeClauseEffects(isTaken: isTaken))
        }
        self.send(self.machine.host.messages.rows.bytes)
        if !self.machine.host.replies.isEmpty { self.replies += self.machine.host.replies }
        return nil
    }

    @inline(__always)
    private static func copy(_ bytes: Bytes, to arena: inout Arena) throws(EvaluationError) -> Bytes {
        guard let copy = arena.makeText(.string, copying: bytes) else { throw self.failure(.outOfMemory, arena) }
        return copy.text
    }

    /// Decodes a value from `bytes`, which must be in the arena.
    ///
    /// If `bytes` is nil, copying them to the arena failed, and an out-of-memory error is thrown.
    @inline(__always)
    private static func decode(_ bytes: Bytes?, in arena: inout Arena) throws(EvaluationError) -> Value {
        guard let bytes else { throw self.failure(.outOfMemory, arena) }
        do throws(ValueDecodingError) { return try ValueCodec.decode(bytes, in: &arena, text: .borrowed) } catch {
            throw self.failure(error, arena)
        }
    }

    private static func failure(_ error: ValueDecodingError, _ arena: borrowing Arena) -> EvaluationError {
        let code: EvaluationError.Code =
            error == .outOfMemory
            ? .memoryLimit(bytes: Int64(arena.limitBytes)) : .host(message: "cannot decode a message: \(error)")
        return EvaluationError(code, at: SourceRange(start: 0, end: 0))
    }
}
