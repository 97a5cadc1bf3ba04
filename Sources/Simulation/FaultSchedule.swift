/// A fault injected by the simulation, or the recovery from such a fault.
///
/// Times are milliseconds, and nodes are numbered from 0.
package enum Fault: Hashable, Sendable {
    /// The node that a fault affects.
    package enum Target: Hashable, Sendable {
        case node(Int)
        /// The leader at the time of the fault.
        ///
        /// If there is no leader, the fault has no effect.
        case leader
    }

    case crash(Target, downTime: Int)
    case crashAll(downTime: Int)
    /// The process is suspended and later resumed, without being notified of the pause.
    case pause(Target, time: Int)
    /// The node loses its disk and rejoins with a new identity.
    case wipe(Target, downTime: Int)
    /// The nodes in the set are partitioned from the other nodes.
    case split(NodeSet)
    /// A one-way partition: the nodes in the set can receive messages, but their messages to other nodes are lost.
    case mute(NodeSet)
    case isolate(Target)
    /// The leader and the nodes in the set are partitioned from the other nodes.
    case splitLeader(with: NodeSet)
    /// The nodes in the set are partitioned from the others, but both sides can still reach one bridge node.
    case bridge(NodeSet, between: Int)
    /// Every node can communicate only with its two neighbours.
    case ring
    case healNetwork
    /// The messages from one node to another are delayed and then delivered in a burst.
    case clog(from: Int, to: Int, time: Int)
    /// Disk syncs take five times as long.
    case slowDisk(Target, time: Int)
    /// No sync completes, as if the disk were full or hung.
    case stallDisk(Target, time: Int)
    /// The next sync fails, which terminates the process.
    case failDisk(Target)
    /// Disk reads fail for the given time.
    ///
    /// Any process that reads the disk terminates, and no process can start.
    case failReads(Target, time: Int)
    /// A bit is flipped in a stored log entry.
    ///
    /// The corruption is detected at the next start.
    case damageLog(Target)
    case damageSnapshot(Target)
    case jumpClock(Target, time: Int)
}

/// A set of nodes, stored as a bit mask.
package struct NodeSet: RawRepresentable, Hashable, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) {
        self.rawValue = rawValue
    }

    package func contains(_ node: Int) -> Bool { self.rawValue >> node & 1 == 1 }
}

package struct ScheduledFault: Hashable, Sendable {
    /// The time in milliseconds since the start of the run or since an election.
    package var time: Int

    /// The 1-based number of the election from which `time` is measured, or nil to measure from the start of the run.
    package var election: Int?
    package var fault: Fault

    package init(time: Int, election: Int? = nil, fault: Fault) {
        self.time = time
        self.election = election
        self.fault = fault
    }

    /// The time as text, such as `25` or `election-3+25`.
    var timeText: String { self.election.map { "election-\($0)+\(self.time)" } ?? "\(self.time)" }

    init?(time text: String, fault: Fault) {
        var time = text[...]
        var election: Int?
        if text.hasPrefix("election-") {
            let parts = text.dropFirst("election-".count).split(separator: "+")
            guard parts.count == 2, let number = Int(parts[0]) else { return nil }
            election = number
            time = parts[1]
        }
        guard let milliseconds = Int(time), milliseconds >= 0 else { return nil }
        self.init(time: milliseconds, election: election, fault: fault)
    }
}

/// All inputs of a simulation run, with a text form from which the run can be replayed.
///
/// The first line is the name of the format. It is followed by `seed N`, by `service NAME` unless the service is the
/// register service, by `bug NAME` for each planted bug, and by one line for each fault. A fault line starts with its
/// time: `MILLISECONDS fault …` or `election-N+MILLISECONDS fault …`. Lines that start with `#` are ignored.
package struct FaultSchedule: Hashable, Sendable {
    package static let formatName = "weir fault schedule 1"

    package var seed: UInt64

    /// The name of the ``SimulatedService`` that the Raft group runs.
    package var service: String

    /// The names of the bugs that are deliberately injected in the run.
    package var bugs: [String]
    package var faults: [ScheduledFault]

    package init(
        seed: UInt64,
        service: String = SimulatedService.registers.name,
        bugs: [String] = [],
        faults: [ScheduledFault]
    ) {
        self.seed = seed
        self.service = service
        self.bugs = bugs
        self.faults = faults
    }
}

/// An error in the text of a fault schedule.
package struct FaultScheduleError: Error, Hashable, CustomStringConvertible {
    package var line: Int
    package var reason: String

    package var description: String { "cannot read line \(self.line) of the fault schedule: \(self.reason)" }
}

