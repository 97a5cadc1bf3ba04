import CoreTypes
import RaftCore

/// A request from a client to a node.
struct ClientRequest {
    var client: Int

    /// The client's attempt number, which is used to match a reply to its request.
    var attempt: Int
    var body: SimulatedRequest
}

struct ClientReply {
    enum Result {
        case reply([UInt8])
        /// The request was refused.
        ///
        /// The associated value is the current leader, if the node knows it.
        case refused(ReplicaID?)
        /// The outcome is unknown; the request may have taken effect.
        case unknown
    }

    var client: Int
    var attempt: Int
    var result: Result
}

/// A simulated client.
///
/// It sends one request at a time and retries it until it gets a response or times out.
struct Client {
    let id: Int
    var target: Int
    var attempt = 0

    /// The pending request, or nil if there is none.
    var request: SimulatedRequest?

    /// The time at which the current operation started.
    var operationStartedAt: Int64 = 0
}

extension RaftCluster {
    /// The number of operations after which clients slow down.
    ///
    /// Further operations would only make the linearizability check take longer.
    private static let operationLimit = 1_000

    func addClient(_ id: Int) {
        self.clients.append(Client(id: id, target: self.clientRandom.next(in: 0..<self.nodes.count)))
        self.queue.schedule(.clientWakes(client: id, attempt: 0), at: self.clientRandom.time(upTo: 300_000))
    }

    // MARK: Client side

    /// Handles a client's timer by starting an operation, retrying it, or abandoning it after its timeout.
    func wake(_ id: Int, _ attempt: Int) {
        guard self.clients[id].attempt == attempt else { return }
        let isQuiet = self.swarm.endsQuietly && self.healing?.leader != nil
        if isQuiet && self.clients[id].request == nil { return }
        if self.clients[id].request == nil {
            self.begin(id)
        } else if self.queue.now > self.clients[id].operationStartedAt + self.swarm.operationTimeout {
            // The outcome of the operation remains unknown.
            self.coverage.operationsOpen += 1
            self.workload.giveUp(id, at: self.queue.now)
            self.begin(id)
        } else {
            self.clients[id].target = self.clientRandom.next(in: 0..<self.nodes.count)
        }
        self.sendAttempt(id)
    }

    private func begin(_ id: Int) {
        self.operationCount += 1
        self.clients[id].operationStartedAt = self.queue.now
        self.clients[id].request = self.workload.begin(id, at: self.queue.now)
    }

    private func sendAttempt(_ id: Int) {
        guard let body = self.clients[id].request else { return }
        self.clients[id].attempt += 1
        let client = self.clients[id]
        let request = ClientRequest(client: id, attempt: client.attempt, body: body)
        self.queue.schedule(.request(request, node: client.target), at: self.queue.now + self.network.delay())
        let timeout = self.queue.now + self.swarm.attemptTimeout
        self.queue.schedule(.clientWakes(client: id, attempt: client.attempt), at: timeout)
    }

    func receive(_ reply: ClientReply) {
        let id = reply.client
        guard self.clients[id].attempt == reply.attempt, self.clients[id].request != nil else { return }
        switch reply.result {
        case .reply(let response):
            self.clients[id].request = self.workload.take(response, by: id, at: self.queue.now)
            guard self.clients[id].request == nil else { return self.sendAttempt(id) }
        case .refused(let leader):
            // Follow a leader hint only once, because it may be stale.
            let node = leader.map { Int($0.node) } ?? self.clientRandom.next(in: 0..<self.nodes.count)
            self.clients[id].target = node
            self.wakeLater(id, 1_000 + self.clientRandom.time(upTo: 20_000))
            return
        case .unknown:
            self.wakeLater(id, 1_000)
            return
        }
        self.coverage.operationsDone += 1
        if self.clients[id].operationStartedAt >= self.healing?.startedAt ?? .max { self.healing?.operationCount += 1 }
        let isBusy = self.operationCount > Self.operationLimit
        self.wakeLater(id, self.clientRandom.time(upTo: isBusy ? 400_000 : self.swarm.thinkTimeMaximum))
    }

    private func wakeLater(_ id: Int, _ delay: Int64) {
        self.clients[id].attempt += 1
        self.queue.schedule(.clientWakes(client: id, attempt: self.clients[id].attempt), at: self.queue.now + delay)
    }

