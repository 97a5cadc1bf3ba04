internal import CoreTypes

/// A source of partitioned logs of messages, which batch jobs can read up to their present ends.
package protocol LogSource: StreamSource, CapableSource {
    var scan: LogScan { get }

    /// Lists the non-empty ranges that a batch job reads, or with `isWhole` those of all retained messages.
    func ranges(isWhole: Bool, noting note: (String) -> Void) throws(ConnectorError) -> [LogRange]

    func makeLogReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any LogReader

    /// Returns whether a split of an earlier run belongs to a log that the source no longer selects.
    func excludes(split name: String) -> Bool
}

extension LogSource {
    package func excludes(split name: String) -> Bool { false }
    package var sourceCapabilities: SourceCapabilities { SourceCapabilities { $0.log = self } }
}

/// A reader of a ``LogSource``, which sets `MessageBlock.reader` when it fills a block.
package protocol LogReader: RemoteStreamReader, HeaderListingReader {
    func partition(of split: Int) -> (topic: String, number: Int)
}

extension LogReader {
    package var readerCapabilities: ReaderCapabilities {
        ReaderCapabilities(remote: self) { ($0.log, $0.headers, $0.coverage.knowledge) = (self, self, .exactEnds) }
    }
}

/// The settings with which a batch job reads a log.
package struct LogScan: Sendable {
    /// The timestamps of the messages to read, or nil for all.
    package var times: Range<Int64>?

    /// Whether each message is one string for a FluentAI job, which receives it as a line of JSON.
    package var isText = false

    package init() {}
}

/// Consecutive offsets of one partition.
package struct LogRange: Hashable, Sendable {
    /// The assumed size of a message, for load balancing and progress.
    package static let messageBytes: Int64 = 128

    /// The number of offsets in a split, which is large because each split opens a connection.
    private static let splitLength: Int64 = 2_000_000

    /// The maximum number of splits of a partition, most of whose offsets may have been compacted away.
    private static let splitLimit: Int64 = 64

    package let name: String
    package let offsets: Range<Int64>

    package init(_ name: String, _ offsets: Range<Int64>) {
        self.name = name
        self.offsets = offsets
    }

    package static func splits(of ranges: [LogRange]) -> [Split] {
        var splits: [Split] = []
        for range in ranges {
            let step = max(Self.splitLength, Int64(range.offsets.count) / Self.splitLimit + 1)
            for start in stride(from: range.offsets.lowerBound, to: range.offsets.upperBound, by: Int(step)) {
                let (id, count) = (SplitID(rawValue: splits.count), min(step, range.offsets.upperBound - start))
                let weight = min(count, Self.splitLength) * Self.messageBytes
                splits.append(
                    Split(id: id, resource: range.name, start: start, end: start + count, weightBytes: weight)
                )
            }
        }
        return splits
    }
}
