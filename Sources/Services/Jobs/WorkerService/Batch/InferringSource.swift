package import ConnectorKit
internal import Engine
package import JobPlan
internal import Locks

/// A source of CSV files with `:types 'infer`, which ensures that all splits use the same column types.
///
/// The process that coordinates a batch job scans the files in advance and sends the results to its workers. Any other
/// reader scans the files itself when it first requests a split's location.
///
/// Isolation: any thread. A lock is held during the scan, because every reader needs the result.
package final class InferringSource: ForwardingSource, TypeInference {
    private struct State {
        var isInferred = false

        /// The scan results from which column types are inferred, or nil if the types are inferred separately for each
        /// resource.
        var evidence: TableEvidence?
        var schema: TableSchema?

        /// The pipe whose first block has already been read for type inference.
        var opened: (resource: String, reader: ReplayingReader)?
    }

    package let base: any Source
    private let spread: (any SpreadScanner)?
    private let request: InspectionRequest
    private let threadCount: Int
    private let state = Mutex(State())

    private static let splitBytes: Int64 = 16 << 20

    private init(_ source: any Source, _ spread: (any SpreadScanner)?, _ request: InspectionRequest, threadCount: Int) {
        (self.base, self.spread, self.request, self.threadCount) = (source, spread, request, threadCount)
    }

    /// Wraps `source` for type inference, or returns it unchanged if `step` does not infer types or it is a stream
    /// source.
    ///
    /// A source that decodes its own records is not wrapped, but is projected to the fields of `step`.
    ///
    /// `spread` and `call` are needed only if other nodes may have to read some of the files.
    package static func wrapping(
        _ source: any Source,
        spread: (any SpreadScanner)? = nil,
        of call: ConnectorSettings? = nil,
        decodedBy step: DecodeStep,
        threadCount: Int = 1
    ) -> any Source {
        if let projected = source.capabilities.variants.projected, let fields = step.fields {
            return projected(fields.map(\.name), fields.filter { !$0.isOptional }.map(\.name))
        }
        guard let inspection = CSVInspection(step), !(source is any StreamSource) else { return source }
        return InferringSource(source, spread, InspectionRequest(inspection, of: call), threadCount: threadCount)
    }

    package var sourceCapabilities: SourceCapabilities { self.base.capabilities.wrapped { $0.inference = self } }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let opened = try self.state.withLock { state throws(ConnectorError) -> ReplayingReader? in
            try self.inferOnDemand(&state)
            return state.opened?.resource == split.resource ? state.opened.take()?.reader : nil
        }
        if let opened { return opened }
        return try self.base.makeReader(for: split, framing: framing)
    }

    package func place(of split: Split) -> SplitPlace? {
        guard var place = self.base.place(of: split) else { return nil }
        let schema = self.state.withLock { state in
            // Ignore errors here, because they recur and are reported when the split is opened.
            try? self.inferOnDemand(&state)
            return state.schema
        }
        place.schema = schema.map { SchemaReference($0) }
        return place
    }

    package func infer(
        _ splits: [Split],
        isCancelled: @escaping @Sendable () -> Bool,
        noting note: (String) -> Void
    ) throws(ConnectorError) {
        try self.state.withLock { state throws(ConnectorError) in
            try self.infer(splits, &state, isCancelled: isCancelled, noting: note)
        }
    }

    package var evidence: [UInt8]? { self.state.withLock { $0.evidence }?.bytes }

    package func adopt(_ evidence: [UInt8]?) {
        self.state.withLock { self.adopt(evidence.flatMap { TableEvidence(bytes: $0) }, &$0) }
    }

    private func inferOnDemand(_ state: inout State) throws(ConnectorError) {
        guard !state.isInferred else { return }
        let framing = Framing.lines(lengthLimit: CompiledJob.lineBytesLimit)
        let splits = try self.base.enumerateSplits(framing: framing, targetBytes: Self.splitBytes)
        try self.infer(TableParts.withWholeTables(splits), &state, isCancelled: { false }, noting: { _ in })
    }

    private func infer(
        _ splits: [Split],
        _ state: inout State,
        isCancelled: @escaping @Sendable () -> Bool,
        noting note: (String) -> Void
    ) throws(ConnectorError) {
        let inspection = self.request.inspection
        let isFile = { (split: Split) in self.base.place(of: split)?.isRepeatable == true }
        let files = splits.filter(isFile)
        let pipe = splits.first { self.base.place(of: $0)?.isRepeatable == false }
        var evidence: TableEvidence?
        if !files.isEmpty || pipe != nil && splits.count > 1 {
            let scan = TableScan(self.base, inspection, threadCount: self.threadCount, isCancelled: isCancelled)
            if let spread = self.spread {
                evidence = try spread.evidence(of: files, self.request, local: scan, noting: note)
            } else {
                evidence = try scan.evidence(of: files)
            }
            // Opening a second pipe now could deadlock with a writer that writes to the pipes sequentially.
            if let pipe {
                let reader = try ReplayingReader(self.base.makeReader(for: pipe, framing: .stream))
                var collector = CSVInspection.Collector(inspection, split: pipe, place: self.base.place(of: pipe))
                _ = collector.add(reader.first)
                evidence?.merge(collector.finish(isAtEnd: reader.first.count < reader.first.capacity))
                state.opened = (pipe.resource, reader)
            }
        }
        guard evidence?.exceedsLimit != true else {
            let message =
                "cannot infer the types of '\(self.summary)': it has more than \(TableEvidence.columnLimit) columns; "
                + "specify the types that the program needs, as in :types {:price 'float}"
            throw ConnectorError(.user, retry: .never, message)
        }
        self.adopt(evidence, &state)
    }

    private func adopt(_ evidence: TableEvidence?, _ state: inout State) {
        state.isInferred = true
        state.evidence = evidence
        state.schema = evidence.map { self.request.inspection.schema(of: $0) }
    }
}

/// A reader that replays the first block of a pipe after that block has been inspected.
///
/// SAFETY: it is handed from the thread that inspected the pipe to the one that reads it, under the source's lock.
private final class ReplayingReader: SourceReader, @unchecked Sendable {
    let first = SourceBlock(capacity: TableScan.blockBytes)
    private let reader: any SourceReader
    private var isReplayed = false

    init(_ reader: any SourceReader) throws(ConnectorError) {
        self.reader = reader
        self.isReplayed = try reader.poll(into: self.first) == .end
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        guard !self.isReplayed else { return try self.reader.poll(into: block) }
        self.isReplayed = true
        block.fill(with: unsafe Array(UnsafeRawBufferPointer(start: self.first.base, count: self.first.count)))
        block.position = 0
        block.consumedBytes = self.first.consumedBytes
        return .block
    }

    func close() { self.reader.close() }
}
