public import CoreTypes

/// The arguments and options that a source or sink accepts.
///
/// A connector declares them once. They are validated when a program is checked and again when it runs.
public struct ConnectorDeclaration: Sendable {
    /// The name by which programs call the connector.
    public let name: String

    /// The roles, such as batch source or stream sink, in which jobs may use the connector.
    ///
    /// The same name may have different options in another role.
    public let roles: [ConnectorRole]

    public let arguments: ArgumentsDeclaration
    public let options: [OptionDeclaration]

    /// The required settings, each of which must be given either in the call or as a default when the program is run.
    public let needs: [SettingNeed]

    /// Whether the connector's records carry their own event times, so that a stream that reads them does not need
    /// `:time`.
    public let givesTime: Bool

    package internal(set) var traits = ConnectorTraits()

    public init(
        _ name: String,
        as roles: [ConnectorRole],
        arguments: ArgumentsDeclaration = .none,
        options: [OptionDeclaration] = [],
        needs: [SettingNeed] = [],
        givesTime: Bool = false
    ) {
        self.name = name
        self.roles = roles
        self.arguments = arguments
        self.options = options.sorted { $0.name < $1.name }
        self.needs = needs
        self.givesTime = givesTime
    }

    /// The declarations for the `:format (csv …)` option.
    public static let csv = [
        ConnectorDeclaration("csv", as: [.batchSource, .streamSource], options: OptionDeclaration.csvRead),
        ConnectorDeclaration("csv", as: [.batchSink], options: OptionDeclaration.csvWritten),
        ConnectorDeclaration("csv", as: [.streamSink], options: OptionDeclaration.csvStreamed),
    ]

    /// The sorted names of the options that programs may use.
    public var optionNames: [String] { self.options.filter { !$0.rule.isRefusal }.map(\.name) }

    /// Validates the statically known parts of a call, and returns at most one problem per argument or option.
    public func problems(with call: KnownSettings) -> [SettingProblem] {
        var problems = self.arguments.problems(with: call)
        for (name, value) in call.options.sorted(by: { $0.key < $1.key }) {
            guard let option = self.options.first(where: { $0.name == name }) else {
                problems.append(self.unknown(name))
                continue
            }
            if let problem = option.problem(with: value) { problems.append(problem) }
        }
        for option in self.options where option.isRequired && call.options[option.name] == nil {
            let help = "it must be \(option.rule.expectation)"
            problems.append(
                SettingProblem(.missingOption, at: .call, "requires the option :\(option.name)", help: help)
            )
        }
        return problems
    }

    /// Returns a problem for each required setting that neither the call nor one of the named defaults provides.
    public func unmetNeeds(of call: KnownSettings, defaults: Set<String>) -> [SettingProblem] {
        self.needs.filter { $0.isUnmet(by: call, defaults: defaults) }.map { need in
            SettingProblem(.missingOption, at: .call, need.predicate, help: need.help)
        }
    }

    private func unknown(_ name: String) -> SettingProblem {
        let known = self.optionNames
        let nearest = NearestName.of(name, among: known).map { "did you mean :\($0)? " } ?? ""
        let list = known.isEmpty ? "it takes no options" : "its options are \(Self.listed(known))"
        return SettingProblem(.unknownOption, at: .optionName(name), "has no option :\(name)", help: nearest + list)
    }

    private static func listed(_ names: [String]) -> String {
        names.map { ":\($0)" }.joined(separator: " ")
    }
}

/// The positional arguments of a source or sink, which are strings or lists of strings.
public struct ArgumentsDeclaration: Sendable {
    /// A validator that returns nil for a valid string, and otherwise an error phrase that includes a hint, such as `is
    /// empty; …`.
    public typealias TextCheck = @Sendable (_ text: String, _ call: KnownSettings) -> String?

    /// A noun phrase that describes one argument in error messages, such as `a path`.
    public let noun: String
    public let count: ClosedRange<Int>
    private let check: TextCheck?

    public init(_ noun: String, count: ClosedRange<Int>, check: TextCheck? = nil) {
        self.noun = noun
        self.count = count
        self.check = check
    }

    public static let none = ArgumentsDeclaration("an argument", count: 0...0)

