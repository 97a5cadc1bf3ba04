internal import Engine
internal import Environment
internal import EventualCore
internal import FluentSyntax
internal import Locks
internal import Platform

/// The background thread that runs the replica's steps and performs their effects.
extension LocalEventualStore {
    /// The batching interval for local writes, which lets many writes share one disk sync and one message.
    private static var batchMilliseconds: Int64 { 20 }
    private static var retryMilliseconds: Int64 { 200 }

    private struct Step {
        var output: EventualReplica.Output
        var flushes: [Waiter] = []
        var waiters: [(waiter: Waiter, reply: Reply)] = []
        var deadline: Int64
        var liveBytes: Int
        var isLast: Bool

        /// Whether the step contains the last part of a snapshot.
        var endsCompaction = false
    }

    func run(_ restored: EventualLog?) {
        var log = restored
        var snapshot: EventualReplica.SnapshotCursor?
        while true {
            let step = self.step(snapshot: &snapshot)
            for (waiter, reply) in step.waiters { waiter.resume(reply) }
            for warning in step.output.warnings { self.configuration.warn(warning) }
            let isStored = self.retrying(step.flushes) { () throws(EnvironmentError) in
                try log?.append(
                    step.output.records,
                    syncs: step.output.needsSync || step.isLast || !step.flushes.isEmpty
                )
            }
            guard isStored else { return }
            for flush in step.flushes { flush.resume(.success([])) }
            self.send(step.output)
            guard !step.isLast else { return }
            let needsCompaction = snapshot == nil && log?.needsCompaction(liveBytes: step.liveBytes) == true
            if step.endsCompaction {
                guard self.retrying([], { () throws(EnvironmentError) in try log?.endCompaction() }) else { return }
            } else if needsCompaction {
                guard self.retrying([], { () throws(EnvironmentError) in try log?.beginCompaction() }) else { return }
                snapshot = EventualReplica.SnapshotCursor()
            }
            if snapshot == nil { self.wait(until: step.deadline) }
        }
    }

    private func step(snapshot: inout EventualReplica.SnapshotCursor?) -> Step {
        var cursor = snapshot
        defer { snapshot = cursor }
        return self.state.withLock { state in
            let inputs = exchange(&state.inputs, with: []) + (state.isClosed ? [.stop] : [])
            state.inputBytes = 0
            let output = state.replica.step(inputs, at: self.moment)
            var step = Step(
                output: output,
                deadline: state.replica.deadline,
                liveBytes: state.replica.byteCount,
                isLast: state.isClosed
            )
            state.openRequestCount -= output.replies.count
            for (request, reply) in output.replies {
                if let waiter = state.waiters.removeValue(forKey: request) { step.waiters.append((waiter, reply)) }
            }
            step.flushes = exchange(&state.flushes, with: [])
            if var next = cursor {
                let part = state.replica.snapshot(from: &next)
                step.output.records += part ?? []
                (cursor, step.endsCompaction) = (part == nil ? nil : next, part == nil)
            }
            return step
        }
    }

    private func send(_ output: EventualReplica.Output) {
        for (node, message) in output.messages {
            let bytes = message.encoded(now: self.now)
            self.sentBytes.add(bytes.count, ordering: .relaxed)
            self.configuration.link?.send(bytes, node)
        }
    }

    /// Blocks until there is an input, the deadline has passed, or a batch of writes is due.
    private func wait(until deadline: Int64) {
        let batchEnd = self.now + Self.batchMilliseconds
        while true {
            let (isUrgent, isDirty) = self.state.withLock {
                (!$0.inputs.isEmpty || !$0.flushes.isEmpty || $0.isClosed, $0.replica.isDirty)
            }
            let left = (isDirty ? min(deadline, batchEnd) : deadline) - self.now
            guard !isUrgent, left > 0 else { return }
            self.wakeup.wait(milliseconds: left)
        }
    }

    /// Retries a disk write until it succeeds.
    ///
    /// Writes from programs are rejected in the meantime.
    ///
    /// - Returns: False if the store was closed first.
    private func retrying(_ flushes: [Waiter], _ write: () throws(EnvironmentError) -> Void) -> Bool {
        var hasFailed = false
        while true {
            let isLast = self.state.withLock { $0.isClosed }
            do {
                try write()
                guard hasFailed else { return true }
                self.state.withLock { $0.failure = $0.isClosed ? Self.closed : nil }
                self.configuration.warn("eventually consistent data can be stored again")
                return true
            } catch {
                if !hasFailed { self.fail(error, flushes) }
                hasFailed = true
                guard !isLast else {
                    self.configuration.warn("the most recent writes to eventually consistent data were lost: \(error)")
                    return false
                }
            }
            self.wakeup.wait(milliseconds: Self.retryMilliseconds)
        }
    }

    private func fail(_ error: EnvironmentError, _ flushes: [Waiter]) {
        let failure = EvaluationError.Code.host(message: "eventually consistent data cannot be stored: \(error)")
        self.configuration.warn(failure.message)
        let waiters = self.state.withLock { state in
            state.failure = failure
            return exchange(&state.flushes, with: []) + exchange(&state.waiters, with: [:]).values
        }
        for waiter in flushes + waiters { waiter.resume(.failure(failure)) }
    }
}
