/// A file in an object store, where each request takes so long that readers fetch its bytes in advance.
package protocol RemoteFile: RandomAccessFile {
    /// The value of ``Split/version`` for the splits of this file.
    var version: String { get }

    /// Starts to fetch ranges, merging those that lie close together and ignoring bytes outside the file.
    ///
    /// Reads of these ranges need no request for as long as the result is retained. Errors are reported by the reads.
    func prefetch(_ ranges: [Range<Int64>]) -> any Prefetch

    /// Returns a view that reads ahead up to `end`, for one of `readerCount` readers that share a memory budget.
    func sequential(upTo end: Int64, readerCount: Int) -> any RandomAccessFile
}

/// Bytes that are being fetched in advance, and are discarded when this value is released.
package protocol Prefetch: Sendable {
    /// Whether every request has succeeded or failed.
    var isComplete: Bool { get }
}

/// The remote splits that the current thread reads next, and the bytes that have been fetched for them.
///
/// The owner of the splits calls ``expect(_:)``, and the reader of the format calls ``fill(from:_:)``, because only it
/// knows which bytes a split needs. The released protocols between the two have no parameter for this object.
// SAFETY: one thread uses the object at a time, and only that thread can reach it through `current`.
package final class ReadAhead: @unchecked Sendable {
    /// The bytes that a split needs.
    package struct Request {
        fileprivate let file: any RemoteFile
        fileprivate let ranges: [Range<Int64>]
        fileprivate let isPreliminary: Bool

        /// Creates a request.
        ///
        /// A preliminary request is for metadata, and is replaced by another request when that metadata has arrived.
        package init(_ file: any RemoteFile, _ ranges: [Range<Int64>], isPreliminary: Bool = false) {
            self.file = file
            self.ranges = ranges.map { $0.clamped(to: 0..<file.byteCount) }
            self.isPreliminary = isPreliminary
        }
    }

    private struct Entry {
        let prefetch: any Prefetch
        let byteCount: Int
        let isPreliminary: Bool
    }

    /// The maximum number of splits that are fetched in advance.
    package static let splitLimit = 64

    /// The budget for planning and for lookup tables, which run before a job's operators allocate memory.
    package static let byteLimitDefault = 8 << 20

    private static let bound = TaskLocal<ReadAhead?>(wrappedValue: nil)

    package static var current: ReadAhead? { self.bound.get() }

    /// The budget for the expected splits; the sequential readers of larger splits share a second one of this size.
    package let byteLimit: Int

    /// Whether only the first records of each split will be read.
    package var isSampling = false

    /// The number of splits that the thread has open.
    package var openCount = 1

    private var splits: [Split] = []
    private var entries: [Split: Entry] = [:]
    private var isFilled = true

    package init(byteLimit: Int = ReadAhead.byteLimitDefault) { self.byteLimit = byteLimit }

    /// Runs `body` with this object as the current one.
    package func run<Value, Failure: Error>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        try Self.bound.withValue(self) { Result<Value, Failure>(catching: body) }.get()
    }

    /// Sets the split that is about to be opened and those after it, and discards the bytes of all others.
    package func expect(_ splits: some Collection<Split>) {
        guard splits.first?.version != nil || !self.splits.isEmpty else { return }
        self.splits = splits.prefix(Self.splitLimit).filter { $0.version != nil }
        var kept: [Split: Entry] = [:]
        for split in self.splits { kept[split] = self.entries[split] }
        (self.entries, self.isFilled) = (kept, false)
    }

    /// Calls `body` for each split, while the splits after it are expected.
    package func visit<Failure: Error>(_ splits: [Split], _ body: (Split) throws(Failure) -> Void) throws(Failure) {
        try self.run { () throws(Failure) in
            for index in splits.indices {
                self.expect(splits[index...])
                try body(splits[index])
            }
        }
    }

    /// Returns the version under which a resource of the expected splits was listed.
    package func version(of resource: String) -> String? {
        self.splits.first { $0.resource == resource && $0.resource.utf8.elementsEqual(resource.utf8) }?.version
    }

    /// Starts the requests of as many expected splits as fit in the budget, if the first one belongs to `resource`.
    ///
    /// Only the first call after ``expect(_:)`` has an effect, so the outermost reader interprets the splits.
    package func fill(from resource: String, _ request: (Split) -> Request?) {
        guard !self.isFilled, self.splits.first?.resource == resource else { return }
        self.isFilled = true
        var total = self.entries.values.reduce(0) { $0 + $1.byteCount }
        for split in self.splits {
            let old = self.entries[split]
            if let old, !old.isPreliminary || !old.prefetch.isComplete { continue }
            guard let next = request(split) else { continue }
            let count = next.ranges.reduce(0) { $0 + min($1.count, self.byteLimit + 1) }
            total += count - (old?.byteCount ?? 0)
            guard total <= self.byteLimit else { return }
            let prefetch = next.file.prefetch(next.ranges)
            self.entries[split] = Entry(prefetch: prefetch, byteCount: count, isPreliminary: next.isPreliminary)
        }
    }
}
