internal import Columns
internal import SQLBinder

extension ConnectionCore {
    /// The rule by which reading from a subscription ends before the requested number of rows.
    private enum Pause {
        case never
        /// Reading ends when rows have been sent and no more are available, or at the given time.
        case whenDrained(deadline: Int64)
    }

    /// The time for which rows and notices may stay in the output while a query produces no more.
    private static let waitMilliseconds = 100

    /// The time for which `FETCH` reads from a subscription.
    private static let fetchMilliseconds: Int64 = 1_000

    /// Starts or resumes a portal, and sends at most `limit` rows.
    func execute(_ portal: Portal, limit: Int, isSimple: Bool) throws(QueryError) {
        let syntax = portal.statement.syntax
        try self.transaction.admit(syntax)
        if case .empty = syntax { return self.output.message("I") }
        if !portal.hasStarted {
            portal.hasStarted = true
            self.counts.statements += 1
            if let tag = try self.start(portal, isSimple: isSimple) {
                self.forwardNotices()
                return self.output.complete(tag)
            }
        }
        guard let source = portal.source else { throw QueryError(state: .wrongState, "the portal has already run") }
        let isFetch = portal.command == "FETCH"
        guard !source.isSubscription || isFetch || limit < .max else {
            let help = "use COPY (SUBSCRIBE view) TO STDOUT, or DECLARE a cursor for it and FETCH its rows"
            throw QueryError(
                state: .unsupported,
                "SUBSCRIBE cannot return an ordinary result, because it never ends",
                help: help
            )
        }
        if isSimple { self.output.describe(source.columns, formats: portal.formats) }
        var layout = RowLayout()
        let pause = isFetch ? self.fetchPause : .whenDrained(deadline: .max)
        let offset: Int? = if case .query = syntax { 0 } else { nil }
        let count = try self.read(source, limit: min(limit, portal.remainingRows), pause, offset: offset) {
            batch throws(QueryError) in try self.send(batch, source.columns, portal.formats, &layout)
        }
        portal.remainingRows -= count
        self.counts.rows += count
        self.forwardNotices()
        if count == limit || (!isFetch && source.result != nil) { return self.output.message("s") }
        self.output.complete(portal.command, count: isFetch || portal.command == "SELECT" ? count : nil)
    }

    private var fetchPause: Pause { .whenDrained(deadline: self.backend.milliseconds + Self.fetchMilliseconds) }

    /// Runs a statement and returns its tag, or gives the portal its rows and returns nil.
    private func start(_ portal: Portal, isSimple: Bool) throws(QueryError) -> String? {
        switch portal.statement.syntax {
        case .empty, .query: return try self.run(portal.statement, portal.parameters, in: portal)
        case .copy(_, let options): return "COPY \(try self.copy(portal, options))"
        case .declare(let name, _, let isBinary, let isHeld):
            try self.declare(name, portal, isBinary: isBinary, isHeld: isHeld)
            return "DECLARE CURSOR"
        case .fetch(let name, let direction, let isMove):
            let cursor = try self.portal(name)
            if isSimple { portal.formats = ValueFormats(isBinary: cursor.isBinary) }
            return try self.fetch(direction, from: cursor, into: isMove ? nil : portal)
        case .close(let name):
            if let name { _ = try self.portal(name) }
            self.removePortal(name)
            return name == nil ? "CLOSE CURSOR ALL" : "CLOSE CURSOR"
        case .deallocate(let name):
            if let name { _ = try self.statement(name) }
            self.removeStatement(name)
            return name == nil ? "DEALLOCATE ALL" : "DEALLOCATE"
        case .prepare(let name, let types, let query):
            do { try self.add(try self.prepare(query.text, name: name, types: types, isQuery: true), as: name) } catch {
                throw error.moved(by: query.offset)
            }
            return "PREPARE"
        case .execute(let name, _): return try self.run(prepared: try self.statement(name), in: portal)
        case .begin(let modes, let tag):
            try self.begin(modes)
            return tag
        case .end(let commits, let chains): return try self.end(commits: commits, chains: chains)
        case .savepoint(let name):
            try self.addSavepoint(name)
            return "SAVEPOINT"
        case .release(let name):
            try self.releaseSavepoint(name)
            return "RELEASE"
        case .rollBack(let name):
            try self.rollBack(to: name)
            return "ROLLBACK"
        case .set(let assignments, let isLocal, let tag):
            if isLocal, !self.transaction.isBlock {
                self.warn(.noTransaction, "this SET applies only to a transaction")
            }
            for (name, value) in assignments { try self.settings.set(name, to: value, isLocal: isLocal) }
            self.passModes()
            return tag
        case .use(let schema): return try self.use(schema)
        case .resetAll:
            self.settings.resetAll()
            return "RESET"
        case .show(let name):
            portal.source = RowSource(self.columns(of: portal.statement) ?? [], rows: try self.show(name))
            portal.command = "SHOW"
            return nil
        case .discard(let isAll): return try self.discard(isAll: isAll)
        case .ignored(let tag): return tag
        }
    }

