import DataCore
import Engine
import HTTPTypes

/// Parsing of the body of `POST /v1/transactions`.
extension RequestedTransaction {
    /// The fields of an operation that have not been read yet.
    ///
    /// Fields that remain after parsing are reported as errors.
    private struct Fields {
        private var values: [String: Value] = [:]
        private let place: Int

        init(_ value: Value, place: Int) throws(Problem) {
            self.place = place
            guard value.has(.map) else {
                throw self.problem("it must be an object, such as {\"op\": \"get\", \"map\": …}")
            }
            for index in 0..<value.count {
                self.values[value.pairs[2 * index].text.string] = value.pairs[2 * index + 1]
            }
        }

        func problem(_ reason: String) -> Problem {
            Problem(.badRequest, "cannot read operation \(self.place + 1) of the transaction: \(reason)")
        }

        mutating func value(_ name: String) throws(Problem) -> Value {
            guard let value = self.values.removeValue(forKey: name) else {
                throw self.problem("the field \"\(name)\" is missing")
            }
            return value
        }

        mutating func text(_ name: String) throws(Problem) -> String {
            let value = try self.value(name)
            guard value.has(.string) else { throw self.problem("the field \"\(name)\" must be a string") }
            return value.text.string
        }

        mutating func encoded(_ name: String) throws(Problem) -> [UInt8] {
            let encoded = try ValueDocument.encoded(try self.value(name))
            guard encoded.count <= DataStore.valueBytesLimit else {
                throw self.problem("the field \"\(name)\" is larger than \(DataStore.valueBytesLimit) bytes")
            }
            return encoded
        }

        /// Reads a duration given as a string or in milliseconds.
        ///
        /// Returns nil if the field is missing.
        mutating func span(_ name: String, atLeast minimum: Int64) throws(Problem) -> Int64? {
            guard let value = self.values.removeValue(forKey: name) else { return nil }
            let text = value.has(.integer) ? "\(value.integer)" : value.has(.string) ? value.text.string : "?"
            return try RequestPath.milliseconds(of: text, for: name, atLeast: minimum)
        }

        func has(_ name: String) -> Bool { self.values[name] != nil }

        func checkIsEmpty() throws(Problem) {
            if let name = self.values.keys.min() { throw self.problem("the field \"\(name)\" is not allowed") }
        }
    }

    private static let names = "get, put, remove, add, append, test, enqueue, dequeue and finish"

    /// Parses a request body, and throws if it is not a valid transaction.
    init(json: [UInt8]) throws {
        self = try ValueDocument.read(json, "the body") { value, _ in
            let isObject = value.has(.map) && value.count == 1 && value.pairs[0].text.string == "operations"
            guard isObject, value.pairs[1].has(.list) else {
                throw Problem(.badRequest, #"cannot read the body: it must be an object like {"operations": […]}"#)
            }
            let list = value.pairs[1]
            guard list.count <= Self.operationsLimit else {
                throw Problem(
                    .badRequest,
                    "the transaction has \(list.count) operations, but the limit is \(Self.operationsLimit)"
                )
            }
            return try RequestedTransaction(
                (0..<list.count).map { try Self.operation(list.elements[$0], place: $0) }
            )
        }
    }

    private static func operation(_ value: Value, place: Int) throws(Problem) -> Operation {
        var fields = try Fields(value, place: place)
        let name = try fields.text("op")
        let operation: Operation
        switch name {
        case "enqueue", "dequeue", "finish":
            guard let key = DataKey(queue: try fields.text("queue")) else { throw MapRoutes.longName }
            operation = Operation(action: try self.queueAction(name, &fields), key: key)
        default:
            let action = try self.mapAction(name, &fields)
            let encoded = try ValueDocument.encodedKey(try fields.value("key"))
            guard let key = DataKey(map: try fields.text("map"), encoded) else { throw MapRoutes.longName }
            operation = Operation(action: action, key: key)
        }
        try fields.checkIsEmpty()
        return operation
    }

    private static func queueAction(_ name: String, _ fields: inout Fields) throws(Problem) -> Action {
        switch name {
        case "enqueue":
            return .enqueue(
                try fields.encoded("value"),
                milliseconds: try fields.span("delay", atLeast: 0) ?? 0
            )
        case "dequeue": return .dequeue
        default:
            guard let item = QueueRoutes.item(try fields.text("item")) else {
                throw fields.problem("the field \"item\" must be an item ID returned by a lease, such as \"4521984-1\"")
            }
            return .finish(number: item.number, attempt: item.attempt)
        }
    }

    private static func mapAction(_ name: String, _ fields: inout Fields) throws(Problem) -> Action {
        switch name {
        case "get": return .get
        case "put": return .put(try fields.encoded("value"), milliseconds: try fields.span("ttl", atLeast: 1))
        case "remove": return .remove
        case "add": return .add(try fields.encoded("value"), milliseconds: try fields.span("ttl", atLeast: 1))
        case "append": return .append(try fields.encoded("value"), milliseconds: try fields.span("ttl", atLeast: 1))
        case "test" where fields.has("version"):
            let version = try fields.value("version")
            guard version.has(.integer), version.integer >= 0 else {
                throw fields.problem(
                    "the field \"version\" must be the version of a key, or 0 if the key must not exist"
                )
            }
            return .testVersion(UInt64(version.integer))
        case "test":
            let value = try fields.value("value")
            return .testValue(value.has(.nil) ? nil : try ValueDocument.encodedKey(value))
        default: throw fields.problem("unknown operation \"\(name)\"; the operations are \(Self.names)")
        }
    }
}
