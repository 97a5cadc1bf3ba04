extension JobForm.Kind {
    /// The names of the options that the form accepts, without the colon.
    package var optionNames: [String] {
        switch self {
        case .mapReduce:
            [
                "input", "output", "map", "combiner", "reduce", "sort-values", "partitions", "format", "on-error",
                "memory",
            ]
        case .streamingJob:
            ["input", "output", "window"] + Self.streamOptionNames + ["sides", "map", "combiner", "reduce"]
        case .streamProcessor: ["source", "sink"] + Self.streamOptionNames
        case .dataflow: ["on-error", "memory", "alerts", "late", "history"]
        }
    }

    private static let streamOptionNames = [
        "time", "watermark", "idle-after", "advance-when-idle", "drift-limit", "future-limit", "allowed-lateness",
        "late", "history", "trigger", "alerts", "format", "on-error", "memory",
    ]

    package var requiredOptions: [String] {
        switch self {
        case .mapReduce: ["input", "output", "map"]
        case .streamingJob: ["input", "window", "map"]
        case .streamProcessor: ["source"]
        case .dataflow: []
        }
    }

    /// Whether every form of this kind defines a stream.
    ///
    /// See also ``JobForm/isStream``.
    package var isStream: Bool { self == .streamingJob || self == .streamProcessor }

    /// The name of the option that specifies the source.
    package var sourceOption: String { self == .streamProcessor ? "source" : "input" }

    /// The name of the option that specifies the sink.
    package var sinkOption: String { self == .streamProcessor ? "sink" : "output" }

    /// Returns a hint for an unknown option, if it belongs to another kind of form or should be written as a clause.
    func advice(onUnknown option: String) -> String? {
        switch (self, option) {
        case (_, "sorted"), (_, "overwrite"): "set it on the sink: (distributed-path \"…\" :\(option) true)"
        case (.streamProcessor, "input"): "use :source for the input of a processor"
        case (.streamProcessor, "output"): "use :sink for the output of a processor"
        case (.streamProcessor, "map"): "write (map F) after the options"
        case (.streamProcessor, "window"), (.streamProcessor, "reduce"):
            "write (window WINDOW (group-by :field (aggregate :name (count)))) after the options"
        case (.streamingJob, "source"), (.mapReduce, "source"): "use :input for the source of a job"
        case (.streamingJob, "sink"), (.mapReduce, "sink"): "use :output for the sink of a job"
        default: nil
        }
    }
}
