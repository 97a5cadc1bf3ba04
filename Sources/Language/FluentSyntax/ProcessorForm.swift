/// The structure of a `define-stream-processor`: its steps, keyed stages and aggregates.
///
/// Its functions, fields and numbers are stored as options of the ``JobForm``, under internal names that cannot appear
/// in a program.
package struct ProcessorForm: Sendable {
    /// An operation that is applied to each record before grouping.
    package enum Step: String, CaseIterable, Sendable {
        case filter
        case map
        case flatMap = "flat-map"
        /// Looks up a key from the record in a table, and adds the matching entry to the record.
        case enrich
        /// Writes a copy of the record to a side output, optionally filtered by a predicate, and passes the record on.
        case side
    }

    /// One `:name (function …)` entry in an `aggregate` clause.
    package struct Aggregate: Sendable {
        /// The output field name, without the colon.
        package let name: String
        package let function: AggregateName

        /// Whether the aggregate has an input, which is a field or a function applied to each record.
        ///
        /// Only `count` and `accumulate` may omit the input, and `pane` has none.
        package let hasInput: Bool

        /// The source range of the call.
        package let range: SourceRange
    }

    /// A clause that repartitions records by key.
    package struct Stage: Sendable {
        package enum Kind: String, CaseIterable, Sendable {
            case keyBy = "key-by"
            case deduplicate
            case process
            case join
            case pattern
        }

        package let kind: Kind

        /// The number of ``ProcessorForm/steps`` that precede the stage.
        package let stepCount: Int
        package let keyCount: Int

        /// Whether the key is a list, even if it has only one element.
        package let hasKeyList: Bool
        package let hasTimer: Bool

        /// The additional settings of a join, or nil for other stages.
        ///
        /// The stage's key is the key of the left side.
        package var join: Join?

        /// The name of each clause of a pattern, which is nil for a `without`.
        package var patternNames: [String?] = []

        /// The source range of the clause.
        package let range: SourceRange
    }

    /// The two sides of a `join`, each of which is a named member of the source union.
    package struct Join: Sendable {
        package let left: String
        package let right: String
        package let rightKeyCount: Int
        package let hasRightKeyList: Bool
        package let hasFunction: Bool

        package static let functionOption = "function"

        package static func problem(from: Int64, to: Int64) -> String {
            "the interval of a join cannot end (\(to) ms) before it starts (\(from) ms)"
        }
    }

    package static let stepLimit = 64
    package static let stageLimit = 8
    package static let keyLimit = 16
    package static let aggregateLimit = 100
    package static let patternClauseLimit: Int = 16

    package let steps: [Step]

    /// The keyed stages, in program order.
    package let stages: [Stage]

    /// The number of fields or functions that records are grouped by.
    package let keyCount: Int

    /// Whether the group key is a list, even if it has only one element.
    package let hasKeyList: Bool

    /// The aggregates of the window.
    ///
    /// If there is no window, the list is empty and the output of the last clause goes to the sink.
    package let aggregates: [Aggregate]

    package var hasWindow: Bool { !self.aggregates.isEmpty }

    // MARK: Options

    package static let windowOption = "window"

    package static func stepOption(_ index: Int) -> String { "step \(index)" }

    /// Returns the internal option name that stores the table of an `enrich` step.
    ///
    /// `asOption` and `missingOption` return the names for the step's `:as` and `:missing` options.
    package static func tableOption(_ index: Int) -> String { "table \(index)" }
    package static func asOption(_ index: Int) -> String { "as \(index)" }
    package static func missingOption(_ index: Int) -> String { "missing \(index)" }

    static let sideNamePrefix = "side "

    /// Returns the internal option name that stores the name of a side output.
    package static func sideNameOption(_ index: Int) -> String { "\(Self.sideNamePrefix)\(index)" }
    package static func sideSinkOption(_ index: Int) -> String { "side-sink \(index)" }

    package static func keyOption(_ index: Int) -> String { "key \(index)" }

    /// Returns the internal option name that stores a setting or function of the given stage.
    package static func stageOption(_ index: Int, _ name: String) -> String { "stage \(index) \(name)" }

    /// Returns the internal option name that stores the `function` or the `times` of a pattern's clause.
    package static func patternOption(_ stage: Int, _ clause: Int, _ name: String) -> String {
        Self.stageOption(stage, "clause \(clause) \(name)")
    }

    /// Returns the internal option name that stores a key of a join's right side.
    package static func rightKeyOption(_ stage: Int, _ index: Int) -> String { "stage \(stage) right key \(index)" }

    /// Returns the internal option name that stores an aggregate's input field or function.
    package static func inputOption(_ index: Int) -> String { "input \(index)" }

    /// Returns the internal option name that stores the numeric parameter of `top` or `quantile`.
    package static func parameterOption(_ index: Int) -> String { "parameter \(index)" }

    /// Returns the internal option name that stores a part of an `accumulate`.
    package static func accumulatorOption(_ index: Int, _ part: AccumulatorPart) -> String {
        "\(part == .initial ? "initial" : "accumulator") \(index) \(part.rawValue)"
    }

    /// Returns whether the option was generated from a clause rather than written as `:name value`.
    package static func isClause(_ option: String) -> Bool { option == Self.windowOption || option.contains(" ") }

    /// Returns whether the option holds a job function that is called for its return value.
    package static func isFunction(_ option: String) -> Bool {
        ["step ", "key ", "input ", "accumulator "].contains { option.hasPrefix($0) }
            || option.hasPrefix("stage ") && (option.contains(" key ") || option.hasSuffix(" \(Join.functionOption)"))
    }

    /// Returns whether the option is a function with keyed state.
    static func isStateful(_ option: String) -> Bool {
        option.hasPrefix("stage ") && (option.hasSuffix(" on-event") || option.hasSuffix(" on-timer"))
    }

    /// The fields that are added to each output record automatically.
    package static let windowFields = ["window-start", "window-end"]

    /// Returns the output field name of each group key, or nil if the key is not known yet.
    ///
    /// A key that is a field keeps its name. A key that is a function is named `key`, with its position appended if
    /// there are several keys.
    package static func keyNames(_ keys: [Constant?]) -> [String?] {
        keys.enumerated().map { index, key in
            switch key {
            case .some(.keyword(let name)): name
            case nil: nil
            default: keys.count == 1 ? "key" : "key-\(index + 1)"
            }
        }
    }
}

