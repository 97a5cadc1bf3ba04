internal import Columns

/// A pure state machine that turns the messages of one replication connection into pages of changes.
///
/// Source: the PostgreSQL manual, "Streaming Replication Protocol" and "Logical Replication Message Formats" (version 1).
struct ChangeAssembler {
    enum Request {
        /// The caller must call ``define(_:as:)`` for each member that reads the table.
        case define(LogRelation)
        case reply
    }

    /// The start of the year 2000, from which the server counts time, in milliseconds since 1970.
    static let epochMilliseconds: Int64 = 946_684_800_000

    /// The OID of each member's table, or 0 if its changes are ignored.
    private let tables: [UInt32]

    /// The position before which each member already has the transactions.
    private var starts: [Int64]
    private var builders: [PageBuilder?]
    private var pages: [ChangePage] = []
    private var old: [LogValue] = []
    private var new: [LogValue] = []
    private var commitTime: Int64 = 0
    private var commit = CommitMark(position: 0)

    /// The error for a change of each member that has no layout.
    private var undefined: [PostgresError]

    /// The last transaction of this connection that changed one of the tables.
    private(set) var mark: CommitMark?

    /// The check of the transactions before ``position`` that the server sends again, until it is complete.
    private(set) var history: HistoryCheck?

    /// The position before which all transactions have been received.
    ///
    /// It is never the position of a row, because rows can share one and are sent in the order of their commits.
    private(set) var position: Int64
    private(set) var isInTransaction = false

    init(tables: [UInt32], starts: [Int64]? = nil, position: Int64, history: HistoryCheck? = nil) {
        self.starts = starts ?? tables.map { _ in 0 }
        self.undefined = tables.map { _ in MessageCursor.malformed }
        self.history = history
        self.tables = tables
        self.builders = tables.map { _ in nil }
        self.position = position
    }

    /// The position that this connection has reached.
    var received: Int64 { self.history?.position ?? self.position }

    var hasFullPages: Bool { !self.pages.isEmpty }

    mutating func takeFullPages() -> [ChangePage] { exchange(&self.pages, with: []) }

    /// Returns the remaining changes before ``position``, or nil while a transaction is incomplete.
    mutating func takeCommitted() -> [ChangePage]? {
        guard !self.isInTransaction else { return nil }
        for member in self.builders.indices { self.closePage(of: member) }
        return self.takeFullPages()
    }

    mutating func define(_ member: Int, as layout: ChangeLayout) {
        self.closePage(of: member)
        self.builders[member] = PageBuilder(member: member, layout: layout)
    }

    /// Ignores a member's transactions before a position, because a new snapshot has them.
    mutating func skip(_ member: Int, before position: Int64) { self.starts[member] = position }

    /// Makes a member's new changes fail until it is defined again.
    mutating func refuse(_ member: Int, with error: PostgresError) {
        self.closePage(of: member)
        (self.builders[member], self.undefined[member]) = (nil, error.concerning(member))
    }

    private mutating func checkHistory(before position: Int64) throws(PostgresError) {
        if try self.history?.advance(to: position) == true { self.history = nil }
    }

    /// Notes a change of a table, and returns false if the job has already read it.
    private mutating func acceptChange(of member: Int) throws(PostgresError) -> Bool {
        try self.history?.noteChange(in: self.commit)
        self.mark = self.commit
        return self.history == nil && self.commit.position >= self.starts[member]
    }

    private mutating func closePage(of member: Int) {
        if let page = self.builders[member]?.take() { self.pages.append(page) }
    }

