package import FluentSyntax

/// One step of a plan, with everything needed to run it.
package enum OperatorKind: Sendable {
    case source(ConnectorCall)
    case decode(DecodeStep)
    case map(MapFunction)
    case combine(CombineFunction)
    /// A shuffle.
    ///
    /// In a plan, this is the whole exchange. In a job graph, it is the operator that routes pairs into the exchange.
    case shuffle(Exchange)
    /// The receiving end of a shuffle.
    case merge(ShufflePayload)
    case reduce(ReduceFunction)
    case format(RecordFormat, isSorted: Bool)
    case sink(ConnectorCall)

    /// The name of this operator kind, as used in plans and operator IDs.
    package var name: String {
        switch self {
        case .source: "source"
        case .decode: "decode"
        case .map: "map"
        case .combine: "combine"
        case .shuffle: "shuffle"
        case .merge: "merge"
        case .reduce: "reduce"
        case .format: "format"
        case .sink: "sink"
        }
    }
}

/// The step that decodes the blocks of a source into records.
package struct DecodeStep: Sendable {
    package let format: RecordFormat

    /// The fields to decode, or nil to decode whole records.
    package let fields: [ProjectedField]?
    package let lines: LineCutting

    package init(format: RecordFormat, fields: [ProjectedField]? = nil, lines: LineCutting = .perLine) {
        self.format = format
        self.fields = fields
        self.lines = lines
    }
}

/// The direction in which the values of a key are sorted, in the order of `sort`.
package enum ValueOrder: String, Sendable {
    case ascending
    case descending
}

/// A hash shuffle between two stages.
package struct Exchange: Sendable {
    package let partitionCount: Int

    /// The number of key groups, which is fixed for the lifetime of the job.
    package let keyGroupCount: Int
    package let payload: ShufflePayload

    /// The order in which the receiver sorts the values of each key, or nil if it does not sort them.
    package let valueOrder: ValueOrder?

    package init(partitionCount: Int, keyGroupCount: Int, payload: ShufflePayload, valueOrder: ValueOrder? = nil) {
        precondition(
            partitionCount >= 1 && keyGroupCount >= partitionCount,
            "every partition must own at least one key group"
        )
        self.partitionCount = partitionCount
        self.keyGroupCount = keyGroupCount
        self.payload = payload
        self.valueOrder = valueOrder
    }
}
