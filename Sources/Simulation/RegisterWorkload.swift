package import CoreTypes
import Linearizability

/// A workload of clients that read, write and compare-and-set registers, recording a history for
/// ``LinearizabilityChecker``.
struct RegisterWorkload: SimulatedWorkload {
    private struct Client {
        var sequence: UInt32 = 0

        /// The index in the history of the operation in progress.
        var operation = 0

        /// The last value that the client observed for each key.
        ///
        /// It is the expected value in the next compare-and-set.
        var known: [UInt32]
    }

    private static let searchSteps = 400_000

    private let swarm: Swarm
    private var random: SplitMix64
    private var clients: [Client]
    private(set) var history: [HistoryOperation] = []

    init(_ swarm: Swarm) {
        self.swarm = swarm
        self.random = SplitMix64(seed: ~swarm.seed)
        let client = Client(known: Array(repeating: 0, count: swarm.keyCount))
        self.clients = Array(repeating: client, count: swarm.clientCount)
    }

    func makeMachine() -> any SimulatedMachine {
        KeyValueMachine(keyCount: self.swarm.keyCount, clientCount: self.swarm.clientCount)
    }

    mutating func begin(_ client: Int, at now: Int64) -> SimulatedRequest {
        let key = self.random.next(in: 0..<self.swarm.keyCount)
        let kind = self.random.next(in: 0..<100)
        self.clients[client].sequence += 1
        self.clients[client].operation = self.history.count
        let sequence = self.clients[client].sequence
        var operation = HistoryOperation(client: client, key: key, action: .read(nil), invokedAt: now)
        defer { self.history.append(operation) }
        guard kind >= self.swarm.readPercent else { return .read([UInt8(key)]) }
        // Values are unique, so each value identifies its writer.
        let value = sequence * 64 + UInt32(client) + 1
        let isWrite = kind < 100 - self.swarm.compareAndSetPercent
        let expected = self.clients[client].known[key]
        operation.action = isWrite ? .write(value) : .compareAndSet(expected: expected, new: value, isDone: nil)
        let command = KeyValueCommand(
            client: client,
            sequence: sequence,
            key: key,
            operation: isWrite ? .write(value) : .compareAndSet(expected: expected, new: value)
        )
        return .command(command.encoded)
    }

    mutating func take(_ reply: [UInt8], by client: Int, at now: Int64) -> SimulatedRequest? {
        let place = self.clients[client].operation
        switch self.history[place].action {
        case .read:
            let value = reply.number(at: 0)
            self.history[place].action = .read(value)
            self.clients[client].known[self.history[place].key] = value
        case .write: break
        case .compareAndSet(let expected, let new, _):
            self.history[place].action = .compareAndSet(expected: expected, new: new, isDone: reply == [1])
        }
        self.history[place].returnedAt = now
        return nil
    }

    mutating func giveUp(_ client: Int, at now: Int64) {}

    func verdict(_ machine: any SimulatedMachine) -> WorkloadVerdict {
        switch LinearizabilityChecker(stepLimit: Self.searchSteps).check(self.history) {
        case .linearizable: .right
        case .notLinearizable(let part):
            .wrong("no linearization exists for\n\(part.map(\.description).joined(separator: "\n"))")
        case .unknown: .unknown
        }
    }

    var coverage: [(name: String, count: Int)] { [] }

    var digest: UInt64 {
        self.history.reduce(0xCBF2_9CE4_8422_2325) { digest, operation in
            operation.description.utf8.reduce(digest) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
        }
    }
}

extension KeyValueMachine: SimulatedMachine {
    package mutating func apply(_ command: [UInt8]?, at index: LogIndex) -> [UInt8] {
        guard let command = command.flatMap({ KeyValueCommand($0) }) else { return [] }
        self.apply(command)
        guard self.sessions[command.client].sequence == command.sequence else { return [] }
        return [self.sessions[command.client].isDone ? 1 : 0]
    }

    package func reply(_ query: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(number: self.values[Int(query[0])])
        return bytes
    }
}
