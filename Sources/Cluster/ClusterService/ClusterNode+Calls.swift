import ClusterCore
import ClusterMessages
import CoreTypes
import FoundationEssentials
import NIOCore
import Platform
import RaftCore

/// Requests to replicated groups, from clients of this node and from other nodes.
extension ClusterNode {
    /// Sends a request to the group's leader, which may be on another node, and returns the reply.
    package func call(_ request: GroupRequest, group: String) async throws(ClusterError) -> [UInt8] {
        let result: Result<[UInt8], ClusterError> = await withCheckedContinuation { continuation in
            self.begin(request, group: group, caller: .local(continuation))
        }
        return try result.get()
    }

    /// Sends a request like ``call(_:group:)``, but blocks the calling thread until the reply arrives.
    ///
    /// The node must not be shut down during the call.
    package nonisolated func callAndWait(
        _ request: GroupRequest,
        group: String
    ) throws(ClusterError) -> [UInt8] {
        let reply = AwaitedValue<Result<[UInt8], ClusterError>>()
        self.post { $0.call(request, group: group, reply.give) }
        return try reply.take().get()
    }

    /// Sends a request like ``call(_:group:)``, but passes the result to a completion handler.
    ///
    /// `give` is called once, on the node's event loop. With `allowsRelay`, the call succeeds even if the link to the
    /// leader is broken, in which case the local replica does not receive its effect.
    package func call(
        _ request: GroupRequest,
        group: String,
        allowsRelay: Bool = false,
        _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void
    ) { self.begin(request, group: group, caller: .thread(give), allowsRelay: allowsRelay) }

    private func begin(_ request: GroupRequest, group: String, caller: Call.Caller, allowsRelay: Bool = false) {
        let deadline = self.now + self.configuration.callTimeout
        let call = Call(group: group, request: request, caller: caller, deadline: deadline, allowsRelay: allowsRelay)
        guard !self.isStopped else { return self.reply(call, .failure(.unavailable(group: group))) }
        if case .command(let bytes) = request, bytes.count > Frame.commandBytesLimit {
            let most = "the limit is \(Frame.commandBytesLimit >> 20) MiB per write; split it into smaller writes"
            return self.reply(call, .failure(.refused("cannot write \(bytes.count) bytes: \(most)")))
        }
        guard self.calls.count < self.configuration.callsLimit else { return self.reply(call, .failure(.overloaded)) }
        let number = self.calls.add(call)
        self.route(number)
    }

    /// Passes a call to the local replica if it is the leader, forwards the call to the leader, or queues it until a
    /// leader is known.
    private func route(_ number: UInt64) {
        guard let call = self.calls[number] else { return }
        let host = self.hosts[call.group]
        if host?.isLeader == true {
            guard host?.service.flatMap({ self.groupObservers[$0] })?.admits(call.request, at: self.now) != false else {
                self.calls.place(number, .waiting)
                return self.calls.waiting.append(number)
            }
            self.calls.place(number, .here)
            self.enqueue(number, call)
            return
        }
        if case .node(let caller, _) = call.caller {
            if call.allowsRelay, let leader = host?.replica?.leader, leader != caller, self.isConnected(to: leader) {
                return self.forward(call, number, to: leader)
            }
            // The originating node must look for the leader itself.
            return self.finish(number, notLeader: host?.replica?.leader, to: caller)
        }
        let leader = call.hint ?? host?.replica?.leader ?? self.someMember(of: call.group)
        self.calls.hint(number, nil)
        if call.allowsRelay, let leader, self.links[leader]?.isBroken == true, let relay = self.someConnectedVoter() {
            return self.forward(call, number, to: relay, needsRelay: true)
        }
        let isReachable = leader.map { self.links[$0]?.isBackingOff(at: self.now) != true } ?? false
        guard let leader, isReachable, leader != self.id, self.addresses[leader] != nil else {
            self.calls.place(number, .waiting)
            self.calls.waiting.append(number)
            return
        }
        self.forward(call, number, to: leader)
    }

    private func isConnected(to node: ReplicaID) -> Bool {
        if case .open? = self.links[node]?.state { !self.unreachable.contains(node) } else { false }
    }

