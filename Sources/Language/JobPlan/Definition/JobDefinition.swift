package import FluentSyntax

/// An evaluated and validated `define-mapreduce` form, which is the input to the planner.
package struct JobDefinition: Sendable {
    package let name: String
    package let kind: JobForm.Kind
    package let input: ConnectorCall
    package let output: ConnectorCall

    /// The map function, which takes either a record or a key and a record.
    package let map: Closure

    /// The combiner, which is a builtin or a closure that takes the list of values.
    package let combiner: Constant?

    /// The reduce function, which takes a key and its values.
    ///
    /// If nil, the output of the map function is the result.
    package let reduce: Closure?

    /// The order in which the reduce function receives the values of a key, or nil if it is unspecified.
    package let valueOrder: ValueOrder?

    /// The number of partitions, from 1 to ``partitionLimit``.
    ///
    /// If nil, the planner chooses it.
    package let partitions: Int?

    /// The format of the input records.
    package let format: RecordFormat

    /// The format of the output pairs.
    package private(set) var sinkFormat: RecordFormat
    package let onError: ErrorPolicy

    /// The memory budget, at least ``memoryMinimumBytes``.
    ///
    /// If nil, the job runner chooses it.
    package let memoryBytes: Int64?

    /// Whether every partition is written in key order.
    package let isSorted: Bool

    /// The source range of the whole form.
    package let range: SourceRange

    /// The evaluated options by name.
    ///
    /// Another process can rebuild the definition from these and the program source.
    package internal(set) var optionValues: [String: Constant] = [:]

    package static let partitionLimit = 65_536
    package static let memoryMinimumBytes = MemorySize.jobMinimumBytes

    /// A copy of the job that writes JSON lines instead of writing to the store, so that outputs can be compared.
    package var writingLines: JobDefinition {
        var definition = self
        if case .stored = self.sinkFormat { definition.sinkFormat = .json }
        return definition
    }

    package init(
        name: String,
        kind: JobForm.Kind = .mapReduce,
        endpoints: (input: ConnectorCall, output: ConnectorCall),
        functions: (map: Closure, combiner: Constant?, reduce: Closure?),
        settings: Settings = Settings(),
        range: SourceRange
    ) {
        self.name = name
        self.kind = kind
        self.input = endpoints.input
        self.output = endpoints.output
        self.map = functions.map
        self.combiner = functions.combiner
        self.reduce = functions.reduce
        self.valueOrder = settings.valueOrder
        self.partitions = settings.partitions
        self.format = settings.format
        self.sinkFormat = settings.sinkFormat
        self.onError = settings.onError
        self.memoryBytes = settings.memoryBytes
        self.isSorted = settings.isSorted
        self.range = range
    }

    /// The options that have defaults.
    package struct Settings: Sendable {
        package var valueOrder: ValueOrder?
        package var partitions: Int?
        package var format = RecordFormat.text
        package var sinkFormat = RecordFormat.text
        package var onError = ErrorPolicy.fail
        package var memoryBytes: Int64?
        package var isSorted = false

        package init() {}
    }
}

/// An error that contains all problems with a job's options.
package struct JobDefinitionError: Error, Hashable, Sendable {
    /// The problems in program order.
    ///
    /// There is at least one.
    package let problems: [Diagnostic]

    package init(problems: [Diagnostic]) {
        self.problems = problems
    }
}
