internal import FluentSyntax

/// The status of a task after one time slice.
package enum TaskProgress {
    /// The task has ended.
    ///
    /// The effects are nil if the task has not sent or logged anything since it was last suspended.
    case ended(ClauseEffects?, TaskResult)
    case waits(ClauseEffects?, for: ClauseWait, WaitingClause)
    /// The task needs another time slice on a shard's thread.
    case preempted(WaitingClause)
}

/// Starting and resuming tasks.
extension ActorShard {
    /// The number of interpreter steps in a time slice.
    ///
    /// A slice takes a fraction of a millisecond.
    private static var sliceSteps: Int { 1 << 14 }

    /// The next action that the interpreter performs for a task.
    private enum Move {
        case resume
        case handle(FunctionIndex, request: Value, handler: Value, automatic: Value)
        case call(FunctionIndex, Value, Value)
        case callback(watch: Int, CallOutcome.Change)
    }

    package mutating func start(_ request: TaskRequest) -> TaskProgress {
        guard let type = self.actors.taskType, self.actors.tasks.entries.indices.contains(request.entry) else {
            return .ended(nil, TaskResult(.notStarted))
        }
        self.machine.beginRecord()
        self.machine.host.begin(
            request,
            type: type,
            home: (self.homes.itself, self.setting.number, self.setting.shardCount)
        )
        let move: Move
        do {
            move = try self.firstMove(of: request)
        } catch {
            self.machine.host.task = nil
            return .ended(nil, TaskResult(.malformed(error.message)))
        }
        return self.advance(move, in: nil)
    }

    /// Resumes a suspended task.
    ///
    /// `event` is the event that the task was waiting for, or nil if the task was preempted.
    package mutating func resume(task clause: WaitingClause, with event: ClauseEvent?) -> TaskProgress {
        self.exchangeMachine(with: clause)
        self.machine.host.event = event
        return self.advance(self.machine.host.task?.stream?.isIdle == true ? nil : .resume, in: clause)
    }

    /// Aborts a suspended task with the given outcome.
    package func abandon(task clause: WaitingClause, as outcome: TaskResult.Outcome) -> TaskResult {
        clause.machine.host.caller.abandon(on: self.machine.host.environment, because: "the request timed out")
        return clause.machine.host.task?.result(outcome) ?? TaskResult(outcome)
    }

    private mutating func firstMove(of request: TaskRequest) throws(IncomingRequest.Malformed) -> Move {
        let entry = self.actors.tasks.entries[request.entry]
        switch request.input {
        case .http(let incoming):
            let value = try incoming.value(in: &self.machine.workspace.arena)
            switch incoming.destination {
            case .handler(let index):
                return .handle(entry, request: value, handler: Value(Int64(index)), automatic: .nil)
            case .automatic(let status):
                let response = ResponseValue(.automatic, status: Value(Int64(status)), body: .nil)
                let automatic = (try? response.value(in: &self.machine.workspace.arena)) ?? .nil
                return .handle(entry, request: value, handler: .nil, automatic: automatic)
            }
        case .call(let index, let argument):
            do {
                let value = try CallOutcome.value(argument).value(in: &self.machine.workspace.arena)
                return .call(entry, Value(Int64(index)), value)
            } catch {
                throw IncomingRequest.Malformed(message: error.message(evaluating: "the argument"))
            }
        }
    }

    /// Runs the task for one time slice on the shard's interpreter.
    ///
    /// If the task's own interpreter has been swapped in, `parked` holds the shard's interpreter.
    private mutating func advance(_ first: Move?, in parked: WaitingClause?) -> TaskProgress {
        self.machine.workspace.setTimeSlice(steps: Self.sliceSteps)
        var (move, outcome) = (first, TaskResult.Outcome?.none)
        do throws(EvaluationError) {
            while outcome == nil {
                let value = try move.map { move throws(EvaluationError) in try self.perform(move) }
                (move, outcome) = try self.next(after: value)
            }
        } catch {
            let wait = self.machine.host.wait.take()
            let isPreempted = exchange(&self.machine.workspace.isPreempted, with: false)
            if wait != nil || isPreempted { return self.park(for: wait, in: parked) }
            outcome = .failed(error)
        }
        self.machine.workspace.setTimeSlice(steps: nil)
        let progress = self.machine.host.end(outcome ?? .interrupted)
        guard let parked else { return progress }
        if self.machine.program !== self.actors.program {
            self.exchangeMachine(with: parked)
        } else if self.spares.count < Self.sparesLimit {
            self.spares.append(parked)
        }
        return progress
    }

    private mutating func perform(_ move: Move) throws(EvaluationError) -> Value {
        switch move {
        case .resume: return try self.machine.runToEnd()
        case .handle(let entry, let request, let handler, let automatic):
            return try self.machine.call(entry, request, handler, automatic)
        case .call(let entry, let first, let second): return try self.machine.call(entry, first, second)
        case .callback(let index, let change):
            guard let watch = self.machine.host.task?.stream?.watches[index] else { return .nil }
            self.machine.workspace.setTimeSlice(steps: nil)
            self.machine.beginForm()
            self.machine.workspace.setTimeSlice(steps: Self.sliceSteps)
            return try self.machine.call(held: watch.function, stored: [change.key, change.value], at: watch.range)
                ?? .nil
        }
    }

