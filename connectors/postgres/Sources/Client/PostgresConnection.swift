internal import CPostgres
internal import Columns
internal import Glibc

/// A session with a server, which one thread at a time may use and which ends when it is released.
///
/// The socket does not block, so every wait can be interrupted. Discard the connection after a transient error.
@safe final class PostgresConnection {
    /// A function that is called about ten times a second with the length of the current wait, and throws to end it.
    typealias WaitCheck = (Duration) throws(PostgresError) -> Void

    enum CopyMessage {
        /// A row or a replication message, which is valid until the next read and has no padding.
        case data(Bytes)
        /// No complete message has arrived.
        case pending
        case end
    }

    /// The values of libpq's `ExecStatusType`.
    private enum Status: Int32 {
        case empty = 0, command, rows, copyOut, copyIn
        case copyBoth = 8
    }

    private static let pollMilliseconds: Int32 = 100

    /// The size of one message of COPY, which bounds the buffers of libpq and of the server.
    private static let messageBytesLimit = 128 << 10

    /// The settings that make the text of values independent of the server's configuration, and permit long reads.
    private static let settings = [
        "statement_timeout = 0", "DateStyle = 'ISO, YMD'", "IntervalStyle = postgres", "TimeZone = 'UTC'",
        "extra_float_digits = 3", "bytea_output = hex", "array_nulls = on", "standard_conforming_strings = on",
        "idle_in_transaction_session_timeout = 0", "idle_session_timeout = 0",
    ]

    private let library: ClientLibrary
    private var handle: OpaquePointer?
    private var message: UnsafeMutableRawPointer?
    var whileWaiting: WaitCheck

    /// Whether a pooler may give the server's session to another client after each transaction.
    private(set) var isPooled = false

    /// The statements that start each transaction of a pooled session.
    private var localSettings = ""

    init(
        _ server: PostgresServer,
        isForReplication: Bool = false,
        whileWaiting: @escaping WaitCheck = { _ in }
    ) throws(PostgresError) {
        self.library = try ClientLibrary.load()
        self.whileWaiting = whileWaiting
        var failure: PostgresError? = .disconnected("the name of the host cannot be resolved")
        for text in try server.connectionStrings(isForReplication: isForReplication) where failure?.isTransient == true
        {
            failure = try self.logIn(text, within: server.connectTimeout)
            guard failure == nil else { continue }
            do { try self.identify(server, isForReplication: isForReplication) } catch { failure = error }
        }
        if let failure { throw failure }
        guard self.serverVersion >= 150_000 else {
            throw PostgresError("the server is older than PostgreSQL 15", help: "upgrade it")
        }
        try self.set(Self.settings + (self.serverVersion >= 170_000 ? ["transaction_timeout = 0"] : []))
        // This ends an abandoned statement together with its connection. Servers on Windows refuse the setting.
        do { try self.set(["client_connection_check_interval = '2s'"]) } catch {
            guard error.code == "22023" else { throw error }
        }
    }

    deinit {
        unsafe self.library.call.freemem(self.message)
        unsafe self.library.call.finish(self.handle)
    }

    /// Ends the session before the connection is released.
    func close() {
        unsafe self.library.call.finish(self.handle)
        unsafe self.handle = nil
    }

    /// Detects a pooler, and throws if a primary is needed and the server is a standby.
    private func identify(_ server: PostgresServer, isForReplication: Bool) throws(PostgresError) {
        _ = unsafe self.library.call.setnonblocking(self.handle, 1)
        let row = try self.row("SELECT pg_catalog.pg_backend_pid(), pg_catalog.pg_is_in_recovery()", width: 2)
        // A pooler reports a process ID of its own at login, because it must route cancellation requests.
        let reported = unsafe self.library.call.backendPID(self.handle)
        self.isPooled = !isForReplication && Int32(row[0]) != reported
        if server.needsPrimary, row[1] == "t" { throw .disconnected("the server is a standby, not the primary") }
    }

    /// Applies settings to all later statements of this connection, and to those of no other client.
    private func set(_ settings: [String]) throws(PostgresError) {
        let statements = settings.map { "SET \(self.isPooled ? "LOCAL " : "")\($0); " }.joined()
        try self.execute(statements)
        if self.isPooled { self.localSettings += statements }
    }

