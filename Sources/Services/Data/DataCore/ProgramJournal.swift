internal import WireFormat

/// A journal that gives exactly-once semantics to the side effects of a program's top-level code, even if a response is
/// lost or another node reruns the program.
///
/// Each transaction is conditional on the version of a head row and updates that row, which fences off both duplicate
/// transactions and superseded runs. For a job, the transaction also appends a page of journal entries to a queue, so
/// that the next run can replay the results that this run received.
///
/// ## Order of calls
///
/// A job starts with ``claim(_:)``. It then submits one ``transaction(_:noting:)`` at a time, followed by
/// ``committed(as:)`` if that commits, or by ``resolve(_:)`` if its first read conflicts.
package struct ProgramJournal: Sendable {
    /// A journal entry, which holds the result of a call in the program's own encoding.
    package struct Note: Hashable, Sendable {
        package let content: [UInt8]

        /// The version of the transaction that wrote the entry.
        package let version: UInt64

        package init(content: [UInt8], version: UInt64) { (self.content, self.version) = (content, version) }
    }

    /// The reason why a run cannot continue.
    package enum Obstacle: Error, Hashable, Sendable {
        /// A later run has claimed the journal or has ended the job.
        case superseded
        /// An earlier run had side effects that the journal did not record.
        case incomplete
    }

    private struct Head: Hashable {
        let epoch: UInt64

        /// A serial number that identifies a transaction within a run.
        var serial: UInt64 = 0
        var noteCount: UInt64 = 0
        var noteBytes: UInt64 = 0
        var isComplete = true
    }

    /// The key shared by the journal's head row and its queue of pages.
    package let key: DataKey
    package let isOfJob: Bool

    /// The latest version of the head row that this run has seen.
    package private(set) var version: UInt64 = 0
    private var head: Head
    private var proposed: Head

    /// The maximum total size of the entries.
    ///
    /// A program that exceeds it continues without journalling.
    package static let bytesLimit: UInt64 = 64 << 20

    /// The time to live of the journal's head row for a program that does not run as a job, measured from the last
    /// transaction.
    ///
    /// One day exceeds the longest wait for a reply.
    private static let clientMilliseconds: Int64 = 86_400_000
    private static let spacePrefix = KeySpace.journal.rawValue

    /// Creates the journal of a job.
    ///
    /// `epoch` must increase with each run.
    package init(job: UInt64, epoch: UInt64) { self.init(DataKey(Self.space(of: job), []), isOfJob: true, epoch) }

    /// Creates the journal of a program that is never rerun.
    ///
    /// `client` is a random number.
    package init(client: UInt64) { self.init(DataKey(KeySpace.clients.rawValue, "\(client)".utf8), isOfJob: false, 0) }

    private init(_ key: DataKey?, isOfJob: Bool, _ epoch: UInt64) {
        guard let key else { preconditionFailure("a number always fits in a key") }
        (self.key, self.isOfJob) = (key, isOfJob)
        (self.head, self.proposed) = (Head(epoch: epoch), Head(epoch: epoch))
    }

    package static func space(of job: UInt64) -> String { "\(self.spacePrefix)\(job)" }

    /// Returns the transaction that removes the journal of a job.
    package static func removal(of job: UInt64) -> DataTransaction {
        DataTransaction(operations: [.clear(space: self.space(of: job), buckets: 0..<DataKey.bucketCount)])
    }

    /// Returns the job that owns a journal space, or nil for any other space.
    package static func job(ofSpace space: String) -> UInt64? {
        space.hasPrefix(self.spacePrefix) ? UInt64(space.dropFirst(self.spacePrefix.count)) : nil
    }

    /// Whether journal entries are still being recorded, so that another run could resume where this one stops.
    package var keepsNotes: Bool { self.isOfJob && self.head.isComplete }

    /// Returns the transaction that fences off earlier runs.
    ///
    /// `row` is the journal's current head row.
    package mutating func claim(_ row: DataStore.Row?) throws(Obstacle) -> DataTransaction {
        if let row {
            guard let last = Self.head(in: row.value), last.epoch <= self.head.epoch else { throw .superseded }
            guard last.isComplete else { throw .incomplete }
            (self.head.noteCount, self.head.noteBytes) = (last.noteCount, last.noteBytes)
            self.proposed.serial = last.serial
        }
        self.version = row?.version ?? 0
        return self.transaction(DataTransaction(operations: []), noting: [])
    }

    /// Returns `work` with a check of the head row inserted as its first read.
    ///
    /// The indices of its operations do not change.
    package mutating func transaction(_ work: DataTransaction, noting notes: [[UInt8]]) -> DataTransaction {
        var (work, next) = (work, self.head)
        next.serial = self.proposed.serial + 1
        if self.keepsNotes, !notes.isEmpty {
            var page = MessageWriter()
            page.write(next.noteCount)
            page.write(notes) { note, writer in writer.write(note) }
            next.noteCount += UInt64(notes.count)
            next.noteBytes += UInt64(DataStore.cost(self.key, page.bytes))
            next.isComplete = next.noteBytes <= Self.bytesLimit && page.bytes.count <= DataStore.contentBytesLimit
            let bucket = self.key.bucket
            work.operations.append(
                next.isComplete
                    ? .append(self.key, page.bytes, milliseconds: 0)
                    : .clear(space: self.key.space, buckets: bucket..<(bucket + 1))
            )
        }
        self.proposed = next
        work.reads.insert(DataTransaction.Read(self.key, version: self.version), at: 0)
        work.operations.append(
            .set(self.key, Self.bytes(of: next), milliseconds: self.isOfJob ? nil : Self.clientMilliseconds)
        )
        return work
    }

    /// Lets the next entries replace all but the first `count`.
    package mutating func keepNotes(_ count: Int) { self.head.noteCount = min(self.head.noteCount, UInt64(count)) }

    package mutating func committed(as version: UInt64) { (self.head, self.version) = (self.proposed, version) }

    /// Resolves a conflict on the head row, whose current value is `row`.
    ///
    /// - Returns: True if an earlier submission of the transaction committed, or false if the transaction must be
    ///   rebuilt.
    package mutating func resolve(_ row: DataStore.Row?) throws(Obstacle) -> Bool {
        let found = row.flatMap { Self.head(in: $0.value) }
        guard !self.isOfJob || found?.epoch == self.head.epoch else { throw .superseded }
        self.version = row?.version ?? 0
        if found == self.proposed { self.head = self.proposed }
        // A transaction that the program abandoned has nevertheless committed, and may have disabled the journal.
        if found?.isComplete == false { self.head.isComplete = false }
        return found == self.proposed
    }

    /// Appends a page's journal entries to `notes`, replacing the entries of any abandoned transaction.
    package static func read(_ page: QueueItem, into notes: inout [Note]) throws(Obstacle) {
        try self.read(page.content, version: page.version, into: &notes)
    }

    /// Returns the entries of a job's journal in a copy of the store, or nil if the journal has overflowed.
    package static func notes(of job: UInt64, in store: DataStore) -> [Note]? {
        let key: DataKey = ProgramJournal(job: job, epoch: 0).key
        let entries = { (kind: DataStore.Entry.Kind) -> [DataStore.Entry] in
            store.entries(kind, inBucket: key.bucket) { $0 == key.space }.filter { $0.key == key }
        }
        guard entries(.row).allSatisfy({ self.head(in: $0.content)?.isComplete == true }) else { return nil }
        var notes: [Note] = []
        do { for page in entries(.item) { try self.read(page.content, version: 0, into: &notes) } } catch { return nil }
        return notes
    }

    private static func read(_ page: [UInt8], version: UInt64, into notes: inout [Note]) throws(Obstacle) {
        var reader = MessageReader(page)
        guard let first = try? reader.readCount(limit: notes.count),
            let contents = try? reader.readArray({ reader throws(MessageError) in try reader.readBytes() })
        else { throw .incomplete }
        notes.replaceSubrange(first..., with: contents.map { Note(content: $0, version: version) })
    }

    private static func bytes(of head: Head) -> [UInt8] {
        var writer = MessageWriter()
        for number in [head.epoch, head.serial, head.noteCount, head.noteBytes] { writer.write(number) }
        writer.write(head.isComplete)
        return writer.bytes
    }

    private static func head(in bytes: [UInt8]) -> Head? {
        var reader = MessageReader(bytes)
        return try? Head(
            epoch: reader.read(),
            serial: UInt64(reader.readCount()),
            noteCount: UInt64(reader.readCount()),
            noteBytes: UInt64(reader.readCount()),
            isComplete: reader.readFlag()
        )
    }
}
