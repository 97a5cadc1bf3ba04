/// The destination of one edge from a window stage, which decides whether a second result can replace the first.
package final class ResultConsumer {
    package enum Kind {
        /// A topic, in which the latest result for a key and window counts.
        case topic
        /// A map or a table, in which the latest result for a key counts.
        case keyed
        /// A sink that keeps every result.
        case appending
        /// Another stage, which would aggregate both results.
        case stage
    }

    let edge: Int
    private let findKind: () throws(EngineError) -> Kind
    private let makeSteps: (() -> SinkStage)?
    private var knownKind: Kind?
    private var steps: SinkStage?
    private lazy var input = EmittedRecords()
    private lazy var output = EmittedRecords()

    /// Creates a consumer, whose functions are called only for a late record, because `kind` may query a database.
    ///
    /// `makeSteps` returns another instance of the steps before the sink.
    package init(
        edge: Int,
        makeSteps: (() -> SinkStage)? = nil,
        kind: @escaping () throws(EngineError) -> Kind
    ) {
        (self.edge, self.makeSteps, self.findKind) = (edge, makeSteps, kind)
    }

    func kind() throws(EngineError) -> Kind {
        if let kind = self.knownKind { return kind }
        let kind: Kind = try self.findKind()
        self.knownKind = kind
        return kind
    }

    /// Returns the encoded values that would arrive for the records from the given index, without any side effect.
    func preview(_ records: EmittedRecords, from first: Int, notes: FunctionNotes?) -> [[UInt8]] {
        guard let makeSteps else { return (first..<records.count).map { records.record($0).array } }
        if self.steps == nil {
            self.steps = makeSteps()
            self.steps?.divert(to: self.output, notes: notes)
        }
        let wasMuted: Bool = notes?.isMuted ?? false
        notes?.commit()
        notes?.isMuted = true
        defer { notes?.isMuted = wasMuted }
        self.input.removeAll()
        self.output.removeAll()
        for index in first..<records.count {
            self.input.append(records.record(index), time: records.time(index), key: records.key(index))
        }
        // The steps report their errors when they receive the record itself.
        try? self.steps?.write(self.input)
        return (0..<self.output.count).map { self.output.record($0).array }
    }
}
