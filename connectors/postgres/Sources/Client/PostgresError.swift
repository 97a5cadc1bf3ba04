internal import Columns
internal import ConnectorKit
internal import CoreTypes

/// A failure of the server or the connection, or a refusal by the connector.
struct PostgresError: Error, Hashable, CustomStringConvertible {
    var message: String
    var help: String

    /// The SQLSTATE, or an empty string for a refusal by the connector.
    var code: String

    /// The place at which the server failed, such as a line of COPY.
    var context = ""
    private(set) var fault = JobFault.other

    /// The index of the table among those of a slot, if the error concerns only that table.
    var member: Int?

    init(_ message: String, help: String = "", code: String = "") {
        self.message = message
        self.help = help
        self.code = code
    }

    /// Creates an error that only a new snapshot can end, whose help continues with that advice.
    init(needingSnapshot message: String, help: String = "") {
        self.init(message, help: help + SnapshotAdvice.text)
        self.fault = .needsSnapshot
    }

    /// Returns an error with the same cause, whose message continues with a consequence.
    func adding(_ consequence: String, help: String = "") -> PostgresError {
        var error = PostgresError("\(self); \(consequence)", help: help)
        error.fault = self.fault
        return error
    }

    /// Calls `body`, and ascribes its error to one table of a slot.
    static func concerning<Value>(_ member: Int, _ body: () throws(Self) -> Value) throws(Self) -> Value {
        do { return try body() } catch { throw error.concerning(member) }
    }

    func concerning(_ member: Int) -> PostgresError {
        var error = self
        error.member = member
        return error
    }

    /// The codes of a record that has a field without a column, and of one whose key is not that of its table.
    static let undefinedColumn = "42703"
    static let otherKey = "42P10"

    static let duplicateKey: String = "23505"

    /// Returns the advice for a foreign key between two sinks, whose names are in SQL syntax.
    static func advice(forForeignKey name: String, of table: String) -> String {
        "each sink commits separately, so if the job writes both tables, run ALTER TABLE \(table) DROP CONSTRAINT \(name)"
    }

    static let interrupted = PostgresError("the job is stopping")

    static func disconnected(_ message: String) -> PostgresError { PostgresError(message, code: "08006") }

    /// Whether the same request may succeed later, on a new connection.
    var isTransient: Bool {
        // These are lost connections, deadlocks, exhausted resources, shutdowns, lock timeouts and objects in use.
        ["08", "40", "53", "57", "55P03", "55006", "25P03"].contains(where: self.code.hasPrefix)
    }

    var description: String { self.help.isEmpty ? self.message : "\(self.message); \(self.help)" }

    /// Returns the error for the engine, in which `action` follows the word "cannot".
    func connectorError(_ action: String) -> ConnectorError {
        let message = "cannot \(action): \(self)"
        guard self.isTransient else {
            return ConnectorError(.user, retry: .never, message, cause: self).with(self.fault)
        }
        return ConnectorError(.external, retry: .after(.seconds(1)), message, cause: self)
    }

    /// Returns the error for a query, in which `action` follows the word "cannot".
    func queryError(_ action: String) -> QueryError {
        guard self != .interrupted else { return .cancelled }
        let cause: QueryError.Cause = self.isTransient ? .transient : .query
        return QueryError("postgres", "cannot \(action): \(self.message)", help: self.help, cause: cause)
    }

    /// Classifies the verbose message of a failed login, for which libpq provides no result with an SQLSTATE.
    static func login(_ text: String, user: String, database: String, needsPassword: Bool) -> PostgresError {
        let line = text.split(separator: "\n").first ?? "the connection failed"
        let (role, database) = (Quoted.name(user), Quoted.name(database))
        let advice = "give the password with -D postgres.password@FILE"
        if needsPassword { return PostgresError("the role \(role) needs a password", help: advice, code: "28P01") }
        let parts = line.split(separator: ": ").map { $0.drop { $0 == " " } }
        let position = parts.firstIndex { $0.count == 5 && $0.first?.isNumber == true }
        guard let position else {
            let reason = parts.dropFirst(parts.count > 1 && line.hasPrefix("connection to") ? 1 : 0).joined(
                separator: ": "
            )
            let settings = [
                "certificate", "private key", "invalid ", "not support", "channel binding", "authentication",
            ]
            guard settings.contains(where: { reason.contains($0) }) else { return .disconnected(reason) }
            return PostgresError(reason, help: "check the parameters of the URL")
        }
        let message = parts[(position + 1)...].joined(separator: ": ")
        let help =
            switch parts[position] {
            case "28P01": "\(advice), or change it with ALTER ROLE \(role) PASSWORD '…'"
            case "28000" where message.contains("not exist"): "run CREATE ROLE \(role) LOGIN, or correct the URL"
            case "28000" where message.contains("log in"): "run ALTER ROLE \(role) LOGIN"
            case "28000": "allow the connection in the server's pg_hba.conf, and run SELECT pg_reload_conf()"
            case "3D000": "run CREATE DATABASE \(database), or correct the URL"
            case "42501" where message.lowercased().contains("sender"): "run ALTER ROLE \(role) REPLICATION"
            case "42501": "run GRANT CONNECT ON DATABASE \(database) TO \(role)"
            default: ""
            }
        let error = PostgresError(message, help: help, code: String(parts[position]))
        return error.poolerRefusal ?? error
    }

    /// The permanent form of a refusal by PgBouncer, which gives refusals and outages the same SQLSTATE.
    var poolerRefusal: PostgresError? {
        guard self.code == "08P01" else { return nil }
        let login = "correct the role, or give its password with -D postgres.password@FILE"
        let remedies: KeyValuePairs = [
            "startup parameter: replication": "a pooler cannot send changes, so use the URL of the server itself",
            "unsupported startup parameter": "remove it from the URL",
            "authentication failed": login, "no such user": login, "login rejected": login,
            "no such database": "correct the URL, or add the database to the pooler",
            "SSL required": "add sslmode=require to the URL",
            "statement pooling": "set the pooler's pool_mode to transaction or session",
        ]
        return remedies.first { self.message.contains($0.key) }.map { PostgresError(self.message, help: $0.value) }
    }
}