    fileprivate func problems(with call: KnownSettings) -> [SettingProblem] {
        var problems: [SettingProblem] = []
        var textCount = 0
        for (index, argument) in call.arguments.enumerated() {
            guard let argument else { continue }
            let texts = argument.texts
            textCount += texts?.count ?? 1
            guard let predicate = self.refusal(of: texts, of: argument, call) else { continue }
            problems.append(SettingProblem(.optionValue, at: .argument(index), predicate))
        }
        guard problems.isEmpty else { return problems }
        // An argument that is not known yet could be a list of any length.
        let isKnown = call.arguments.allSatisfy { $0 != nil }
        guard isKnown && textCount < self.count.lowerBound || textCount > self.count.upperBound else { return [] }
        return [SettingProblem(.argumentCount, at: .call, self.countPredicate(textCount))]
    }

    private func refusal(of texts: [String]?, of argument: SettingValue, _ call: KnownSettings) -> String? {
        // Unexpected arguments are reported by the argument count check.
        guard self.count.upperBound > 0 else { return nil }
        guard let texts else { return "needs \(self.noun), but \(argument.found) is not a string" }
        if texts.contains("") { return "needs \(self.noun), not an empty string" }
        for text in texts {
            if let predicate = self.check?(text, call) { return predicate }
        }
        return nil
    }

    private func countPredicate(_ found: Int) -> String {
        if self.count.upperBound == 0 { return "takes only options, not arguments" }
        if found < self.count.lowerBound { return "needs \(self.noun), but none was given" }
        return "takes \(self.count.upperBound == 1 ? "one argument" : "at most \(self.count.upperBound) arguments"), "
            + "\(self.noun), but got \(found)"
    }
}

/// An option of a source or sink.
public struct OptionDeclaration: Sendable {
    /// The option's name, without the colon.
    public let name: String
    public let rule: SettingRule
    public let isRequired: Bool

    public init(_ name: String, _ rule: SettingRule, isRequired: Bool = false) {
        self.name = name
        self.rule = rule
        self.isRequired = isRequired
    }

    /// The option that sorts the output by key.
    ///
    /// It is implemented by the engine, not by the connector.
    public static let sorted = OptionDeclaration("sorted", .boolean)

    /// Validates the given value, and returns the problem or nil if it is valid.
    ///
    /// A nil `value` means that the value is not known yet.
    fileprivate func problem(with value: SettingValue?) -> SettingProblem? {
        if case .refused(let predicate) = self.rule {
            return SettingProblem(
                .unknownOption,
                at: .optionName(self.name),
                "does not accept :\(self.name): \(predicate)"
            )
        }
        guard let value, value != .nil, let refusal = self.rule.refusal(of: value) else { return nil }
        let kind = refusal.isOfType ? SettingProblem.Kind.optionType : .optionValue
        return SettingProblem(kind, at: .optionValue(self.name), refusal.predicate, help: refusal.help)
    }
}

/// A problem with a source or sink call.
public struct SettingProblem: Hashable, Sendable {
    /// The diagnostic code that the checker reports.
    public enum Kind: String, Sendable {
        case argumentCount = "argument-count"
        case unknownOption = "unknown-option"
        case missingOption = "missing-option"
        case optionType = "option-type"
        case optionValue = "option-value"
    }

    public enum Place: Hashable, Sendable {
        case call
        case argument(Int)
        case optionName(String)
        case optionValue(String)
    }

    public let kind: Kind
    public let place: Place

    /// The part of the error message that follows the connector or option name, such as `needs a path`.
    public let predicate: String

    /// Advice on fixing the problem, or an empty string if none is needed.
    public let help: String

    public init(_ kind: Kind, at place: Place, _ predicate: String, help: String = "") {
        self.kind = kind
        self.place = place
        self.predicate = predicate
        self.help = help
    }

    /// Returns the problem as a sentence about the named connector.
    public func sentence(about name: String) -> String {
        if case .optionValue(let option) = self.place { return ":\(option) of \(name) \(self.predicate)" }
        return "\(name) \(self.predicate)"
    }

    /// The problem description followed by its hint, for use in an error message about the call.
    var explanation: String {
        let subject = if case .optionValue(let option) = self.place { "option :\(option)" } else { "it" }
        return "\(subject) \(self.predicate)" + (self.help.isEmpty ? "" : "; \(self.help)")
    }
}
