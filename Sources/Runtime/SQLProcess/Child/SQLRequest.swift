internal import Columns
internal import FoundationEssentials

/// The body of `POST /v1/sql` or of `POST /v1/sql/sessions`.
struct SQLRequest: Decodable {
    enum CodingKeys: String, CodingKey, CaseIterable {
        case sql, parameters, variables, settings, session, format, values, limit, width, timeout, readOnly
    }

    enum Format: String, Decodable { case json, jsonl, csv, table }
    enum Values: String, Decodable { case json, text }

    var sql: String?
    var parameters: [Parameter]?
    var variables: [String: String]?
    var settings: [String: String]?
    var session: String?
    var format: Format?
    var values: Values?
    var limit: Int?
    var width: Int?
    var timeout: Int?
    var readOnly: Bool?

    private struct Ignored: Decodable { init(from decoder: any Decoder) {} }

    /// The maximum of `limit` and `width` for an aligned table, which is built in memory.
    private static let tableSizeLimit = 100_000

    /// Parses a JSON object, and takes any other body as SQL text.
    static func parse(_ body: [UInt8], format: String?) throws(SQLProblem) -> SQLRequest {
        guard let text = String(validating: body, as: UTF8.self) else {
            throw SQLProblem(QueryError("invalid-request", "the request is not valid UTF-8"), sqlState: "22021")
        }
        var request =
            body.first { $0 > 0x20 } == UInt8(ascii: "{") ? try self.decode(Data(body)) : SQLRequest(sql: text)
        request.format = request.format ?? Format(rawValue: format ?? "json")
        guard request.format != nil else { throw .invalid("the format must be json, jsonl, csv or table") }
        guard request.limit == nil || request.format == .json || request.format == .table else {
            throw .invalid("this format cannot mark a shortened result; use LIMIT instead of \"limit\"")
        }
        let sizes = 1...(request.format == .table ? self.tableSizeLimit : Int(Int32.max))
        guard sizes.contains(request.limit ?? 1), sizes.contains(request.width ?? 1) else {
            throw .invalid("\"limit\" and \"width\" must be from 1 to \(sizes.upperBound)")
        }
        guard request.timeout ?? 1 > 0 else { throw .invalid("\"timeout\" must be a positive number of milliseconds") }
        // Such a name is a setting of a connector, with which a client could redirect a stored table and its secret.
        if let name = request.variables?.keys.first(where: { $0.utf8.contains(UInt8(ascii: ".")) }) {
            throw .invalid("cannot set '\(name)' on a node; put the setting into the options of the table")
        }
        guard request.session == nil || request.variables == nil else {
            throw .invalid("the variables of a session are set when it is created")
        }
        return request
    }

    private static func decode(_ data: Data) throws(SQLProblem) -> SQLRequest {
        guard let members = try? JSONDecoder().decode([String: Ignored].self, from: data) else {
            throw .invalid("the request is not valid JSON")
        }
        if let name = members.keys.sorted().first(where: { CodingKeys(rawValue: $0) == nil }) {
            let known = CodingKeys.allCases.map(\.rawValue).joined(separator: ", ")
            throw .invalid("the request has the unknown field \"\(name.prefix(40))\"; the fields are \(known)")
        }
        do {
            return try JSONDecoder().decode(Self.self, from: data)
        } catch DecodingError.typeMismatch(_, let context), DecodingError.dataCorrupted(let context) {
            throw .invalid("the request has an invalid value for \(context.codingPath.first?.stringValue ?? "a field")")
        } catch {
            throw .invalid("the request has an invalid value")
        }
    }

    /// The value of a parameter such as `$1`.
    struct Parameter: Decodable {
        /// The value as it would be written in a quoted literal, or nil for NULL.
        private(set) var text: String?

        /// The type of a JSON number or Boolean.
        private(set) var type: SQLType?

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if container.decodeNil() { return }
            if let text = try? container.decode(String.self) {
                self.text = text
            } else if let flag = try? container.decode(Bool.self) {
                (self.text, self.type) = ("\(flag)", .boolean)
            } else if decoder.codingPath.count == 2, let elements = try? container.decode([Parameter].self) {
                let texts = elements.map { $0.text?.escaping("\\\"", with: "\\") }
                self.text = "{" + texts.map { $0.map { "\"\($0)\"" } ?? "NULL" }.joined(separator: ",") + "}"
            } else if let text = try? container.decode(Decimal.self).description,
                text.count(where: \.isNumber) <= SQLType.precisionLimit
            {
                let scale = text.drop { $0 != "." }.dropFirst().count
                self.text = text
                self.type =
                    Int64(text) != nil ? .bigint : .decimal(precision: text.count(where: \.isNumber), scale: scale)
            } else {
                (self.text, self.type) = ("\(try container.decode(Double.self))", .double)
            }
        }
    }
}
