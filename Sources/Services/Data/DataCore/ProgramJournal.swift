internal import WireFormat

/// Makes what the top level of a program does count once: where an answer is lost, and where another node runs the program again.
///
/// Each transaction checks and writes a row, the head: a second copy finds another version, and so does a run whose place another
/// one has taken. For a job it also adds a page of notes to a queue, from which the next run learns what this one was told.
///
/// ## Order of calls
/// A job begins with ``claim(_:)``. Then one ``transaction(_:noting:)`` at a time, and ``committed(as:)`` where it counts, or
/// ``resolve(_:)`` where its first read doesn't hold.
package struct ProgramJournal: Sendable {
    /// What a call was answered, in the program's own encoding.
    package struct Note: Hashable, Sendable {
        package let content: [UInt8]

        /// Of the transaction that wrote it.
        package let version: UInt64
    }

    /// Why a run can't go on.
    package enum Obstacle: Error, Hashable, Sendable {
        /// A later run has the journal, or has ended the job.
        case superseded
        /// An earlier run did more than was noted.
        case incomplete
    }

    private struct Head: Hashable {
        let epoch: UInt64

        /// Tells the transactions of a run apart.
        var serial: UInt64 = 0
        var noteCount: UInt64 = 0
        var noteBytes: UInt64 = 0
        var isComplete = true
    }

    /// Of the head, and of the queue of pages.
    package let key: DataKey
    package let isOfJob: Bool

    /// Of the head, as far as this run knows.
    package private(set) var version: UInt64 = 0
    private var head: Head
    private var proposed: Head

    /// Of all notes; a program that has more goes on without them.
    package static let bytesLimit: UInt64 = 64 << 20

    /// The head of a program that isn't a job ends a day after its last transaction; answers are waited for a shorter time.
    private static let clientMilliseconds: Int64 = 86_400_000
    private static let spacePrefix = KeySpace.journal.rawValue

    /// `epoch`: Greater for each later run.
    package init(job: UInt64, epoch: UInt64) { self.init(DataKey(Self.space(of: job), []), isOfJob: true, epoch) }

    /// For a program that nobody runs again; `client` is drawn.
    package init(client: UInt64) { self.init(DataKey(KeySpace.clients.rawValue, "\(client)".utf8), isOfJob: false, 0) }

    private init(_ key: DataKey?, isOfJob: Bool, _ epoch: UInt64) {
        guard let key else { preconditionFailure("a number is short enough for a key") }
        (self.key, self.isOfJob) = (key, isOfJob)
        (self.head, self.proposed) = (Head(epoch: epoch), Head(epoch: epoch))
    }

    package static func space(of job: UInt64) -> String { "\(self.spacePrefix)\(job)" }

    /// Nil for a space that isn't a journal.
    package static func job(ofSpace space: String) -> UInt64? {
        space.hasPrefix(self.spacePrefix) ? UInt64(space.dropFirst(self.spacePrefix.count)) : nil
    }

    /// Whether another run could go on behind this one.
    package var keepsNotes: Bool { self.isOfJob && self.head.isComplete }

    /// What shuts earlier runs out; `row`: the head as they left it.
    package mutating func claim(_ row: DataStore.Row?) throws(Obstacle) -> DataTransaction {
        if let row {
            guard let last = Self.head(in: row), last.epoch <= self.head.epoch else { throw .superseded }
            guard last.isComplete else { throw .incomplete }
            (self.head.noteCount, self.head.noteBytes) = (last.noteCount, last.noteBytes)
            self.proposed.serial = last.serial
        }
        self.version = row?.version ?? 0
        return self.transaction(DataTransaction(operations: []), noting: [])
    }

    /// `work` with the head as its first read; its operations keep their places.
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

    package mutating func committed(as version: UInt64) { (self.head, self.version) = (self.proposed, version) }

    /// The head has another version than the transaction said; `row`: as it is now.
    ///
    /// - Returns: Whether an earlier copy of the transaction counts; otherwise it is to be made anew.
    package mutating func resolve(_ row: DataStore.Row?) throws(Obstacle) -> Bool {
        let found = row.flatMap { Self.head(in: $0) }
        guard !self.isOfJob || found?.epoch == self.head.epoch else { throw .superseded }
        self.version = row?.version ?? 0
        if found == self.proposed { self.head = self.proposed }
        // One that the program gave up on has come after all, and may have ended the notes.
        if found?.isComplete == false { self.head.isComplete = false }
        return found == self.proposed
    }

    /// Adds the notes of a page; they take the place of those of a transaction that the program had given up on.
    package static func read(_ page: QueueItem, into notes: inout [Note]) throws(Obstacle) {
        var reader = MessageReader(page.content)
        guard let first = try? reader.readCount(limit: notes.count),
            let contents = try? reader.readArray({ reader throws(MessageError) in try reader.readBytes() })
        else { throw .incomplete }
        notes.replaceSubrange(first..., with: contents.map { Note(content: $0, version: page.version) })
    }

    private static func bytes(of head: Head) -> [UInt8] {
        var writer = MessageWriter()
        for number in [head.epoch, head.serial, head.noteCount, head.noteBytes] { writer.write(number) }
        writer.write(head.isComplete)
        return writer.bytes
    }

    private static func head(in row: DataStore.Row) -> Head? {
        var reader = MessageReader(row.value)
        return try? Head(
            epoch: reader.read(),
            serial: UInt64(reader.readCount()),
            noteCount: UInt64(reader.readCount()),
            noteBytes: UInt64(reader.readCount()),
            isComplete: reader.readFlag()
        )
    }
}