    private func someConnectedVoter() -> ReplicaID? {
        let voters: [ReplicaID] = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        let candidates: [ReplicaID] = voters.filter { self.isConnected(to: $0) }
        return candidates.isEmpty ? nil : candidates[self.random.next(in: 0..<candidates.count)]
    }

    private func forward(_ call: Call, _ number: UInt64, to node: ReplicaID, needsRelay: Bool = false) {
        self.calls.place(number, .sent(to: node))
        var message = Weir_Cluster_GroupCall()
        message.needsRelay = needsRelay
        message.id = number
        message.group = call.group
        switch call.request {
        case .command(let bytes): message.command = .init(bytes)
        case .query(let bytes): message.query = .init(bytes)
        }
        self.send(.call(message), to: node)
        self.scheduleFlush()
    }

    // MARK: Batches

    private func enqueue(_ number: UInt64, _ call: Call) {
        switch call.request {
        case .command(let bytes): self.batches[call.group, default: CallBatch()].commands.append((number, bytes))
        case .query: self.batches[call.group, default: CallBatch()].queries.append(number)
        }
        self.scheduleFlush()
    }

    /// Schedules a flush, so that all calls that arrive before it runs share one Raft step, one disk write and one
    /// message per follower.
    private func scheduleFlush() {
        guard !self.isFlushScheduled else { return }
        self.isFlushScheduled = true
        self.loop.execute { self.assumeIsolated { $0.flushBatches() } }
    }

    private func flushBatches() {
        self.isFlushScheduled = false
        let batches = self.batches
        self.batches.removeAll(keepingCapacity: true)
        for (group, batch) in batches.sorted(by: { $0.key < $1.key }) {
            guard let host = self.hosts[group] else { continue }
            if !batch.commands.isEmpty {
                let proposals = batch.commands.map {
                    Proposal(id: ProposalID(rawValue: $0.number), command: $0.command)
                }
                self.perform(host.step(.propose(proposals)), of: host)
            }
            if !batch.queries.isEmpty {
                self.perform(host.step(.read(batch.queries.map { ReadID(rawValue: $0) })), of: host)
            }
        }
        self.flushLinks()
    }

    // MARK: Outcomes

    func finished(_ id: ProposalID, _ outcome: ProposalOutcome, _ result: [UInt8]) {
        switch outcome {
        case .committed: self.finish(id.rawValue, .success(result))
        case .unknown: self.finish(id.rawValue, .failure(.unknownOutcome))
        case .refused(.overloaded): self.finish(id.rawValue, .failure(.overloaded))
        case .refused(.notLeader(let leader)): self.tryAgain(id.rawValue, leader)
        case .refused: self.tryAgain(id.rawValue, nil)
        }
    }

    func serve(_ reads: [ReadID], from host: ReplicaHost) {
        for read in reads {
            guard case .query(let query) = self.calls[read.rawValue]?.request else { continue }
            self.finish(read.rawValue, .success(host.machine.reply(query)))
        }
    }

    /// Schedules a retry, no earlier than the next tick, of a call that has not taken effect.
    func tryAgain(_ number: UInt64, _ leader: ReplicaID?) {
        guard let call = self.calls[number] else { return }
        if case .node(let caller, _) = call.caller { return self.finish(number, notLeader: leader, to: caller) }
        self.calls.hint(number, leader == self.id ? nil : leader)
        self.calls.place(number, .waiting)
        self.calls.waiting.append(number)
    }

    private func finish(_ number: UInt64, _ result: Result<[UInt8], ClusterError>) {
        guard let call = self.calls.remove(number) else { return }
        self.reply(call, result)
    }

    private func reply(_ call: Call, _ result: Result<[UInt8], ClusterError>) {
        switch call.caller {
        case .local(let continuation): continuation.resume(returning: result)
        case .thread(let reply): reply(result)
        case .node(let node, let number):
            var reply = Weir_Cluster_GroupReply()
            reply.id = number
            switch result {
            case .success(let bytes): reply.result = .init(bytes)
            case .failure(.unknownOutcome): reply.unknown = true
            case .failure: reply.overloaded = true
            }
            self.send(.reply(reply), to: node)
            self.scheduleFlush()
        }
    }

