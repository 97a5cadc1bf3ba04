internal import Engine
internal import FluentSyntax
internal import WireFormat

/// The translation between a call of `view-lookup` and the documents of `POST /v1/sql`.
enum ViewLookup {
    private static let rowLimit = 1_000
    private static let bytesLimit = 1 << 20
    private static let timeoutMilliseconds = 20_000

    static let withoutCluster = EvaluationError.Code.host(
        message: "view-lookup needs a cluster; run the program with weir submit or weir eval"
    )

    static func request(view: Value, key: Value) throws(EvaluationError.Code) -> [UInt8] {
        let invalid = EvaluationError.Code.invalidArgument(
            operation: Builtin.viewLookup.name,
            reason: "it needs the name of a view and a map of column values, like \"revenue\" {:customer \"Ada\"}"
        )
        guard view.isText, key.tag == .map else { throw invalid }
        var (conditions, parameters) = ([String](), [JSONValue]())
        for index in 0..<key.count {
            let (name, value) = (key.pairs[2 * index], key.pairs[2 * index + 1])
            var buffer = ByteBuffer()
            var json = ValueJSON(byteLimit: self.bytesLimit)
            guard name.isText, (try? json.append(value, to: &buffer)) != nil else { throw invalid }
            if value.tag != .nil { parameters.append(.encoded(String(decoding: buffer.bytes.array, as: UTF8.self))) }
            conditions.append(
                self.quoted(name.text.string) + (value.tag == .nil ? " IS NULL" : " = $\(parameters.count)")
            )
        }
        let parts = view.text.string.split(separator: ".").map { self.quoted(String($0)) }
        // The binder would take a quoted name with a slash for a path.
        guard (1...2).contains(parts.count), !view.text.string.utf8.contains(UInt8(ascii: "/")) else { throw invalid }
        let filter = conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND ")
        let request = JSONValue([
            "sql": .string("SELECT * FROM \(parts.joined(separator: "."))\(filter)"), "parameters": .array(parameters),
            "limit": .count(self.rowLimit), "timeout": .count(self.timeoutMilliseconds), "readOnly": .boolean(true),
        ])
        return Array(request.text.utf8)
    }

    private static func quoted(_ name: String) -> String {
        // Compare bytes, because a quote followed by a combining mark is a different character.
        "\"" + String(decoding: name.utf8.flatMap { $0 == UInt8(ascii: "\"") ? [$0, $0] : [$0] }, as: UTF8.self) + "\""
    }

    static func rows(in response: [UInt8], _ arena: inout Arena) throws(EvaluationError.Code) -> Value {
        let excess = EvaluationError.Code.host(
            message: "view-lookup found more than \(self.rowLimit) rows or 1 MiB; add columns to the key"
        )
        guard response.count < self.bytesLimit else { throw excess }
        let document = try arena.value(ofJSON: response)
        guard let rows = document.member("rows") else {
            let detail = document.member("detail").flatMap { $0.isText ? $0.text.string : nil }
            throw .host(message: "view-lookup failed: \(detail ?? "the node sent an invalid response")")
        }
        guard document.member("truncated")?.isTruthy != true else { throw excess }
        return rows
    }
}