    /// Processes one message.
    ///
    /// The assembler must be discarded after an error.
    mutating func step(_ message: Bytes) throws(PostgresError) -> Request? {
        var cursor = MessageCursor(message)
        let (frame, sent, _) = (try cursor.tag(), try cursor.read(Int64.self), try cursor.take(8))
        if frame == "k" {
            // Keepalives move the slot of a job whose tables do not change.
            if !self.isInTransaction {
                try self.checkHistory(before: sent)
                self.position = max(self.position, sent)
            }
            return try cursor.read(UInt8.self) == 0 ? nil : .reply
        }
        let (_, tag) = (try cursor.take(8), try cursor.tag())
        guard frame == "w", self.isInTransaction == (tag != "B") else { throw MessageCursor.malformed }
        switch tag {
        case "I", "U", "D":
            let table = try cursor.read(UInt32.self)
            for member in self.tables.indices where self.tables[member] == table {
                try self.add(tag, cursor, to: member)
            }
        case "B":
            let (position, time) = (try cursor.read(Int64.self), try cursor.read(Int64.self))
            self.commit = CommitMark(position: position, microseconds: time)
            self.history?.noteTransaction(self.commit)
            try self.checkHistory(before: position)
            self.commitTime = time / 1_000 + Self.epochMilliseconds
            self.isInTransaction = true
        case "C":
            _ = try cursor.take(9)
            let end = try cursor.read(Int64.self)
            guard end > self.position || self.history != nil else {
                throw PostgresError("the server sent a transaction for the second time")
            }
            try self.checkHistory(before: end)
            (self.position, self.isInTransaction) = (max(self.position, end), false)
        case "T":
            let (count, _) = (try cursor.read(UInt32.self), try cursor.take(1))
            for _ in 0..<count {
                let table = try cursor.read(UInt32.self)
                for member in self.tables.indices where self.tables[member] == table { try self.truncate(member) }
            }
        case "R":
            let relation = try LogRelation(from: &cursor)
            return self.tables.contains(relation.oid) ? .define(relation) : nil
        case "O", "Y", "M": break
        default: throw MessageCursor.malformed
        }
        return nil
    }

    /// Adds a truncation, which has a page of its own.
    private mutating func truncate(_ member: Int) throws(PostgresError) {
        guard try self.acceptChange(of: member) else { return }
        guard self.builders[member] != nil else { throw self.undefined[member] }
        self.closePage(of: member)
        try self.append(.truncate, [], to: member)
        self.closePage(of: member)
    }

    private mutating func append(_ kind: ChangeKind, _ row: [LogValue], to member: Int) throws(PostgresError) {
        try self.builders[member]?.append(kind, row, time: self.commitTime)
    }

    private mutating func add(_ tag: Unicode.Scalar, _ cursor: MessageCursor, to member: Int) throws(PostgresError) {
        guard try self.acceptChange(of: member) else { return }
        guard let layout = self.builders[member]?.layout else { throw self.undefined[member] }
        var cursor = cursor
        let first = try cursor.tag()
        let hasOld = first == "K" || first == "O"
        guard hasOld ? tag != "I" : first == "N" && tag != "D" else { throw MessageCursor.malformed }
        if hasOld { try cursor.row(width: layout.width, into: &self.old) }
        if tag != "D" {
            if hasOld, try cursor.tag() != "N" { throw MessageCursor.malformed }
            try cursor.row(width: layout.width, into: &self.new)
        }
        let deletion: ChangeKind = first == "O" && (layout.isForRecords || layout.key.isEmpty) ? .delete : .deleteKey
        if tag == "D" {
            try self.append(deletion, self.old, to: member)
        } else if hasOld {
            try self.update(layout, deletion: deletion, of: member)
        } else {
            try self.append(tag == "I" ? .insert : .update, self.new, to: member)
        }
        if self.builders[member]?.isFull == true { self.closePage(of: member) }
    }

    /// Adds an update whose old row or old key is known.
    private mutating func update(_ layout: ChangeLayout, deletion: ChangeKind, of member: Int) throws(PostgresError) {
        var missing: Int?
        for (index, position) in layout.positions.enumerated() {
            guard case .unchanged = self.new[position] else { continue }
            if case .text = self.old[position] { self.new[position] = self.old[position] } else { missing = index }
        }
        if layout.key.allSatisfy({ self.old[layout.positions[$0]].equals(self.new[layout.positions[$0]]) }) {
            if deletion == .delete { try self.append(.old, self.old, to: member) }
            return try self.append(.update, self.new, to: member)
        }
        if let missing {
            throw PostgresError(
                needingSnapshot:
                    "the key of a row of \(layout.table) changed, and the server did not send the large value in its "
                    + "column \(Quoted.name(layout.columns[missing].name))",
                help: "run ALTER TABLE \(layout.table) REPLICA IDENTITY FULL, and "
            ).concerning(member)
        }
        try self.append(deletion, self.old, to: member)
        try self.append(.insert, self.new, to: member)
    }
}