    private func finish(_ number: UInt64, notLeader leader: ReplicaID?, to caller: ReplicaID) {
        guard let call = self.calls.remove(number), case .node(_, let id) = call.caller else { return }
        var reply = Weir_Cluster_GroupReply()
        reply.id = id
        reply.notLeader = Weir_Cluster_NodeID(leader ?? ReplicaID(node: 0))
        self.send(.reply(reply), to: caller)
        self.scheduleFlush()
    }

    // MARK: Other nodes

    func take(_ message: Weir_Cluster_GroupCall, from node: ReplicaID) {
        let request: GroupRequest
        switch message.request {
        case .command(let bytes): request = .command(Array(bytes))
        case .query(let bytes): request = .query(Array(bytes))
        case nil: return
        }
        let caller = Call.Caller.node(node, number: message.id)
        self.begin(request, group: message.group, caller: caller, allowsRelay: message.needsRelay)
    }

    func take(_ reply: Weir_Cluster_GroupReply, from node: ReplicaID) {
        guard let call = self.calls[reply.id], call.place == .sent(to: node) else { return }
        switch reply.outcome {
        case .result(let bytes): self.finish(reply.id, .success(Array(bytes)))
        case .notLeader(let leader): self.tryAgain(reply.id, leader.node == 0 ? nil : ReplicaID(leader))
        case .overloaded: self.finish(reply.id, .failure(.overloaded))
        case .unknown, nil: self.finish(reply.id, .failure(.unknownOutcome))
        }
    }

    /// Handles the loss of a connection that has calls in flight.
    ///
    /// Commands that were sent have an unknown outcome, and queries are retried.
    func callsLost(to node: ReplicaID, wereSent: Bool) {
        self.abandon(self.calls.numbers { $0.place == .sent(to: node) }, wereSent: wereSent)
    }

    /// Abandons the calls that were sent to unreachable former leaders.
    ///
    /// Otherwise they would wait for an unresponsive connection to close, which takes seconds.
    func abandonCallsToLostLeaders() {
        guard !self.unreachable.isEmpty else { return }
        let lost = self.calls.numbers { call in
            guard case .sent(let node) = call.place, self.unreachable.contains(node) else { return false }
            // While a connection is being established, it is not yet known whether the call will be sent at all.
            guard case .open? = self.links[node]?.state else { return false }
            return self.hosts[call.group]?.replica?.leader != node
        }
        self.abandon(lost, wereSent: true)
    }

    private func abandon(_ numbers: [UInt64], wereSent: Bool) {
        for number in numbers {
            if wereSent, case .command = self.calls[number]?.request {
                self.finish(number, .failure(.unknownOutcome))
            } else {
                self.tryAgain(number, nil)
            }
        }
    }

    // MARK: Time

    /// Waits until the local state of a group changes or the timeout expires.
    package func waitForChange(of group: String, milliseconds: Int64) async {
        guard !self.isStopped else { return }
        await withCheckedContinuation { continuation in
            let deadline = self.now + milliseconds
            self.changeWaiters.append(ChangeWaiter(group: group, deadline: deadline, continuation: continuation))
        }
    }

    func wakeWaiters(where isDue: (ChangeWaiter) -> Bool) {
        guard !self.changeWaiters.isEmpty else { return }
        for waiter in self.changeWaiters where isDue(waiter) { waiter.continuation.resume() }
        self.changeWaiters.removeAll(where: isDue)
    }

    func retryCalls() {
        let time = self.now
        self.wakeWaiters { $0.deadline <= time }
        guard self.calls.count > 0 else { return }
        for number in self.calls.overdue(at: self.now) {
            guard let call = self.calls[number] else { continue }
            let isKnown = call.place == .waiting || !call.request.isCommand
            self.finish(number, .failure(isKnown ? .unavailable(group: call.group) : .unknownOutcome))
        }
        let waiting = self.calls.waiting
        self.calls.waiting = []
        for number in waiting { self.route(number) }
    }

    func failAllCalls() {
        self.wakeWaiters { _ in true }
        for number in self.calls.numbers(where: { _ in true }) {
            guard let call = self.calls[number] else { continue }
            let isKnown = call.place == .waiting || !call.request.isCommand
            self.finish(number, .failure(isKnown ? .unavailable(group: call.group) : .unknownOutcome))
        }
    }
}

extension GroupRequest {
    var isCommand: Bool { if case .command = self { true } else { false } }
}
