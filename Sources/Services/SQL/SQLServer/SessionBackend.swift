internal import Columns
internal import Credentials
internal import Expressions
internal import PostgresProtocol
internal import QueryExecution
internal import SQLBinder

/// The adapter between the protocol and a query session, which adds admission and cancellation.
///
/// Isolation: the connection's thread.
final class SessionBackend: ConnectionBackend {
    private let connection: ClientConnection
    private let control: ConnectionControl
    private let admission: QueryAdmission
    private let session: QuerySession
    let client: QueryAdmission.Client
    weak var core: ConnectionCore?

    init(_ connection: ClientConnection, user: String, role: TokenGrant.Role) {
        (self.connection, self.control) = (connection, connection.control)
        self.admission = connection.server.configuration.admission
        self.session = connection.server.configuration.makeSession(user, role, connection.control)
        let control = connection.control
        self.client = QueryAdmission.Client(processID: control.processID, user: user, isAdmin: role == .admin) {
            guard $0 else { return control.cancel() }
            control.terminate(.fatal(.shutdown, "terminating connection due to administrator command"))
        }
        self.session.description.clients = self.admission
        self.session.description.user = user
        self.session.description.isSuperuser = role == .admin
        self.session.description.processID = connection.control.processID
    }

    var milliseconds: Int64 { ConnectionControl.now }
    var time: TimeContext { self.session.time }

    func send(_ bytes: Bytes) throws(QueryError) { try self.connection.send(bytes) }
    func statementRanges(in text: [UInt8]) -> [Range<Int>] { QuerySession.statementRanges(in: text) }
    func set(_ name: String, to value: String) throws(QueryError) { try self.session.set(name, to: value) }
    func releaseSnapshots() { self.session.releaseSnapshots() }
    func dropTemporaryObjects() { self.session.dropTemporaryObjects() }
    func addMark() throws(QueryError) { try self.session.addMark() }
    func rollBack(toMark index: Int) { self.session.rollBack(toMark: index) }
    func removeMarks(from index: Int) { self.session.removeMarks(from: index) }
    func takeNotices() -> [(isWarning: Bool, message: String)] { self.control.takeNotices() }
    func sqlState(of error: QueryError) -> String { error.reportedState }

    func adopt(holdsSnapshots: Bool, hasChosenDialect: Bool) {
        self.session.holdSnapshots(holdsSnapshots)
        self.session.hasChosenDialect = hasChosenDialect
    }

    func startStatement(_ text: [UInt8], timeoutMilliseconds: Int) {
        self.client.begin(text, isInTransaction: self.core?.isInTransaction == true)
        self.control.startTimer(milliseconds: timeoutMilliseconds)
    }

    func publish(_ settings: [String: String]) {
        self.session.description.settings = settings
        self.client.setApplication(settings["application_name"])
    }

    func prepare(_ text: [UInt8], types: [PostgresType?]) throws(QueryError) -> EngineStatement {
        var modifiers: [Int: TypeModifier] = [:]
        for (index, type) in types.enumerated() {
            if type == .uuid || type == PostgresType.uuid.array { modifiers[index] = .providedUUID }
            if type == .jsonb || type == PostgresType.jsonb.array { modifiers[index] = .jsonb }
        }
        let cancellation = QueryCancellation()
        let statement = try self.control.run(cancellation) { () throws(QueryError) in
            try self.session.prepare(
                text,
                parameterTypes: types.map { $0?.sqlType },
                modifiers: modifiers,
                cancellation: cancellation,
                admission: self.admission.place(for: nil, of: self.client)
            )
        }
        let columns = statement.fields.map { statement.columns($0, trimming: statement.trimmedColumns) }
        return EngineStatement(
            command: statement.command,
            kind: statement.changesCatalog ? .catalogChange : statement.isSubscription ? .subscription : .ordinary,
            parameters: zip(statement.parameters, statement.parameterPostgresTypes).map { field, type in
                guard field.narrow == [.uuid] else { return type }
                return field.type == .text ? .uuid : field.type == .list(.text) ? PostgresType.uuid.array ?? type : type
            },
            columns: columns
        ) { parameters throws(QueryError) in
            func open() throws(QueryError) -> RunningStatement {
                try self.open(statement, parameters, described: columns ?? [])
            }
            guard columns == nil, let core = self.core else { return try open() }
            let client = WaitingClient(control: self.control, core: core)
            return try WaitingClient.current.withValue(client) { Result(catching: open) }.get()
        }
    }

    private func open(
        _ statement: PreparedStatement,
        _ parameters: [ParameterValue],
        described: [ResultColumn]
    ) throws(QueryError) -> RunningStatement {
        let cancellation = QueryCancellation()
        let result = try self.control.run(cancellation, outlivesClient: statement.changesCatalog) {
            () throws(QueryError) in
            try self.session.open(
                statement,
                parameters: parameters,
                cancellation: cancellation,
                admission: self.admission.place(for: statement, of: self.client)
            )
        }
        let isAsDescribed = result.fields == statement.fields && result.trimmedColumns == statement.trimmedColumns
        let columns = isAsDescribed ? described : statement.columns(result.fields, trimming: result.trimmedColumns)
        return RunningStatement(result, columns, cancellation, self.control)
    }
}

private final class RunningStatement: EngineResult {
    let columns: [ResultColumn]
    private let result: StatementResult
    private let cancellation: QueryCancellation
    private let control: ConnectionControl

    init(
        _ result: StatementResult,
        _ columns: [ResultColumn],
        _ cancellation: QueryCancellation,
        _ control: ConnectionControl
    ) {
        (self.result, self.columns, self.cancellation, self.control) = (result, columns, cancellation, control)
    }

    deinit { self.result.close() }

    var changedSettings: [(name: String, value: String, isLocal: Bool)] { self.result.changedSettings }
    var writtenRows: Int { Int(self.result.writtenRows) }

    func next(waitingMilliseconds: Int) throws(QueryError) -> ColumnBatch? {
        try self.control.run(self.cancellation) { () throws(QueryError) -> ColumnBatch? in
            switch try self.result.next(waitingMilliseconds: waitingMilliseconds) {
            case .rows(let batch): batch
            case .pending: ColumnBatch([], count: 0)
            case .end: nil
            }
        }
    }
}

extension PreparedStatement {
    fileprivate func columns(_ fields: [Field], trimming: [Int]) -> [ResultColumn] {
        fields.enumerated().map {
            ResultColumn($1.name, $1.type, announced: self.postgresTypes[$0], isTrimmed: trimming.contains($0))
        }
    }
}