    // MARK: Node side

    func serve(_ request: ClientRequest, at node: Int) {
        guard self.nodes[node].replica != nil else { return }
        let requester = Waiting.Requester.client(request.client, attempt: request.attempt)
        switch request.body {
        case .inspect(let query):
            let reply = self.nodes[node].machine.reply(query)
            self.reply(Waiting(requester: requester, committedIndex: .zero), .reply(reply))
        case .read(let query):
            let id = self.wait(requester, query)
            self.step(node, .read([ReadID(rawValue: id)]))
        case .command(let command): self.propose(command, for: requester, at: node)
        }
    }

    private func wait(_ requester: Waiting.Requester, _ query: [UInt8] = []) -> UInt64 {
        self.waitingCount += 1
        let committedIndex = self.checker.committedIndex
        self.waiting[self.waitingCount] = Waiting(requester: requester, query: query, committedIndex: committedIndex)
        return self.waitingCount
    }

    private func propose(_ command: [UInt8], for requester: Waiting.Requester, at node: Int) {
        let id = self.wait(requester)
        self.step(node, .propose([Proposal(id: ProposalID(rawValue: id), command: command)]))
    }

    /// Runs the timer of a node's service.
    ///
    /// `now` comes from a clock that may run fast or slow but never jumps.
    func tickService(_ node: Int, now: Int64) {
        guard let replica = self.nodes[node].replica else { return }
        if replica.role == .leader {
            var clocks: [UInt32: Int64] = [:]
            for other in self.nodes where other.replica != nil && !other.isPaused {
                clocks[other.id.node] = other.serviceOffset + self.queue.now / 1_000 * other.clockRate / 1_000
            }
            let voters = replica.membership.voters.map(\.node)
            self.nodes[node].machine.read(clocks: clocks, of: voters, on: UInt32(node))
        }
        let command = self.nodes[node].machine.tick(isLeader: replica.role == .leader, now: now)
        guard let command else { return }
        self.propose(command, for: .service(node: node, epoch: self.nodes[node].epoch), at: node)
    }

    func resolve(_ id: ProposalID, _ outcome: ProposalOutcome, _ node: Int) {
        if case .committed(let position) = outcome {
            self.checker.require(
                self.checker.committedTerm(at: position.index) == position.term,
                .resolvedTruly,
                "node \(node) reports that \(position) is committed"
            )
        }
        guard let waiting = self.waiting.removeValue(forKey: id.rawValue) else { return }
        switch outcome {
        case .committed(let position):
            // The outcome is missing if a snapshot was installed instead of applying the entry.
            let reply = self.nodes[node].outcomes[position.index]
            self.reply(waiting, reply.map { .reply($0) } ?? .unknown)
        case .unknown:
            self.coverage.proposalsUnknown += 1
            self.reply(waiting, .unknown)
        case .refused(.notLeader(let leader)): self.reply(waiting, .refused(leader))
        case .refused: self.reply(waiting, .refused(nil))
        }
    }

    func serveReads(_ ids: [ReadID], at index: LogIndex, _ node: Int) {
        for id in ids {
            guard let waiting = self.waiting.removeValue(forKey: id.rawValue) else { continue }
            self.coverage.readsServed += 1
            let appliedIndex = self.nodes[node].appliedIndex
            self.checker.require(
                appliedIndex >= waiting.committedIndex,
                .readsCommitted,
                "node \(node) served a read at \(appliedIndex), but \(waiting.committedIndex) was committed earlier"
            )
            self.reply(waiting, .reply(self.nodes[node].machine.reply(waiting.query)))
        }
    }

    func refuse(_ id: UInt64, _ leader: ReplicaID?) {
        guard let waiting = self.waiting.removeValue(forKey: id) else { return }
        self.reply(waiting, .refused(leader))
    }

    private func reply(_ waiting: Waiting, _ result: ClientReply.Result) {
        switch waiting.requester {
        case .client(let client, let attempt):
            let reply = ClientReply(client: client, attempt: attempt, result: result)
            self.queue.schedule(.reply(reply), at: self.queue.now + self.network.delay())
        case .service(let node, let epoch):
            guard self.nodes[node].epoch == epoch else { return }
            if case .reply(let response) = result {
                self.nodes[node].machine.ended(response)
            } else {
                self.nodes[node].machine.ended(nil)
            }
        }
    }
}