    var socket: Int32 { unsafe self.library.call.socket(self.handle) }
    var serverVersion: Int { Int(unsafe self.library.call.serverVersion(self.handle)) }
    var user: String { unsafe ClientLibrary.string(self.library.call.user(self.handle)) ?? "" }
    var database: String { unsafe ClientLibrary.string(self.library.call.db(self.handle)) ?? "" }

    private var errorText: String { unsafe ClientLibrary.string(self.library.call.errorMessage(self.handle)) ?? "" }

    private var lost: PostgresError {
        .disconnected(String(self.errorText.split(separator: "\n").first ?? "the connection was closed"))
    }

    /// Connects to one host, and returns the failure, if any.
    private func logIn(_ text: String, within timeout: Duration) throws(PostgresError) -> PostgresError? {
        // These are values of PostgresPollingStatusType and PGVerbosity.
        let (failed, writing, done): (Int32, Int32, Int32) = (0, 2, 3)
        let (terse, verbose): (Int32, Int32) = (0, 2)
        unsafe self.library.call.finish(self.handle)
        unsafe self.handle = self.library.call.connectStart(text)
        _ = unsafe self.library.call.setErrorVerbosity(self.handle, verbose)
        _ = unsafe self.library.call.setNoticeProcessor(self.handle, { _, _ in }, nil)
        var state = unsafe self.library.call.status(self.handle) == 1 ? failed : writing
        let start = ContinuousClock.now
        while state != failed, state != done {
            if self.poll(state == writing ? POLLOUT : POLLIN, Self.pollMilliseconds) {
                state = unsafe self.library.call.connectPoll(self.handle)
            } else {
                try self.whileWaiting(.now - start)
                guard .now - start < timeout else { return .disconnected("the server does not respond") }
            }
        }
        _ = unsafe self.library.call.setErrorVerbosity(self.handle, terse)
        guard state == failed else { return nil }
        let needsPassword = unsafe self.library.call.connectionNeedsPassword(self.handle) != 0
        return .login(self.errorText, user: self.user, database: self.database, needsPassword: needsPassword)
    }

    private func poll(_ events: Int32, _ milliseconds: Int32) -> Bool {
        var descriptor = pollfd(fd: self.socket, events: Int16(events), revents: 0)
        return unsafe descriptor.fd < 0 || Glibc.poll(&descriptor, 1, milliseconds) > 0
    }

    /// Returns whether the socket became readable in time.
    ///
    /// Call it only after ``readCopy()`` has returned `pending`, because libpq may have buffered messages before that.
    @discardableResult
    func waitForInput(milliseconds: Int32) -> Bool { self.poll(POLLIN, milliseconds) }

    /// Waits until the socket is ready, and receives the available input.
    func wait(for events: Int32 = POLLIN) throws(PostgresError) {
        let start = ContinuousClock.now
        while !self.poll(events, Self.pollMilliseconds) { try self.whileWaiting(.now - start) }
        guard unsafe self.library.call.consumeInput(self.handle) == 1 else { throw self.lost }
    }

    /// Sends what a call of libpq has queued, given the result of that call.
    private func flush(after result: Int32) throws(PostgresError) {
        guard result == 1 else { throw self.lost }
        while case let state = unsafe self.library.call.flush(self.handle), state != 0 {
            guard state > 0 else { throw self.lost }
            try self.wait(for: POLLIN | POLLOUT)
        }
    }

    /// Runs statements, and returns the rows of the last one that has a result.
    ///
    /// The last statement may start COPY in either or both directions.
    @discardableResult
    func execute(_ statements: String) throws(PostgresError) -> [[String?]] {
        try Self.check(statements)
        // The statements of one message form a transaction, which BEGIN among them extends.
        let isIdle = unsafe self.library.call.transactionStatus(self.handle) == 0
        let text = isIdle ? self.localSettings + statements : statements
        try self.flush(after: unsafe self.library.call.sendQuery(self.handle, text))
        return try self.results().rows
    }

    /// Returns the columns of a single statement without running it.
    func describe(_ query: String) throws(PostgresError) -> [(name: String, type: PostgresType.Reference)] {
        try Self.check(query)
        try self.flush(after: unsafe self.library.call.sendPrepare(self.handle, "", query, 0, nil))
        _ = try self.results()
        try self.flush(after: unsafe self.library.call.sendDescribePrepared(self.handle, ""))
        return try self.results().columns
    }

    private static func check(_ statement: String) throws(PostgresError) {
        if statement.utf8.contains(0) { throw PostgresError("a name or a query contains a zero byte") }
    }