/// An option of `accumulate`, the aggregate that a program defines.
package enum AccumulatorPart: String, CaseIterable, Sendable {
    case initial
    case add
    case merge
    case result

    /// The number of parameters, if the part is a function.
    package var parameterCount: Int { self == .result ? 1 : 2 }

    package var usage: String {
        switch self {
        case .initial: "VALUE"
        case .add: "(lambda (total value) …)"
        case .merge: "(lambda (total other) …)"
        case .result: "(lambda (total) …)"
        }
    }
}

/// The aggregate functions that an `aggregate` clause supports.
package enum AggregateName: String, CaseIterable, Sendable {
    case count
    case countDistinct = "count-distinct"
    case countDistinctApproximate = "count-distinct-approx"
    case sum
    case min
    case max
    case mean
    case first
    case last
    case collect
    case top
    case quantile
    case accumulate
    /// The sequence number of a window's result, which has no state.
    case pane

    /// The maximum number of values that `top` keeps.
    package static let topLimit: Int64 = 10_000

    /// Whether the aggregate takes a number before the field.
    package var takesParameter: Bool { self == .top || self == .quantile }

    package var usage: String {
        switch self {
        case .count: "(count) or (count :field)"
        case .top: "(top 10 :field)"
        case .quantile: "(quantile 0.95 :field)"
        case .accumulate: "(accumulate [:field] :initial VALUE :add F :merge F [:result F])"
        case .pane: "(pane)"
        case .countDistinct, .countDistinctApproximate, .sum, .min, .max, .mean, .first, .last, .collect:
            "(\(self.rawValue) :field)"
        }
    }

    /// Returns the error for an invalid numeric parameter, or nil if it is valid.
    package func problem(withParameter value: Constant) -> (message: String, help: String)? {
        switch (self, value) {
        case (.top, .integer(1...Self.topLimit)), (.quantile, .float(0...1)), (.quantile, .integer(0...1)): nil
        case (.top, _):
            (
                "'top' needs the number of values to keep, found \(value.foundText)",
                "use a number from 1 to \(Self.topLimit)"
            )
        case (.quantile, _):
            ("quantile needs a fraction, found \(value.foundText)", "use a number from 0 to 1, such as 0.95")
        default: nil
        }
    }
}