    private func use(_ schema: String) throws(QueryError) -> String {
        // Unlike an entry of the search path, this schema must exist.
        try self.backend.set("schema", to: schema.filter { $0 != "\"" })
        try self.settings.set("search_path", to: schema, isLocal: false)
        return "SET"
    }

    private func show(_ name: String?) throws(QueryError) -> [[String]] {
        guard let name else {
            return self.settings.all.sorted { $0.key.lowercased() < $1.key.lowercased() }.map {
                [$0.key, $0.value, ""]
            }
        }
        guard let value = self.settings[try SettingDefinition(named: name).name] else {
            throw SettingDefinition.unknown(name)
        }
        return [[value]]
    }

    private func discard(isAll: Bool) throws(QueryError) -> String {
        if isAll {
            guard self.transaction.status == .idle else { throw Transaction.forbidden(for: "DISCARD ALL") }
            self.removePortal(nil)
            self.removeStatement(nil)
            self.settings.restore(ConnectionSettings.Values())
        }
        self.backend.dropTemporaryObjects()
        return isAll ? "DISCARD ALL" : "DISCARD TEMP"
    }

    private func open(_ statement: ParsedStatement, _ parameters: [ParameterValue]) throws(QueryError) -> RowSource {
        guard let engine = statement.engine else { return RowSource([], rows: []) }
        if engine.kind == .catalogChange, self.transaction.status != .idle {
            throw Transaction.forbidden(for: engine.command)
        }
        if engine.columns == nil, self.settings["transaction_read_only"] == "on" {
            throw QueryError(state: .readOnlyTransaction, "\(engine.command) cannot run in a read-only transaction")
        }
        if self.isInTransaction { self.settings.isIsolationFixed = true }
        let result: any EngineResult
        do { result = try engine.open(parameters) } catch { throw error.moved(by: statement.syntax.query?.offset) }
        for change in result.changedSettings {
            try self.settings.set(change.name, to: change.value, isLocal: change.isLocal)
        }
        return RowSource(result, isSubscription: engine.kind == .subscription)
    }

    private func run(
        _ statement: ParsedStatement,
        _ parameters: [ParameterValue],
        in portal: Portal
    ) throws(QueryError) -> String? {
        let source = try self.open(statement, parameters)
        let command = statement.engine?.command ?? ""
        guard statement.engine?.columns == nil else {
            (portal.source, portal.command) = (source, command)
            return nil
        }
        let count = source.result?.writtenRows ?? 0
        return command == "INSERT" ? "INSERT 0 \(count)" : command == "COPY" ? "COPY \(count)" : command
    }

    /// Runs `EXECUTE`, whose arguments are evaluated by a query and then passed as text.
    private func run(prepared statement: ParsedStatement, in portal: Portal) throws(QueryError) -> String? {
        guard case .query = statement.syntax else { throw QueryError(state: .unsupported, "EXECUTE needs a query") }
        let source = try self.open(portal.statement, portal.parameters)
        var texts: [Column] = []
        _ = try self.read(source, limit: .max, .never) { batch throws(QueryError) in
            texts = try self.encode(batch, source.columns, ValueFormats())
        }
        defer { withExtendedLifetime(texts) {} }
        let values = try self.decode(
            texts.map { EncodedCells($0)[0] },
            ValueFormats(),
            for: statement,
            mismatch: .syntax
        )
        do { return try self.run(statement, values, in: portal) } catch { throw error.moved(by: nil) }
    }

    private func declare(_ name: String, _ portal: Portal, isBinary: Bool, isHeld: Bool) throws(QueryError) {
        guard isHeld || self.transaction.isBlock else { throw Transaction.required(by: "a cursor without WITH HOLD") }
        let cursor = Portal(portal.statement, parameters: [], formats: ValueFormats(), byteCount: portal.byteCount)
        (cursor.isHeld, cursor.isBinary, cursor.hasStarted) = (isHeld, isBinary, true)
        try self.add(cursor, as: name)
        cursor.source = try self.open(portal.statement, portal.parameters)
    }

