/// The optional abilities of a stream reader, each of which is nil if the reader lacks it.
package struct ReaderCapabilities {
    package var files: (any FileStreamReader)?
    package var remote: (any RemoteStreamReader)?
    package var transactions: (any TransactionalReader)?
    package var log: (any LogReader)?
    package var headers: (any HeaderListingReader)?
    package var coverage = ReadCoverage()

    /// Whether the program has asked to receive each message without a value as a nil record.
    package var deliversTombstones = false

    package init(_ configure: (inout Self) -> Void = { _ in }) { configure(&self) }

    /// Creates the entries of a reader that covers its input up to the ends that its system last confirmed.
    package init(remote: any RemoteStreamReader, _ configure: (inout Self) -> Void) {
        (self.remote, self.coverage.age) = (remote, remote.confirmEnds)
        configure(&self)
    }
}

/// A reader's account of the time up to which it has read all of its input.
package struct ReadCoverage {
    /// What the reader knows about the input that existed ``age`` milliseconds ago.
    package enum Knowledge {
        /// All of it has been polled.
        case polled
        /// It lies before the end positions, which the reader passes even if newer records keep arriving.
        case exactEnds
        /// It lies before the end positions, which may be estimates.
        case estimatedEnds
    }

    package var knowledge = Knowledge.estimatedEnds

    /// Updates the reader's knowledge and returns its age in milliseconds, or nil if it has none.
    package var age: () -> Int64? = { 0 }

    /// Whether input may have been found for a reader that has no split yet.
    package var awaitsSplits = false
}

package protocol CapableReader: StreamReader {
    var readerCapabilities: ReaderCapabilities { get }
}

extension StreamReader {
    package var capabilities: ReaderCapabilities { (self as? any CapableReader)?.readerCapabilities ?? .init() }
}

/// A reader whose knowledge of the ends of its splits comes from another system, and can therefore be out of date.
package protocol RemoteStreamReader: CapableReader {
    /// Updates the end positions, and returns how many milliseconds ago the system confirmed them.
    ///
    /// The result is nil during an outage of any part of the source, even if it affects only another reader's splits.
    func confirmEnds() -> Int64?

    /// Returns the number of positions after the last polled message that are known to hold no record.
    func gap(of split: Int) -> Int64

    /// Returns whether the source may have a split that no subtask reads yet, for which the watermark must wait.
    ///
    /// Only streams call it. From the first call, the reader expects splits to be added and removed.
    func checkForNewSplits() -> Bool

    /// Asks the reader to interleave a backlog of several splits by time, before any split is added.
    ///
    /// The reader may use `memoryBytes` for the messages of splits that are ahead.
    func mergeByTime(memoryBytes: Int)
}

extension RemoteStreamReader {
    package func mergeByTime(memoryBytes: Int) {}
    package func checkForNewSplits() -> Bool { false }
    package var readerCapabilities: ReaderCapabilities { ReaderCapabilities(remote: self) { _ in } }
}