    private mutating func park(for wait: ClauseWait?, in parked: WaitingClause?) -> TaskProgress {
        let clause = parked ?? self.spares.popLast() ?? WaitingClause(Self.makeMachine(self.actors, self.setting))
        var progress = TaskProgress.preempted(clause)
        switch wait {
        case nil, .thread: break
        case let wait?: progress = .waits(self.machine.host.takeTaskEffects(), for: wait, clause)
        }
        self.exchangeMachine(with: clause)
        return progress
    }

    /// Determines the task's next action or its outcome.
    ///
    /// `value` is the result of the function that has just returned, or nil if an idle stream was woken.
    private mutating func next(after value: Value?) throws(EvaluationError) -> (Move?, TaskResult.Outcome?) {
        guard let task = self.machine.host.task else { return (nil, .interrupted) }
        guard task.stream == nil, let value else { return try self.nextInStream() }
        let range = self.machine.failingRange()
        guard task.isHTTP else { return (nil, .value(try value.encoded(for: .remoteCall, "the result", at: range))) }
        let response = ResponseValue(value)
        do throws(EvaluationError.Code) {
            let outgoing = try response.outgoing(isRead: task.isRead, scratch: &self.machine.workspace.scratch)
            guard response.kind == .events, let apply = self.machine.program.stubs[.apply] else {
                return (nil, .response(outgoing))
            }
            self.machine.host.task?.stream = TaskContext.Stream(head: outgoing)
            let send = Value(.builtin, bits: UInt64(Builtin.sendEvent.rawValue))
            return (.call(apply, response.body, try self.machine.workspace.arena.list([send])), nil)
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    /// Advances an event stream by calling the next `watch-map` callback or waiting for changes.
    ///
    /// The stream ends if it watches no maps.
    private mutating func nextInStream() throws(EvaluationError) -> (Move?, TaskResult.Outcome?) {
        guard var task = self.machine.host.task.take(), var stream = task.stream.take() else {
            return (nil, .interrupted)
        }
        defer { self.machine.host.task = task }
        let range = stream.watches.first?.range ?? SourceRange(start: 0, end: 0)
        var needsHeartbeat = stream.head != nil
        switch exchange(&stream.isIdle, with: false) ? self.machine.host.takeCallOutcome() : nil {
        case .changes(let changes, let version):
            do { try stream.schedule(changes, through: version) } catch { throw EvaluationError(error, at: range) }
            needsHeartbeat = stream.pending.isEmpty
        case .failure(let code): throw EvaluationError(code, at: range)
        case .value, .built, nil: break
        }
        let due = stream.pending.popLast()
        stream.isIdle = due == nil
        task.stream = stream
        if let due { return (.callback(watch: due.watch, due.change), nil) }
        guard needsHeartbeat || !stream.watches.isEmpty else { return (nil, .streamEnded) }
        // An SSE comment line keeps proxies from closing the connection, and detects a client that has disconnected.
        let request = needsHeartbeat ? task.write(event: Array(":\n\n".utf8)) : stream.poll
        throw self.machine.host.suspension(for: .external(ExternalCall(request, deadline: .max)), at: range)
    }
}

extension TransientHost {
    fileprivate mutating func takeTaskEffects() -> ClauseEffects? {
        self.isPlain && self.sendCount == 0 ? nil : self.takeClauseEffects(isTaken: true)
    }

    fileprivate mutating func end(_ outcome: TaskResult.Outcome) -> TaskProgress {
        var effects = self.takeTaskEffects()
        if case .failed(let error) = outcome {
            self.caller.abandon(on: self.environment, because: error.code.message(evaluating: "the request"))
            (self.event, self.base.work) = (nil, nil)
            // As with a failed receive clause, outgoing messages are dropped. Log lines are kept, because they help
            // with debugging.
            var step = ActorStep(isTaken: true)
            step.lines = effects?.step.lines ?? []
            effects = ClauseEffects(step: step, rows: [], replies: [])
        }
        return .ended(effects, self.task.take()?.result(outcome) ?? TaskResult(outcome))
    }
}

extension WaitingClause {
    /// The time at which the wait times out, or `Int64.max` if it has no timeout.
    package var deadline: Int64 { self.machine.host.deadline }

    /// The deadline of the whole task, or `Int64.max` for an event stream.
    package var taskDeadline: Int64 { self.machine.host.task?.deadline ?? .max }

    /// The address at which the task receives replies, or nil if none has been assigned yet.
    package var taskAddress: TransientID? {
        self.machine.host.key.count == 0
            ? nil : TransientID(type: self.machine.host.type, key: self.machine.host.key.array)
    }
}
