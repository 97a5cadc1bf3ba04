internal import ConnectorKit
internal import CoreTypes

/// The `stdin` source, which reads the standard input of the process that runs the job.
struct StandardInputSource: StreamSource {
    let encoding: TextEncoding?
    let ends: RecordEnds

    private static let taker = "another job, or an earlier run of this one,"

    var summary: String { StandardInput.name }
    var isBounded: Bool { true }

    // MARK: Batch jobs

    /// Returns a single split of unknown size.
    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try StandardInput.checkIsPiped()
        return [Split(id: SplitID(rawValue: 0), resource: StandardInput.name, start: 0, end: nil, weightBytes: 0)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try StandardInput.take(for: Self.taker)
        let opening = SplitOpening(split: split, framing: framing, encoding: self.encoding)
        return try opening.makeReader(pipe: StandardInput.open())
    }

    // MARK: Streams

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        try StandardInput.checkIsPiped()
        return [StreamSplit(name: StandardInput.name, position: 0)]
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        try PipeReader.checkIsPlain(self.encoding, of: StandardInput.name)
        return PipeReader(ends: self.ends, encoding: self.encoding) { () throws(ConnectorError) in
            try StandardInput.take(for: Self.taker)
            return try StandardInput.open()
        }
    }
}
