internal import Columns
internal import RecordCodecs
internal import WireFormat

extension QueryError {
    static func damaged(_ problem: String) -> QueryError {
        QueryError("iceberg-damaged", "its metadata is damaged: \(problem)")
    }

    static func unsupported(_ feature: String, help: String = "") -> QueryError {
        QueryError("unsupported", "Weir does not support \(feature)", help: help)
    }
}

/// Adds the description of an action to the errors of `body`.
func explaining<Value>(
    _ action: @autoclosure () -> String,
    _ body: () throws(QueryError) -> Value
) throws(QueryError) -> Value {
    do { return try body() } catch { throw error.prefixed(with: action()) }
}

/// Access to the members of metadata, in which null means the same as a missing member.
extension JSONValue {
    subscript(name: String) -> JSONValue? {
        get { self[member: name].flatMap { if case .null = $0 { nil } else { $0 } } }
        set {
            let others = (self.objectMembers ?? []).filter { $0.name != name }
            self = .object(others + (newValue.map { [Member(name, $0)] } ?? []))
        }
    }

    /// The members that are strings.
    var properties: [String: String] {
        Dictionary((self.objectMembers ?? []).map { ($0.name, $0.value) }) { $1 }.compactMapValues(\.stringValue)
    }

    init(properties: [String: String]) { self = .object(properties.sorted(by: <).map { Member($0, .string($1)) }) }

    func value<Value>(
        _ name: String,
        or fallback: Value? = nil,
        _ read: (JSONValue) -> Value?
    ) throws(QueryError) -> Value {
        guard let value = self[name].map(read) ?? fallback else { throw .damaged("'\(name)' is missing or invalid") }
        return value
    }

    func int(_ name: String, or fallback: Int? = nil) throws(QueryError) -> Int {
        try self.value(name, or: fallback, \.integerValue)
    }
    func string(_ name: String) throws(QueryError) -> String { try self.value(name, \.stringValue) }

    func list(_ name: String, or fallback: [JSONValue]? = nil) throws(QueryError) -> [JSONValue] {
        try self.value(name, or: fallback, \.arrayElements)
    }
}

extension Scalar {
    init(_ number: Int?) { self = number.map { .int64(Int64($0)) } ?? .null }

    var number: Int? { if case .int64(let value) = self { Int(value) } else { nil } }
    var data: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
    var string: String? { self.data.map { String(decoding: $0, as: UTF8.self) } }
    var isNaN: Bool { if case .double(let value) = self { value.isNaN } else { false } }
}

extension Bytes {
    var raw: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.base, count: self.count) }
}
