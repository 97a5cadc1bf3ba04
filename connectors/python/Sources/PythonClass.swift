internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import PythonProcess
internal import PythonProtocol
internal import Locks
internal import RecordCodecs
internal import TableKit
internal import WireFormat

/// A Python class with the options of a table.
struct PythonClass: Sendable {
    private static let standardTimeoutMilliseconds: Int64 = 300_000

    /// The methods of the classes that this process has examined, which are forgotten at the limit.
    private static let known = Mutex<[PythonCode: Set<String>]>([:])
    private static let knownLimit: Int = 64
    private static let planningAttemptLimit: Int = 3

    let call: ConnectorSettings
    let code: PythonCode
    let timeoutMilliseconds: Int64

    init(_ call: ConnectorSettings) throws(QueryError) {
        do throws(PythonFailure) {
            _ = try PythonChild.allowedInterpreter()
            self.code = try PythonCode(call.texts.first ?? "", embedded: call.text("code"))
        } catch {
            throw QueryError("python", "cannot use a Python table: \(error.message)", help: error.help)
        }
        self.call = call
        self.timeoutMilliseconds =
            call.duration("timeout").map { Int64($0 / .milliseconds(1)) } ?? Self.standardTimeoutMilliseconds
    }

    var subject: String { "the class \(self.code.target)" }

    static func text(of value: SettingValue) -> String? {
        switch value {
        case .string(let text): text
        case .integer(let number): "\(number)"
        case .float(let number): "\(number)"
        case .boolean(let flag): "\(flag)"
        default: nil
        }
    }

    /// Repeats a request that planning needs, because a job that cannot be planned is not restarted.
    private static func retrying<Value>(_ body: () throws(PythonFailure) -> Value) throws(PythonFailure) -> Value {
        for _ in 1..<self.planningAttemptLimit {
            do { return try body() } catch { guard error.kind == .transient else { throw error } }
        }
        return try body()
    }

    /// Returns the methods of the class, and throws if it lacks one that is needed.
    func methods(needing needed: [String] = []) throws(QueryError) -> Set<String> {
        var methods: Set<String>? = Self.known.withLock { $0[self.code] }
        if methods == nil {
            do throws(PythonFailure) {
                let reply: PythonReply = try Self.retrying { () throws(PythonFailure) in
                    try SpareChild.examine(self.code, operation: "describe")
                }
                methods = Set(try reply.texts("methods"))
            } catch {
                throw error.queryError(in: self.subject)
            }
            Self.known.withLock { known in
                if known.count >= Self.knownLimit { known = [:] }
                known[self.code] = methods
            }
        }
        guard let missing = needed.first(where: { methods?.contains($0) != true }) else { return methods ?? [] }
        let help: String = missing == "schema" ? "add the method, or declare the columns" : ""
        throw QueryError("python", "\(self.subject) has no method \(missing)", help: help)
    }

    func fields() throws(QueryError) -> [Field] {
        _ = try self.methods(needing: ["schema"])
        do throws(PythonFailure) {
            return try Self.retrying { () throws(PythonFailure) in
                try PythonInstance(self, schema: nil).request("schema").fields()
            }
        } catch {
            throw error.queryError(in: self.subject)
        }
    }

    func connectorError(_ failure: PythonFailure) -> ConnectorError {
        let message: String = failure.queryError(in: self.subject).description
        let fault: JobFault = failure.isProcessLost ? .childLost : .other
        return failure.kind == .transient || failure.kind == .cancelled
            ? ConnectorError(.external, retry: .after(.seconds(1)), message).with(fault)
            : ConnectorError(.user, retry: .never, message)
    }
}

/// An instance of a ``PythonClass`` in a process of its own, which ends with this object.
///
/// Isolation: one thread at a time.
final class PythonInstance {
    private static let splitLimit: Int = 100_000
    private static let closingMilliseconds: Int64 = 2_000

    private let child: PythonChild
    private let timeoutMilliseconds: Int64

    init(
        _ owner: PythonClass,
        schema: RowSchema?,
        isInterrupted: @escaping @Sendable () -> Bool = { false }
    ) throws(PythonFailure) {
        self.child = try SpareChild.adoptOrStart(owner.code, isInterrupted: isInterrupted)
        self.timeoutMilliseconds = owner.timeoutMilliseconds
        var properties: [JSONValue.Member] = []
        if case .map(let entries)? = owner.call.options["properties"] {
            properties = entries.map { .init($0.key, .text(PythonClass.text(of: $0.value))) }
        }
        let request = JSONValue([
            "op": .string("open"), "target": .string(owner.code.target), "properties": .object(properties),
            "fields": schema.map { .array($0.fields.map { .array([.string($0.name), $0.type.python]) }) } ?? .null,
            "key": .array(schema.map { schema in schema.primaryKey.map { .string(schema.fields[$0].name) } } ?? []),
            "follows": .boolean(owner.call.boolean("follow") == true),
        ])
        _ = try self.child.request(request, timeoutMilliseconds: self.timeoutMilliseconds)
    }

    deinit {
        guard self.child.isUsable else { return }
        self.child.isInterrupted = { false }
        _ = try? self.child.request(JSONValue(["op": .string("close")]), timeoutMilliseconds: Self.closingMilliseconds)
    }

    @discardableResult func request(
        _ operation: String,
        _ arguments: KeyValuePairs<String, JSONValue> = [:],
        body: Bytes? = nil
    ) throws(PythonFailure) -> PythonReply {
        let members: [JSONValue.Member] = [.init("op", .string(operation))] + arguments.map { .init($0, $1) }
        return try self.child.request(.object(members), body: body, timeoutMilliseconds: self.timeoutMilliseconds)
    }

    func splits() throws(PythonFailure) -> [String] {
        let names: [String] = try self.request("splits").texts("splits")
        guard names.count <= Self.splitLimit, Set(names).count == names.count else {
            throw PythonFailure(.invalid, "splits() must return at most \(Self.splitLimit) distinct names")
        }
        return names
    }

    /// The next rows of a split.
    struct Piece {
        let rows: ColumnBatch
        let positions: [Int64]

        /// Whether the source has no further rows at present, and whether its generator has returned.
        let isIdle: Bool
        let hasEnded: Bool
    }

    /// Reads the given fields of the rows from `position` on; `restarts` is true for the first request of a split.
    func read(
        _ split: String,
        from position: Int64,
        restarts: Bool,
        _ columns: [Int],
        of fields: [Field]
    ) throws(PythonFailure) -> Piece {
        let reply: PythonReply = try self.request(
            "read",
            [
                "split": .string(split), "position": restarts ? .integer(position) : .null,
                "columns": .array(columns.map { .count($0) }),
            ]
        )
        let positions: [Int64] = try reply.positions(from: position)
        let values = try reply.columns(positions.isEmpty ? [] : columns.map { fields[$0].type }, count: positions.count)
        for (column, index) in zip(values, columns)
        where !fields[index].isNullable && (0..<column.count).contains(where: column.isNull) {
            throw PythonFailure(.invalid, "it returned NULL for the column \(fields[index].name), which is NOT NULL")
        }
        return Piece(
            rows: ColumnBatch(values, count: positions.count),
            positions: positions,
            isIdle: reply.header[member: "idle"] == .boolean(true),
            hasEnded: reply.header[member: "ended"] == .boolean(true)
        )
    }
}
