package import ConnectorKit

/// A store for data that does not fit in an operator's memory.
///
/// It holds runs of byte blocks, which are written once and read sequentially.
///
/// Blocks are opaque, and each is read back exactly as it was written. Any call may block on a local disk.
package protocol SpillStore: Sendable {
    /// Starts a run.
    ///
    /// Any number of runs may be written concurrently, each by one thread.
    func makeRun() throws(SpillError) -> any SpillRunWriter
}

/// A writer for one spilled run.
///
/// ## Order of calls
/// Call `append` any number of times, and then `finish` once. Releasing an unfinished writer frees its disk space.
package protocol SpillRunWriter: AnyObject {
    /// Stores a block of 1 to ``SpillLimits/blockBytes`` bytes.
    ///
    /// The caller may reuse the memory when the call returns.
    ///
    /// After an error the run is lost, and the caller must release the writer.
    func append(_ block: UnsafeRawBufferPointer) throws(SpillError)

    /// Finishes the run.
    func finish() throws(SpillError) -> any SpillRun
}

extension SpillRunWriter {
    /// Appends any number of bytes, splitting them into blocks of the maximum size.
    func append(pieces start: UnsafeRawPointer, count: Int) throws(SpillError) {
        var offset = 0
        while offset < count {
            let size = min(count - offset, SpillLimits.blockBytes)
            unsafe try self.append(UnsafeRawBufferPointer(start: start + offset, count: size))
            offset += size
        }
    }
}

/// A completely written spill run.
///
/// Its disk space is freed when the last reference to it is released.
package protocol SpillRun: AnyObject, Sendable {
    /// The size of the run on disk.
    var storedBytes: Int64 { get }

    /// Opens the run at its start.
    ///
    /// Several readers may be open at the same time.
    func makeReader() throws(SpillError) -> any SpillRunReader
}

/// A sequential reader of one run, for use by one thread at a time.
///
/// It keeps the run alive.
package protocol SpillRunReader: AnyObject {
    /// Reads the run's next block into `block`, growing it if necessary.
    ///
    /// At the end of the run, returns false and leaves `block` empty.
    func next(into block: SourceBlock) throws(SpillError) -> Bool
}

/// The limits that every spill store must support.
package enum SpillLimits {
    /// The maximum size of a block, 1 MiB.
    package static let blockBytes = 1 << 20
}

/// An error that occurred while spilling data or reading it back.
package struct SpillError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Reason: Hashable, Sendable {
        /// The disk is full, or its quota is exhausted.
        case noSpace
        /// The data read differs from the data written.
        case corrupt
        /// A disk operation failed, or memory is exhausted.
        case failed
    }

    package let reason: Reason

    /// A human-readable description of what was attempted, what happened and what to do.
    package let message: String

    package init(_ reason: Reason, _ message: String) {
        self.reason = reason
        self.message = message
    }

    package var description: String { self.message }
}
