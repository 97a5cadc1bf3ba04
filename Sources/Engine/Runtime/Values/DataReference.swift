package import FluentSyntax

/// Exact data as programs name them: what a ``DataForm`` makes.
package struct DataReference: Hashable, Sendable {
    package let form: DataForm
    package let name: String

    /// How long a call may take.
    package private(set) var timeoutMilliseconds = DataForm.timeoutMilliseconds

    /// For so long a lock stays with whoever does nothing.
    package private(set) var leaseMilliseconds = DataForm.timeoutMilliseconds

    /// How often an item of a queue is given out.
    package private(set) var attemptLimit = DataForm.attempts

    /// Whether a queue is the one of what was given out so often, and nobody has done.
    package private(set) var hasFailures = false

    /// Whether it is a counter, a set, or a map with `:consistency 'eventual`.
    package private(set) var isEventual: Bool

    /// The value of `:replication`, or 0 without that option.
    package private(set) var replication = 0

    /// - Throws: Its name or an option isn't one; such a value isn't known before the program runs.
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
    /// The handle of a ``DataReference``: it has its form, so that messages can name it.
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

    /// Nil for other handles, and other values.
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
