/// A constructor for the value of a streaming job's option: a window, a watermark or a trigger.
package enum StreamSetting: String, CaseIterable, Sendable {
    case tumblingWindow = "tumbling-window"
    case slidingWindow = "sliding-window"
    case sessionWindow = "session-window"
    case countWindow = "count-window"
    case globalWindow = "global-window"
    case outOfOrderness = "bounded-out-of-orderness"
    case trigger

    /// The maximum record count that a count window or trigger may specify.
    package static let countLimit: Int64 = 1_000_000_000

    package var isWindow: Bool {
        switch self {
        case .tumblingWindow, .slidingWindow, .sessionWindow, .countWindow, .globalWindow: true
        case .outOfOrderness, .trigger: false
        }
    }

    package var usage: String {
        switch self {
        case .tumblingWindow: "(tumbling-window \"1 min\" [:offset \"10 s\"] [:zone \"Europe/Berlin\"])"
        case .slidingWindow: "(sliding-window \"5 min\" [\"30 s\"] [:zone \"Europe/Berlin\"])"
        case .sessionWindow: "(session-window \"30 min\")"
        case .countWindow: "(count-window 100 [10])"
        case .globalWindow: "(global-window)"
        case .outOfOrderness: "(bounded-out-of-orderness \"2 s\")"
        case .trigger: "(trigger [:early \"10 s\"] [:early-count 100] [:late 'each or 'gathered])"
        }
    }

    /// A constraint on an argument or option value.
    fileprivate enum Rule {
        case span(atLeast: Int64)
        /// A duration or a number of months.
        case windowLength
        /// A positive or negative duration.
        case shift
        case zone
        /// A number of records.
        case count
        case word([String])
    }

    fileprivate var parameters: [(name: String, rule: Rule)] {
        switch self {
        case .tumblingWindow: [("the size", .windowLength)]
        case .slidingWindow: [("the size", .span(atLeast: 1)), ("the slide", .span(atLeast: 1))]
        case .sessionWindow: [("the gap", .span(atLeast: 1))]
        case .countWindow: [("the count", .count), ("the slide", .count)]
        case .globalWindow, .trigger: []
        case .outOfOrderness: [("the bound", .span(atLeast: 0))]
        }
    }

    fileprivate var options: [(name: String, rule: Rule)] {
        switch self {
        case .tumblingWindow: [("offset", .shift), ("zone", .zone)]
        case .slidingWindow: [("zone", .zone)]
        case .sessionWindow, .countWindow, .globalWindow, .outOfOrderness: []
        case .trigger: [("early", .span(atLeast: 1)), ("early-count", .count), ("late", .word(["each", "gathered"]))]
        }
    }

    var optionNames: [String] { self.options.map(\.name) }

    var argumentCounts: ClosedRange<Int> {
        let all = self.parameters.count
        return min(all, 1)...all
    }

    /// A validation error in an argument or option value.
    package struct Problem {
        package enum Place {
            case argument(Int)
            case option(String)
        }

        package let place: Place
        package let message: String
        package let help: String
    }

    /// Validates the argument and option values of a well-formed call.
    ///
    /// - Parameters:
    ///   - arguments: The arguments, with nil for each one that is not known yet.
    ///   - options: The options by name, with nil for each value that is not known yet.
    /// - Returns: At most one problem for each value.
    package func problems(arguments: [Constant?], options: [(name: String, value: Constant?)]) -> [Problem] {
        var found: [Problem] = []
        for (index, (parameter, value)) in zip(self.parameters, arguments).enumerated() {
            guard let value, let problem = parameter.rule.problem(with: value) else { continue }
            let message = "\(parameter.name) of \(self.rawValue) \(problem.message)"
            found.append(Problem(place: .argument(index), message: message, help: problem.help))
        }
        for option in options {
            guard let value = option.value, let rule = self.options.first(where: { $0.name == option.name })?.rule,
                let problem = rule.problem(with: value)
            else { continue }
            let message = ":\(option.name) of \(self.rawValue) \(problem.message)"
            found.append(Problem(place: .option(option.name), message: message, help: problem.help))
        }
        if found.isEmpty, let problem = self.offsetProblem(arguments, options) ?? self.slideProblem(arguments, options)
        {
            found.append(problem)
        }
        return found
    }

    /// Checks that a sliding window with a time zone has a slide, and that its size is a multiple of that slide.
    private func slideProblem(_ arguments: [Constant?], _ options: [(name: String, value: Constant?)]) -> Problem? {
        guard self == .slidingWindow, options.contains(where: { $0.name == "zone" }) else { return nil }
        let help = "write (sliding-window \"7 d\" \"1 d\" :zone \"Europe/Berlin\")"
        guard arguments.count == 2 else {
            return Problem(
                place: .option("zone"),
                message: "sliding-window requires a slide if :zone is set",
                help: help
            )
        }
        guard let size = arguments[0]?.milliseconds, let slide = arguments[1]?.milliseconds, size % slide != 0 else {
            return nil
        }
        return Problem(
            place: .argument(0),
            message: "the size of sliding-window must be a multiple of the slide if :zone is set",
            help: help
        )
    }

    private func offsetProblem(_ arguments: [Constant?], _ options: [(name: String, value: Constant?)]) -> Problem? {
        guard self == .tumblingWindow, let size = arguments.first??.windowMilliseconds,
            let offset = options.first(where: { $0.name == "offset" })?.value.flatMap(TimeSpan.offsetMilliseconds),
            abs(offset) >= size
        else { return nil }
        return Problem(
            place: .option("offset"),
            message: "the :offset of tumbling-window must be less than the window size",
            help: "windows start at multiples of their size plus the offset: use an offset of less than "
                + TimeSpan.text(of: size)
        )
    }
}

extension StreamSetting.Rule {
    fileprivate func problem(with value: Constant) -> (message: String, help: String)? {
        switch self {
        case .span(let minimum):
            return TimeSpan.problem(with: value, atLeast: minimum).map { ($0, TimeSpan.advice) }
        case .windowLength:
            guard TimeSpan.months(of: value) == nil else { return nil }
            return TimeSpan.problem(with: value, atLeast: 1).map { ($0, "\(TimeSpan.advice), or \"1 month\"") }
        case .shift: return TimeSpan.offsetProblem(with: value).map { ($0, TimeSpan.advice) }
        case .zone:
            if case .string = value { return nil }
            return ("needs the name of a time zone, found \(value.foundText)", "write \"Europe/Berlin\" or \"UTC\"")
        case .count:
            if case .integer(let count) = value, (1...StreamSetting.countLimit).contains(count) { return nil }
            return (
                "needs a number of records, found \(value.foundText)",
                "use a number from 1 to \(StreamSetting.countLimit)"
            )
        case .word(let words):
            let list = words.map { "'" + $0 }.joined(separator: " or ")
            guard let word = value.optionText else {
                return ("needs a symbol, found \(value.foundText)", "write \(list)")
            }
            return words.contains(word) ? nil : ("cannot be \(word)", "write \(list)")
        }
    }
}

extension Constant {
    fileprivate var milliseconds: Int64? { TimeSpan.milliseconds(of: self) }

    /// The minimum length of the window in milliseconds.
    fileprivate var windowMilliseconds: Int64? {
        TimeSpan.months(of: self).map { $0 * 28 * 86_400_000 } ?? self.milliseconds
    }
}