extension FaultSchedule {
    package var text: String {
        var lines = [Self.formatName, "seed \(self.seed)"]
        if self.service != SimulatedService.registers.name { lines.append("service \(self.service)") }
        lines += self.bugs.map { "bug \($0)" }
        lines += self.faults.map { "\($0.timeText) \($0.fault.text)" }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Parses the format that `text` produces.
    package init(parsing text: String) throws(FaultScheduleError) {
        var seed: UInt64?
        var service = SimulatedService.registers.name
        var bugs: [String] = []
        var faults: [ScheduledFault] = []
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.first.map(String.init) == Self.formatName else {
            throw FaultScheduleError(line: 1, reason: "expected '\(Self.formatName)'")
        }
        for (offset, line) in lines.enumerated().dropFirst() where !line.isEmpty && !line.hasPrefix("#") {
            let words = line.split(separator: " ").map(String.init)
            switch words.first {
            case "seed": seed = words.count == 2 ? UInt64(words[1]) : nil
            case "service": service = words.dropFirst().joined(separator: " ")
            case "bug": bugs += words.dropFirst()
            case .some(let time):
                guard let fault = Fault(words: Array(words.dropFirst())),
                    let scheduled = ScheduledFault(time: time, fault: fault)
                else { throw FaultScheduleError(line: offset + 1, reason: "unknown fault: \(line)") }
                faults.append(scheduled)
            case nil: continue
            }
        }
        guard let seed else { throw FaultScheduleError(line: lines.count, reason: "the seed is missing") }
        self.init(seed: seed, service: service, bugs: bugs, faults: faults)
    }
}

extension Fault.Target {
    var text: String {
        switch self {
        case .node(let node): "\(node)"
        case .leader: "leader"
        }
    }

    init?(word: String) {
        if word == "leader" {
            self = .leader
        } else if let node = Int(word), node >= 0 {
            self = .node(node)
        } else {
            return nil
        }
    }
}

extension Fault {
    var text: String {
        switch self {
        case .crash(let target, let time): "crash \(target.text) \(time)"
        case .crashAll(let time): "crash-all \(time)"
        case .pause(let target, let time): "pause \(target.text) \(time)"
        case .wipe(let target, let time): "wipe \(target.text) \(time)"
        case .split(let nodes): "split \(nodes.rawValue)"
        case .mute(let nodes): "mute \(nodes.rawValue)"
        case .isolate(let target): "isolate \(target.text)"
        case .splitLeader(let nodes): "split-leader \(nodes.rawValue)"
        case .bridge(let nodes, let hub): "bridge \(nodes.rawValue) \(hub)"
        case .ring: "ring"
        case .healNetwork: "heal-network"
        case .clog(let sender, let receiver, let time): "clog \(sender) \(receiver) \(time)"
        case .slowDisk(let target, let time): "slow-disk \(target.text) \(time)"
        case .stallDisk(let target, let time): "stall-disk \(target.text) \(time)"
        case .failDisk(let target): "fail-disk \(target.text)"
        case .failReads(let target, let time): "fail-reads \(target.text) \(time)"
        case .damageLog(let target): "damage-log \(target.text)"
        case .damageSnapshot(let target): "damage-snapshot \(target.text)"
        case .jumpClock(let target, let time): "jump-clock \(target.text) \(time)"
        }
    }

    init?(words: [String]) {
        let target = words.count > 1 ? Target(word: words[1]) : nil
        let numbers = words.dropFirst().map { Int($0) ?? -1 }
        let last = numbers.last ?? -1
        switch (words.first, words.count) {
        case ("crash-all", 2) where last >= 0: self = .crashAll(downTime: last)
        case ("split", 2) where last >= 0: self = .split(NodeSet(rawValue: last))
        case ("split-leader", 2) where last >= 0: self = .splitLeader(with: NodeSet(rawValue: last))
        case ("mute", 2) where last >= 0: self = .mute(NodeSet(rawValue: last))
        case ("bridge", 3) where numbers.min() ?? -1 >= 0:
            self = .bridge(NodeSet(rawValue: numbers[0]), between: numbers[1])
        case ("ring", 1): self = .ring
        case ("heal-network", 1): self = .healNetwork
        case ("clog", 4) where numbers.min() ?? -1 >= 0:
            self = .clog(from: numbers[0], to: numbers[1], time: numbers[2])
        default:
            guard let target, let fault = Self.targeted(words, target, last) else { return nil }
            self = fault
        }
    }

    private static func targeted(_ words: [String], _ target: Target, _ time: Int) -> Fault? {
        switch (words.first, words.count) {
        case ("isolate", 2): .isolate(target)
        case ("fail-disk", 2): .failDisk(target)
        case ("damage-log", 2): .damageLog(target)
        case ("damage-snapshot", 2): .damageSnapshot(target)
        case ("crash", 3) where time >= 0: .crash(target, downTime: time)
        case ("pause", 3) where time >= 0: .pause(target, time: time)
        case ("wipe", 3) where time >= 0: .wipe(target, downTime: time)
        case ("slow-disk", 3) where time >= 0: .slowDisk(target, time: time)
        case ("stall-disk", 3) where time >= 0: .stallDisk(target, time: time)
        case ("fail-reads", 3) where time >= 0: .failReads(target, time: time)
        case ("jump-clock", 3) where time >= 0: .jumpClock(target, time: time)
        default: nil
        }
    }
}
