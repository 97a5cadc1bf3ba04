package import ConnectorKit
internal import Engine
package import FluentSyntax
package import JobPlan
internal import ObjectStorage
internal import Platform

/// A sampler that reads the first records of a program's JSON files, or of CSV files with a header.
package struct SourceSampler: RecordSampling {
    private let connectors: any ConnectorResolver
    private let readsRemoteFiles: Bool

    /// The number of bytes to sample from each input file.
    private static let blockBytes = 256 << 10
    private static let lineBytesLimit = 16 << 20

    /// The time after which a sample of remote files is abandoned.
    private static let remoteTimeout = Duration.seconds(5)

    package init(_ connectors: any ConnectorResolver, readsRemoteFiles: Bool = false) {
        self.readsRemoteFiles = readsRemoteFiles
        self.connectors = connectors
    }

    package func sample(_ source: ConnectorCall, _ format: RecordFormat) -> RecordSample? {
        let isRemote = source.settings(overwriting: false).texts.contains { ObjectURL($0) != nil }
        guard self.readsRemoteFiles || !isRemote else { return nil }
        let deadline = ContinuousClock.Instant.current + Self.remoteTimeout
        return ConnectorCaller(warn: { _ in }, isCancelled: { .current > deadline }).run { self.read(source, format) }
    }

    private func read(_ source: ConnectorCall, _ format: RecordFormat) -> RecordSample? {
        let isTable = if case .csv(let dialect) = format { dialect.hasHeader } else { false }
        guard CallTraits(of: source.name).contains(.files), format == .json || isTable else { return nil }
        // A file that the job tails is sampled from its start, like any other file.
        let call = ConnectorCall(
            name: source.name,
            arguments: source.arguments,
            options: source.options.filter { $0.name != "follow" && $0.name != "rotates" },
            range: source.range
        )
        guard let made = try? self.connectors.makeSource(call.settings(overwriting: false)) else { return nil }
        let records: any Source = isTable ? made : JSONDocumentSource(made, use: .fields)
        let framing = Framing.lines(lengthLimit: Self.lineBytesLimit)
        var survey = RecordSurvey(format)
        let splits = made.sampleSplits()
        for split in splits {
            guard let reader = try? records.makeReader(for: split, framing: framing) else { continue }
            defer { reader.close() }
            let block = SourceBlock(capacity: Self.blockBytes)
            guard (try? reader.poll(into: block)) == .block else { continue }
            survey.add(block, of: split, place: made.place(of: split))
        }
        guard let resource = splits.first?.resource, let shape = survey.shape else { return nil }
        return RecordSample(resource: resource, shape: shape)
    }
}
