import Testing

@testable import DataCore

@Suite struct ProgramJournalTests {
    private var log = StoreUnderTest()
    private let work = DataTransaction(operations: [.send("x", to: "a/q")])

    private mutating func begin(epoch: UInt64) throws -> ProgramJournal {
        var journal = ProgramJournal(job: 7, epoch: epoch)
        _ = try self.log.perform(.transact(try journal.claim(self.log.store[journal.key])))
        journal.committed(as: self.log.index)
        return journal
    }

    @Test mutating func `a duplicate transaction conflicts and detects that the first one committed`() throws {
        var journal = try self.begin(epoch: 1)
        let transaction = journal.transaction(self.work, noting: [[1]])
        _ = try self.log.perform(.transact(transaction))

        let second = try self.log.perform(.transact(transaction))
        let counts = try journal.resolve(self.log.store[journal.key])

        #expect(second == .conflict(read: 0) && counts)
    }

    @Test mutating func `a superseded run cannot write or reclaim the journal`() throws {
        var old = try self.begin(epoch: 1)
        _ = try self.begin(epoch: 2)

        let outcome = try self.log.perform(.transact(old.transaction(self.work, noting: [])))

        let head = self.log.store[old.key]
        #expect(outcome == .conflict(read: 0))
        #expect(throws: ProgramJournal.Obstacle.superseded) { try old.resolve(head) }
        #expect(throws: ProgramJournal.Obstacle.superseded) { try old.claim(head) }
    }

    @Test mutating func `the journal records what the program saw, even if a transaction commits after a timeout`()
        throws
    {
        var journal = try self.begin(epoch: 1)
        _ = try self.log.perform(.transact(journal.transaction(self.work, noting: [[1]])))

        _ = try self.log.perform(.transact(journal.transaction(self.work, noting: [[2], [3]])))
        let counts = try journal.resolve(self.log.store[journal.key])
        _ = try self.log.perform(.transact(journal.transaction(self.work, noting: [[2], [3]])))

        var notes: [ProgramJournal.Note] = []
        for page in self.log.store.items(of: journal.key, limit: 10) { try ProgramJournal.read(page, into: &notes) }
        #expect(!counts && notes.map(\.content) == [[2], [3]])
    }

    @Test mutating func `a program that overflows its journal continues but cannot be resumed`() throws {
        var journal = try self.begin(epoch: 1)
        let note = [UInt8](repeating: 0, count: Int(ProgramJournal.bytesLimit) / 16)

        for _ in 0..<17 {
            _ = try self.log.perform(.transact(journal.transaction(self.work, noting: [note])))
            journal.committed(as: self.log.index)
        }

        var next = ProgramJournal(job: 7, epoch: 2)
        let store = self.log.store
        #expect(store.items(of: "a/q", limit: 100).count == 17 && store.byteCount < note.count)
        #expect(throws: ProgramJournal.Obstacle.incomplete) { try next.claim(store[next.key]) }
    }
}