    private struct Reply {
        var columns: [(name: String, type: PostgresType.Reference)] = []
        var rows: [[String?]] = []
    }

    /// Reads results until the server is idle or has started COPY, and throws the first error among them.
    private func results() throws(PostgresError) -> Reply {
        var reply = Reply()
        var failure: PostgresError?
        reading: while true {
            do { while unsafe self.library.call.isBusy(self.handle) == 1 { try self.wait() } } catch {
                // A shutdown or a pooler's refusal explains why the connection was closed.
                guard error.isTransient, let failure, failure.isTransient || failure.code.isEmpty else { throw error }
                throw failure
            }
            guard let result = unsafe self.library.call.getResult(self.handle) else { break }
            defer { unsafe self.library.call.clear(result) }
            switch Status(rawValue: unsafe self.library.call.resultStatus(result)) {
            case .copyIn, .copyOut, .copyBoth: break reading
            case .empty, .command, .rows:
                if unsafe self.library.call.nfields(result) > 0 { reply = unsafe self.reply(of: result) }
            case nil: if failure == nil { failure = unsafe self.error(of: result) }
            }
        }
        if let failure { throw failure }
        return reply
    }

    private func reply(of result: OpaquePointer) -> Reply {
        let call = self.library.call
        let (width, count) = unsafe (call.nfields(result), call.ntuples(result))
        var reply = Reply(rows: Array(repeating: [], count: Int(count)))
        for column in 0..<width {
            let type = unsafe PostgresType.Reference(
                oid: call.ftype(result, column),
                modifier: call.fmod(result, column)
            )
            reply.columns.append((unsafe ClientLibrary.string(call.fname(result, column)) ?? "", type))
            for row in 0..<count {
                let isNull = unsafe call.getisnull(result, row, column) == 1
                let text = unsafe ClientLibrary.string(call.getvalue(result, row, column)) ?? ""
                reply.rows[Int(row)].append(isNull ? nil : text)
            }
        }
        return reply
    }

    private func error(of result: OpaquePointer) -> PostgresError {
        func field(_ tag: Unicode.Scalar) -> String? {
            unsafe ClientLibrary.string(self.library.call.resultErrorField(result, Int32(tag.value)))
        }
        guard let code = field("C"), let message = field("M") else { return self.lost }
        var error = PostgresError(message + (field("D").map { " (\($0))" } ?? ""), help: field("H") ?? "", code: code)
        if code == "23503", let schema = field("s"), let table = field("t"), let name = field("n") {
            error.help = PostgresError.advice(
                forForeignKey: Quoted.name(name),
                of: "\(Quoted.name(schema)).\(Quoted.name(table))"
            )
        }
        error.context = field("W") ?? ""
        return error.poolerRefusal ?? error
    }

    /// Returns the next message of COPY without waiting for one.
    func readCopy() throws(PostgresError) -> CopyMessage {
        unsafe self.library.call.freemem(self.message)
        unsafe self.message = nil
        var data: UnsafeMutableRawPointer?
        var count = unsafe self.library.call.getCopyData(self.handle, &data, 1)
        if count == 0 {
            guard unsafe self.library.call.consumeInput(self.handle) == 1 else { throw self.lost }
            count = unsafe self.library.call.getCopyData(self.handle, &data, 1)
        }
        unsafe self.message = data
        if count > 0, let data = unsafe data { return .data(unsafe Bytes(data, count: Int(count))) }
        guard count != 0 else { return .pending }
        guard count == -1 else { throw self.lost }
        _ = try self.results()
        return .end
    }

    /// Sends rows or a replication message, and waits until the kernel has accepted them.
    func writeCopy(_ bytes: Bytes) throws(PostgresError) {
        for start in stride(from: 0, to: bytes.count, by: Self.messageBytesLimit) {
            let count = Int32(min(Self.messageBytesLimit, bytes.count - start))
            try self.flush(after: unsafe self.library.call.putCopyData(self.handle, bytes.base + start, count))
        }
    }

    func writeCopy(_ bytes: [UInt8]) throws(PostgresError) {
        let buffer = Buffer(copying: bytes)
        defer { withExtendedLifetime(buffer) {} }
        try self.writeCopy(buffer.bytes)
    }

    /// Ends the data that is sent, and throws if the server has refused any of it.
    func endCopy() throws(PostgresError) {
        try self.flush(after: unsafe self.library.call.putCopyEnd(self.handle, nil))
        _ = try self.results()
    }
}
