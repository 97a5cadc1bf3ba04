package import Columns
internal import RecordCodecs
package import WireFormat

/// A frame from a Python process.
package struct PythonReply {
    package static let headerBytesLimit: Int = 64 << 20
    package static let bodyBytesLimit: Int = 512 << 20

    /// The length beyond which a message is cut.
    private static let messageLimit: Int = 8_000

    package let header: JSONValue
    package let body: Buffer

    package init(header: [UInt8], body: Buffer) throws(PythonFailure) {
        guard let json = try? JSONValue(parsing: header), json.objectMembers != nil else {
            throw .malformed("a header is not a JSON object")
        }
        (self.header, self.body) = (json, body)
    }

    /// Returns the sizes of the header and the body, which are the first 8 bytes of a frame.
    package static func sizes(_ word: UInt64) throws(PythonFailure) -> (header: Int, body: Int) {
        let (header, body): (Int, Int) = (Int(word & 0xFFFF_FFFF), Int(word >> 32))
        guard header <= self.headerBytesLimit, body <= self.bodyBytesLimit else {
            throw .malformed("a reply is too large")
        }
        return (header, body)
    }

    /// Whether the frame only shows that calls are ending, and the reply is still to come.
    package var isProgress: Bool { self.header[member: "progress"] != nil }

    package var missingModule: String? { self.header[member: "module"]?.stringValue.map(Self.printable) }

    /// Whether a module is missing from an interpreter that its distribution marks as externally managed.
    package var isOfManagedInterpreter: Bool { self.header[member: "managed"] == .boolean(true) }

    package var failure: PythonFailure? {
        guard let name = self.header[member: "failure"]?.stringValue else { return nil }
        let kind: PythonFailure.Kind = PythonFailure.Kind(rawValue: name) ?? .raised
        let message: String = Self.printable(self.header[member: "message"]?.stringValue ?? "")
        return PythonFailure(kind == .cancelled ? .raised : kind, message)
    }

    package func array(_ name: String) throws(PythonFailure) -> [JSONValue] {
        guard let elements = self.header[member: name]?.arrayElements else { throw .malformed("it has no \(name)") }
        return elements
    }

    package func texts(_ name: String) throws(PythonFailure) -> [String] {
        let elements: [JSONValue] = try self.array(name)
        guard case let texts = elements.compactMap(\.stringValue), texts.count == elements.count else {
            throw .malformed("its \(name) are not strings")
        }
        return texts
    }

    package func columns(_ types: [SQLType], count: Int) throws(PythonFailure) -> [Column] {
        var (reader, columns): (ArrowReader, [Column]) = (ArrowReader(self.body), [])
        for type in types { columns.append(try reader.column(type, count: count)) }
        guard reader.isAtEnd else { throw .malformed("it has more columns than were requested") }
        return columns
    }

    /// Returns the results of a function.
    package func results(_ type: SQLType, count: Int) throws(PythonFailure) -> CallResults {
        var results = CallResults(try self.columns([type], count: count)[0])
        for entry in try self.array("errors") {
            guard let pair = entry.arrayElements, pair.count == 2, let row = pair[0].integerValue,
                row > results.errors.last?.row ?? -1, row < count, let message = pair[1].stringValue
            else { throw .malformed("an error belongs to no row") }
            results.errors.append((row, Self.printable(message)))
        }
        return results
    }

    /// Returns the position of each row that a source has read, none of which may be less than `least`.
    package func positions(from least: Int64) throws(PythonFailure) -> [Int64] {
        var positions: [Int64] = []
        for run in try self.array("runs") {
            guard let pair = run.arrayElements?.compactMap(\.integerValue), pair.count == 2,
                (0..<1 << 62).contains(pair[0]), pair[0] >= positions.last.map({ $0 + 1 }) ?? least,
                pair[1] > 0, pair[1] <= ColumnBatch.rowLimit - positions.count
            else { throw .malformed("the positions of its rows are not in order") }
            positions += Int64(pair[0])..<Int64(pair[0] + pair[1])
        }
        return positions
    }

    package func fields() throws(PythonFailure) -> [Field] {
        guard
            case .structure(let members)? = SQLType(
                python: .array([.string("STRUCT"), .array(try self.array("fields"))])
            )
        else { throw PythonFailure(.invalid, "schema() needs columns with distinct names and types that SQL has") }
        return members.map { Field($0.name, $0.type) }
    }

    /// Returns text that is safe to show in a terminal.
    private static func printable(_ text: String) -> String {
        let scalars = text.unicodeScalars.prefix(self.messageLimit).map { scalar -> Unicode.Scalar in
            scalar != "\n" && scalar.properties.generalCategory == .control ? "\u{FFFD}" : scalar
        }
        return String(String.UnicodeScalarView(scalars))
    }
}

/// The results of a function for a batch of rows.
package struct CallResults {
    /// The values, which are undefined in the rows that have failed.
    package var values: Column

    /// The failed rows in ascending order, each with a predicate such as `raised ValueError: …`.
    package var errors: [(row: Int, message: String)] = []

    package init(_ values: Column) { self.values = values }
}

extension SQLType {
    private static let pythonScalars: [SQLType] = [
        .boolean, .integer, .bigint, .double, .text, .bytea, .json, .date, .time, .timestamp, .timestamptz, .interval,
    ]

    /// The description of the type in a header.
    package var python: JSONValue {
        switch self {
        case .null: SQLType.boolean.python
        case .decimal(let precision, let scale): .array([.string("DECIMAL"), .count(precision), .count(scale)])
        case .list(let element): .array([.string("LIST"), element.python])
        case .map(let key, let value): .array([.string("MAP"), key.python, value.python])
        case .structure(let members):
            .array([.string("STRUCT"), .array(members.map { .array([.string($0.name), $0.type.python]) })])
        default: .string(self.description)
        }
    }

    init?(python json: JSONValue, depth: Int = 0) {
        if let scalar = Self.pythonScalars.first(where: { $0.description == json.stringValue }) {
            self = scalar
            return
        }
        guard depth <= Self.depthLimit, let parts = json.arrayElements, parts.count > 1 else { return nil }
        let inner = { (part: JSONValue) in SQLType(python: part, depth: depth + 1) }
        switch (parts[0].stringValue, parts.count) {
        case ("DECIMAL", 3):
            guard let precision = parts[1].integerValue, (1...Self.precisionLimit).contains(precision),
                let scale = parts[2].integerValue, (0...precision).contains(scale)
            else { return nil }
            self = .decimal(precision: precision, scale: scale)
        case ("LIST", 2):
            guard let element = inner(parts[1]) else { return nil }
            self = .list(element)
        case ("MAP", 3):
            guard let key = inner(parts[1]), let value = inner(parts[2]) else { return nil }
            self = .map(key: key, value: value)
        case ("STRUCT", 2):
            let pairs: [JSONValue] = parts[1].arrayElements ?? []
            let members: [Member] = pairs.compactMap(\.arrayElements).compactMap { pair in
                guard pair.count == 2, let name = pair[0].stringValue, let type = inner(pair[1]) else { return nil }
                return Member(name, type)
            }
            guard !members.isEmpty, Set(members.map { $0.name.lowercased() }).count == pairs.count else { return nil }
            self = .structure(members)
        default: return nil
        }
    }
}