    /// Gives a portal the next rows of a cursor, or runs `MOVE` if there is no portal.
    private func fetch(
        _ direction: FetchDirection,
        from cursor: Portal,
        into portal: Portal?
    ) throws(QueryError) -> String? {
        if !cursor.hasStarted, case .query = cursor.statement.syntax, cursor.statement.engine?.columns != nil {
            cursor.hasStarted = true
            _ = try self.run(cursor.statement, cursor.parameters, in: cursor)
        }
        guard let source = cursor.source else { throw QueryError(state: .wrongState, "the portal has no rows") }
        let (distance, isRange) =
            switch direction {
            case .forward(let count): (count, true)
            case .relative(let count): (count, false)
            case .absolute(let row): (row < 0 ? row : row - source.position, false)
            }
        // A distance of 0 would fetch the previous row again.
        guard distance > 0 || (distance == 0 && (portal == nil || source.position == 0)) else {
            throw QueryError(state: .wrongState, "a cursor can only move forward", help: "declare the cursor again")
        }
        let count = isRange ? distance : min(distance, 1)
        _ = try self.read(source, limit: distance - count, .never) { _ in }
        guard let portal else { return "MOVE \(try self.read(source, limit: count, self.fetchPause) { _ in })" }
        (portal.source, portal.remainingRows, portal.command) = (source, count, "FETCH")
        return nil
    }

    private func copy(_ portal: Portal, _ options: CopyOptions) throws(QueryError) -> Int {
        let source = try self.open(portal.statement, portal.parameters)
        let (names, quoted) = (source.columns.map(\.name), Set(options.quoted))
        if let name = quoted.subtracting(names + ["*"]).min() {
            throw QueryError(state: .unknownColumn, "FORCE_QUOTE names '\(name)', which is not a copied column")
        }
        let isBinary = options.format == .binary
        var layout = RowLayout(options)
        var formats = ValueFormats(isBinary: isBinary)
        formats.padsDecimals = isBinary
        self.output.message("H") { body in
            body.append(byte: isBinary ? 1 : 0)
            body.append(bigEndian: Int16(names.count))
            for _ in names { body.append(bigEndian: Int16(isBinary ? 1 : 0)) }
        }
        if options.hasHeader {
            let header = ColumnBatch(names.map { Column(.bytes, [.text($0)]) }, count: 1)
            try self.send(header, names.map { ResultColumn($0, .text) }, formats, &layout)
        }
        layout.isQuoted = names.map { quoted.contains($0) || quoted.contains("*") }
        let count = try self.read(source, limit: .max, .never, offset: portal.statement.syntax.query?.offset) {
            batch throws(QueryError) in
            try self.send(batch, source.columns, formats, &layout)
            self.counts.rows += batch.count
        }
        layout.finishCopy(to: &self.output)
        return count
    }

    /// Passes at most `limit` rows to `body`, and returns their number.
    private func read(
        _ source: RowSource,
        limit: Int,
        _ pause: Pause,
        offset: Int? = nil,
        _ body: (ColumnBatch) throws(QueryError) -> Void
    ) throws(QueryError) -> Int {
        var (count, wait) = (0, Self.waitMilliseconds)
        do {
            while count < limit, let batch = try source.take(limit - count, waitingMilliseconds: wait) {
                count += batch.count
                if batch.count > 0 {
                    try body(batch)
                } else {
                    try self.sendNotices()
                }
                guard source.isSubscription else { continue }
                // Changes are sent as soon as no more are available.
                wait = batch.count > 0 ? 0 : Self.waitMilliseconds
                guard case .whenDrained(let deadline) = pause else { continue }
                if (count > 0 && batch.count == 0) || self.backend.milliseconds >= deadline { break }
            }
        } catch {
            source.fail()
            throw error.moved(by: offset)
        }
        return count
    }

    private func encode(
        _ batch: ColumnBatch,
        _ columns: [ResultColumn],
        _ formats: ValueFormats
    ) throws(QueryError) -> [Column] {
        var encoder = self.settings.encoder
        encoder.padsDecimals = formats.padsDecimals
        return try columns.indices.map { index throws(QueryError) in
            try encoder.encode(batch.columns[index], as: columns[index], isBinary: formats.isBinary(index))
        }
    }

    private func send(
        _ batch: ColumnBatch,
        _ columns: [ResultColumn],
        _ formats: ValueFormats,
        _ layout: inout RowLayout
    ) throws(QueryError) {
        let encoded = try self.encode(batch, columns, formats)
        defer { withExtendedLifetime(encoded) {} }
        let cells = encoded.map(EncodedCells.init)
        var rows = 0..<batch.count
        while !rows.isEmpty {
            layout.append(&rows, of: cells, to: &self.output)
            // Sending blocks while the client does not read, so a stalled client holds only one batch here.
            if self.output.count >= ProtocolLimits.outputBytes { try self.flush() }
        }
    }
}
