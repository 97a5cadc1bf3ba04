internal import FluentSyntax

/// Operations that start, suspend and finish receive clauses.
extension ActorShard {
    /// The fixed cost of one message, in evaluation steps.
    ///
    /// It is charged to the scheduling round's budget in addition to the steps that the receive clause executes.
    static var messageSteps: Int { 32 }

    static var sparesLimit: Int { 64 }

    /// Delivers a message to an existing actor, even if direct delivery to it is paused.
    ///
    /// Returns nil if no further action is needed.
    package mutating func give(_ content: [UInt8], to actor: TransientID, isTraced: Bool) -> ClauseOutcome? {
        guard let slot = self.cells.slot(of: actor) else { return nil }
        return actor.withName { name in
            content.withBytes { self.call(slot, name, $0, isTraced: isTraced) }
        }
    }

    /// Resumes an actor's suspended clause.
    ///
    /// Returns nil if no further action is needed.
    package mutating func resume(
        _ clause: WaitingClause,
        of actor: TransientID,
        with event: ClauseEvent
    ) -> ClauseOutcome? {
        guard let slot = self.cells.slot(of: actor) else { return nil }
        // A resumed clause keeps running its original compiled code, even if the program has added definitions in the
        // meantime.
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
            // Copy the inputs, because a suspended clause outlives the queue's contents.
            let key = try Self.copy(name.key, to: &self.machine.workspace.arena)
            let text = try Self.copy(NumberedReply.message(in: content), to: &self.machine.workspace.arena)
            let cell = self.cells[slot]
            let state =
                cell.isLive || cell.stateBytes >= LiveState.minimumBytes
                ? try self.largeState(at: slot) : try self.decodedState(at: slot)
            let message = try Self.decode(text, in: &self.machine.workspace.arena)
            self.machine.host.begin(name.type, key: key, state: state, isTraced: isTraced)
            let taken = try self.machine.call(self.receivers[name.type], state, message)
            return self.end(slot, isTaken: taken.isTruthy, since: self.machine.workspace.limits.steps)
        } catch {
            return self.interrupted(by: error)
        }
    }

    @inline(__always)
    private mutating func decodedState(at slot: Int) throws(EvaluationError) -> Value {
        let copy = try Self.copy(self.cells[slot].encoding, to: &self.machine.workspace.arena)
        return try Self.decode(copy, in: &self.machine.workspace.arena)
    }

    /// Returns a large actor state.
    ///
    /// If possible, the state is cached in decoded form, and the running clause borrows its heap.
    @inline(never)
    private mutating func largeState(at slot: Int) throws(EvaluationError) -> Value {
        if !self.cells[slot].isLive {
            let before = self.machine.workspace.arena.usedBytes
            let state = try self.decodedState(at: slot)
            self.cells.makeLive(state, decodedBytes: self.machine.workspace.arena.usedBytes - before, at: slot)
            guard self.cells[slot].isLive else { return state }
        }
        let live = self.cells.useLiveState(at: slot)
        self.machine.host.live = live
        return live.value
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
        // Release the cached state only after encoding the error, because a thrown value may point into it.
        defer { (self.machine.host.live, self.machine.host.newLiveState) = (nil, nil) }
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
            guard self.mayStore(state.count, at: slot) else { return self.failureForCapacity() }
            self.cells.setState(state, at: slot)
        }
        if self.machine.host.live != nil, !self.endLiveState(at: slot) { return self.failureForCapacity() }
        guard isTaken, self.machine.host.isPlain else {
            return .ended(self.machine.host.takeClauseEffects(isTaken: isTaken))
        }
        self.send(self.machine.host.messages.rows.bytes)
        if !self.machine.host.replies.isEmpty { self.replies += self.machine.host.replies }
        return nil
    }

    @inline(__always)
    private func mayStore(_ byteCount: Int, at slot: Int) -> Bool {
        self.hasCapacity || byteCount <= self.cells[slot].stateBytes
    }

    @inline(never)
    private mutating func failureForCapacity() -> ClauseOutcome {
        self.failure(EvaluationError(.host(message: Self.fullReason), at: SourceRange(start: 0, end: 0)))
    }

    /// Reclaims the state heap that the clause borrowed, and stores the new state if it was allocated there.
    ///
    /// Returns false if the memory limit does not allow the state to grow.
    @inline(never)
    private mutating func endLiveState(at slot: Int) -> Bool {
        guard let live = self.machine.host.live.take(), let entry = self.machine.host.newLiveState.take() else {
            return true
        }
        guard self.mayStore(entry.encodedBytes, at: slot) else { return false }
        self.cells.setState(entry, in: live, at: slot)
        return true
    }

    @inline(__always)
    private static func copy(_ bytes: Bytes, to arena: inout Arena) throws(EvaluationError) -> Bytes {
        guard let memory = unsafe arena.allocate(bytes.count)?.assumingMemoryBound(to: UInt8.self) else {
            throw self.failure(.outOfMemory, arena)
        }
        unsafe bytes.copy(to: memory)
        return unsafe Bytes(start: memory, count: bytes.count)
    }

    /// Decodes a value from `bytes`, which must be in the arena.
    @inline(__always)
    private static func decode(_ bytes: Bytes, in arena: inout Arena) throws(EvaluationError) -> Value {
        if let value = ShortValueCodec.decode(bytes, in: &arena) { return value }
        do throws(ValueDecodingError) { return try ValueCodec.decode(bytes, in: &arena, text: .borrowed) } catch {
            throw self.failure(error, arena)
        }
    }

    @inline(never)
    private static func failure(_ error: ValueDecodingError, _ arena: borrowing Arena) -> EvaluationError {
        let code: EvaluationError.Code =
            error == .outOfMemory
            ? .memoryLimit(bytes: Int64(arena.limitBytes)) : .host(message: "cannot decode a message: \(error)")
        return EvaluationError(code, at: SourceRange(start: 0, end: 0))
    }
}
