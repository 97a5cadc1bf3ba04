/// The constructors of distributed data structures, whose names are shared by all programs in a cluster.
package enum DataForm: String, CaseIterable, Sendable {
    case map = "distributed-map"
    case queue = "distributed-queue"
    case lock = "distributed-lock"
    case counter = "distributed-counter"
    case set = "distributed-set"

    /// The maximum length of a name in bytes.
    package static let nameBytesLimit = 100

    /// The default call timeout, which is also the default lease duration of a lock.
    package static let timeoutMilliseconds: Int64 = 30_000

    /// The default maximum number of delivery attempts for a queue item.
    package static let attempts: Int64 = 5

    /// The upper limit of `:replication`, which equals the maximum number of nodes in a cluster.
    package static let replicationLimit = 4_096

    /// An error in an argument or option, with a hint on fixing it.
    package struct Problem: Error {
        package let message: String
        package let help: String
    }

    /// The name of this data structure in error messages.
    package var noun: String {
        switch self {
        case .map: TypeName.distributedMap
        case .queue: TypeName.distributedQueue
        case .lock: TypeName.distributedLock
        case .counter: TypeName.distributedCounter
        case .set: TypeName.distributedSet
        }
    }

    var usage: String {
        switch self {
        case .map: "(distributed-map \"name\" :consistency 'strong :timeout 5000)"
        case .queue: "(distributed-queue \"name\" :ordering 'fifo :durability 'persistent :attempts 5)"
        case .lock: "(distributed-lock \"name\" :lease 30000)"
        case .counter, .set: "(\(self.rawValue) \"name\" :replication 3)"
        }
    }

    var optionNames: [String] {
        switch self {
        case .map: ["consistency", "replication", "timeout"]
        case .queue: ["ordering", "durability", "attempts", "failures", "timeout"]
        case .lock: ["lease", "timeout"]
        case .counter, .set: ["replication"]
        }
    }

    // MARK: Values

    /// Validates the name of a data structure, and returns the error or nil if the name is valid.
    package func problem(withName name: Constant) -> Problem? {
        guard let text = name.optionText else {
            return self.refusing("\(self.rawValue) needs a name, found \(name.foundText)")
        }
        guard (1...Self.nameBytesLimit).contains(text.utf8.count) else {
            return self.refusing("the name of a \(self.rawValue) must be 1 to \(Self.nameBytesLimit) bytes long")
        }
        return nil
    }

    /// Validates an option's value, and returns the error or nil if the value is valid.
    package func problem(withOption name: String, _ value: Constant) -> Problem? {
        switch name {
        case "consistency":
            ["strong", "eventual"].contains(value.optionText)
                ? nil : self.refusing("the option :consistency must be 'strong or 'eventual")
        case "replication":
            if case .integer(1...Int64(Self.replicationLimit)) = value {
                nil
            } else {
                self.refusing(
                    "the option :replication must be a number from 1 to \(Self.replicationLimit)",
                    help: "omit it to store every key on all nodes"
                )
            }
        case "ordering": value.optionText == "fifo" ? nil : self.refusing("the option :ordering must be 'fifo")
        case "durability":
            value.optionText == "persistent" ? nil : self.refusing("the option :durability must be 'persistent")
        case "attempts":
            if case .integer(1...1_000) = value {
                nil
            } else {
                self.refusing("the option :attempts must be a number from 1 to 1000")
            }
        case "failures":
            if case .boolean = value { nil } else { self.refusing("the option :failures must be true or false") }
        default:
            TimeSpan.problem(with: value, atLeast: 1).map { self.refusing("the option :\(name) \($0)") }
        }
    }

    /// The error for a strongly consistent map that has the option `:replication`.
    package static let replicatedStrongMap = Problem(
        message: "the option :replication applies only to eventually consistent maps",
        help: "add :consistency 'eventual, or remove :replication: a strongly consistent map is stored on every voting "
            + "node"
    )

    private func refusing(_ message: String, help: String? = nil) -> Problem {
        Problem(message: message, help: help ?? "write \(self.usage)")
    }
}

extension Expression {
    /// Whether the expression creates a counter, a set, or a map that is not known to be strongly consistent.
    package var mayBeEventual: Bool {
        guard case .connector(let name, _, let options) = self.kind else { return false }
        return switch DataForm(rawValue: name) {
        case .counter, .set: true
        case .map: options.contains { $0.name == "consistency" && $0.value.constant?.optionText != "strong" }
        case .queue, .lock, nil: false
        }
    }
}

extension Builtin {
    /// Whether the builtin also works on eventually consistent data structures.
    var acceptsEventual: Bool {
        self.dataForm == .counter || self.dataForm == .set || self == .putEntry || self == .removeEntry
    }
}
