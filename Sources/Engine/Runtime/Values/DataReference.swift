package import FluentSyntax

/// A program's reference to a distributed map, queue, lock, counter or set, created by a ``DataForm``.
package struct DataReference: Hashable, Sendable {
    package let form: DataForm
    package let name: String

    /// The timeout for each operation on the data structure.
    package private(set) var timeoutMilliseconds = DataForm.timeoutMilliseconds

    /// The lock's lease duration, after which an idle holder loses the lock.
    package private(set) var leaseMilliseconds = DataForm.timeoutMilliseconds

    /// The maximum number of times that a queue item is delivered.
    package private(set) var attemptLimit = DataForm.attempts

    /// Whether this refers to the queue's dead-letter items, which reached the attempt limit without being completed.
    package private(set) var hasFailures = false

    /// Whether the structure is eventually consistent: a counter, a set, or a map with `:consistency 'eventual`.
    package private(set) var isEventual: Bool

    /// The value of `:replication`, or 0 if the option is not set.
    package private(set) var replication = 0

    /// Creates a reference from the arguments of a call.
    ///
    /// Throws if the name or an option is invalid, which for computed values can only be detected at run time.
    package init(_ form: DataForm, _ call: ConnectorCall) throws(EvaluationError) {
        let name = call.arguments.first ?? .nil
        self.form = form
        self.name = name.optionText ?? ""
        self.isEventual = form == .counter || form == .set
        var problem = form.problem(withName: name)
        for option in call.options {
            problem = problem ?? form.problem(withOption: option.name, option.value)
            switch (option.name, option.value) {
            case ("attempts", .integer(let count)): self.attemptLimit = count
            case ("failures", .boolean(let hasFailures)): self.hasFailures = hasFailures
            case ("timeout", let span): self.timeoutMilliseconds = TimeSpan.milliseconds(of: span) ?? 1
            case ("lease", let span): self.leaseMilliseconds = TimeSpan.milliseconds(of: span) ?? 1
            case ("consistency", let word): self.isEventual = word.optionText == "eventual"
            case ("replication", .integer(let count)): self.replication = Int(count)
            default: break
            }
        }
        if self.replication > 0, !self.isEventual { problem = problem ?? DataForm.replicatedStrongMap }
        if let problem {
            throw EvaluationError(.host(message: "\(problem.message); \(problem.help)"), at: call.range)
        }
    }
}

extension Value {
    /// Creates a handle value for a ``DataReference``.
    ///
    /// The handle records the kind of data structure so that error messages can name it.
    package init(_ form: DataForm, handle: Int) {
        let tag =
            switch form {
            case .map: 1
            case .queue: 2
            case .lock: 3
            case .counter: 4
            case .set: 5
            }
        self.init(.handle, bits: UInt64(handle), count: tag)
    }

    /// The kind of distributed data structure that this handle refers to, or nil for any other handle or value.
    package var dataForm: DataForm? {
        switch self.has(.handle) ? self.count : 0 {
        case 1: .map
        case 2: .queue
        case 3: .lock
        case 4: .counter
        case 5: .set
        default: nil
        }
    }
}
