internal import ConnectorKit
internal import Platform
internal import Synchronization

/// The tables that join a slot or leave it while the others continue.
///
/// Source: docs/decisions/0204-a-table-joins-a-running-capture.md
extension ChangeReceiver {
    /// The number of times, 20 ms apart, that the slot waits for the joining tables to reach its position.
    private static let meetingLimit = 50

    /// The number of times, 20 ms apart, that a new connection waits for the server to release the slot.
    private static let releaseLimit = 150

    var members: LogMembers { self.channel.state.withLock { $0.members } }

    /// Stops reading one table, or returns false if the whole job must fail.
    func giveUp(_ member: Int, after error: PostgresError) -> Bool {
        var members: LogMembers = self.members
        guard let table = self.all.members[member].source.separateTable, members.lose(member) else { return false }
        table.fail(because: self.explaining(error, of: [self.all.tables[member]]).description)
        return self.channel.state.withLock { $0.members.lose(member) }
    }

    /// Waits briefly until no connection has the slot, so that the next one does not report an outage.
    func awaitDeparture() {
        guard let catalog = try? self.connect() else { return }
        for _ in 0..<Self.releaseLimit {
            guard (try? catalog.slot(named: self.capture.slot.name))?.process != nil else { return }
            self.channel.wakeup.wait(milliseconds: 20)
        }
    }

    /// Throws if the monitor has given up a table that the connection reads.
    func checkMembers() throws(PostgresError) {
        for member in self.capture.members {
            guard let cause = member.source.separateTable?.failure else { continue }
            throw PostgresError(needingSnapshot: cause).concerning(member.index)
        }
    }

    /// Starts or ends the separate reading of the joining tables, and returns whether they have been admitted.
    ///
    /// `boundary` is the position up to which everything has been published, or nil within a transaction.
    func superviseJoin(at boundary: Int64?) -> Bool {
        let (joining, join) = self.channel.state.withLock { ($0.members.joining, $0.join) }
        guard !joining.isEmpty else { return false }
        guard let join else {
            self.startJoin(of: joining)
            return false
        }
        let now: Int64 = ChangeChannel.now
        let (failure, isCaughtUp) = join.state.withLock { ($0.failure, $0.queue.isCaughtUp(at: now)) }
        if let failure {
            // A table that was altered while it was being opened needs only another attempt.
            for member in failure.member.map({ [$0] }) ?? joining where failure.code != "40001" {
                _ = self.giveUp(member, after: failure)
            }
            join.stop()
            self.channel.state.withLock { $0.join = nil }
            return false
        }
        guard isCaughtUp, let boundary, boundary >= join.state.withLock({ $0.snapshotPosition }) ?? .max else {
            return false
        }
        return self.admit(from: join, at: boundary)
    }

    private func startJoin(of joining: [Int]) {
        let count: Int = self.all.members.count
        let join = ChangeChannel(
            self.all.joining(),
            members: LogMembers(count: count, following: joining),
            queue: .init(memberCount: count, position: LogPosition.beforeSnapshot),
            scratchDirectory: self.scratchDirectory,
            wake: self.wake
        )
        self.channel.state.withLock { $0.join = join }
    }

    private func admit(from join: ChangeChannel, at boundary: Int64) -> Bool {
        for _ in 0..<Self.meetingLimit {
            let end: Int64? = join.state.withLock { state in
                guard state.queue.received >= boundary, state.failure == nil else { return nil }
                state.isClosed = true
                return state.queue.received
            }
            guard let end else {
                self.channel.wakeup.wait(milliseconds: 20)
                continue
            }
            join.stop()
            self.channel.state.withLock { $0.members.admit(from: end) }
            // The earlier mark does not account for the changes that the new tables have had since then.
            self.publish(through: boundary, mark: CommitMark(position: boundary))
            return true
        }
        return false
    }

    /// Removes the tables that are no longer read from Weir's own publication, where they could block the application.
    func unpublishOthers(_ catalog: PostgresConnection) throws(PostgresError) {
        let members: LogMembers = self.members
        let wanted = Set((members.followed + members.joining).map { self.all.members[$0].bookmark.oid })
        guard self.capture.namedPublication == nil, self.publishedTables != wanted else { return }
        let name: String = self.capture.ownPublication
        let remaining: [UInt32] = try catalog.unpublish(from: name, except: wanted)
        if remaining.isEmpty { return self.publishedTables = wanted }
        guard let table = try catalog.disableIfBlocking(publication: name, of: remaining) else { return }
        throw PostgresError(
            needingSnapshot: "Weir has disabled its publication, so that the application can still write to \(table)"
        )
    }
}

extension PostgresConnection {
    /// Adds a table to a publication of Weir, unless that has it.
    func publish(_ table: CapturedTable, in name: String) throws(PostgresError) {
        guard try self.ownsPublication(name), try !self.entries(of: name).keys.contains(table.relation.oid) else {
            return
        }
        try self.execute("ALTER PUBLICATION \(Quoted.name(name)) ADD TABLE \(table.relation.quoted)")
    }

    /// Removes the other tables from a publication of Weir, and returns those that are locked.
    fileprivate func unpublish(from name: String, except kept: Set<UInt32>) throws(PostgresError) -> [UInt32] {
        guard try self.ownsPublication(name) else { return [] }
        var locked: [UInt32] = []
        for (oid, table) in try self.entries(of: name) where !kept.contains(oid) {
            do {
                try self.execute(
                    "SET LOCAL lock_timeout = '50ms'; ALTER PUBLICATION \(Quoted.name(name)) DROP TABLE ONLY \(table)"
                )
            } catch {
                guard !error.code.isEmpty, !error.code.hasPrefix("08") else { throw error }
                locked.append(oid)
            }
        }
        return locked
    }

    /// Returns the quoted names of the tables that a publication lists, by their OIDs.
    private func entries(of publication: String) throws(PostgresError) -> [UInt32: String] {
        let query = """
            SELECT prrelid::oid, prrelid::regclass FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
            WHERE pubname = \(Quoted.literal(publication))
            """
        return Dictionary(try self.rows(query, width: 2).map { (UInt32($0[0]) ?? 0, $0[1]) }) { $1 }
    }
}
