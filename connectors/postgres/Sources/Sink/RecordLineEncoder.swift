internal import Columns
internal import ConnectorKit

/// The encoder of FluentAI's records, which arrive as lines of JSON.
///
/// A row has only the columns that its record has, so the others keep their values or receive their defaults.
final class RecordLineEncoder {
    private var input = TextWriter()
    private var mapper: RecordMapper
    private let summary: String

    /// The function that reads the table's definition again if a field has no column.
    var currentTable: () throws(PostgresError) -> TargetTable? = { nil }

    init(_ table: TargetTable, _ call: ConnectorSettings, summary: String, skipsErrors: Bool) {
        self.mapper = RecordMapper(table, call, skipsErrors: skipsErrors)
        self.summary = summary
    }

    func encode(_ records: OutputBlock, from first: Int, to output: OutputBlock) throws(ConnectorError) {
        self.input.append(records, from: first)
        try self.convertLines()
        self.mapper.lines.append(to: output)
    }

    /// Encodes the lines that the bytes complete, and returns output that is valid until the next call.
    func output(for bytes: Bytes) throws(ConnectorError) -> Bytes {
        self.input.append(bytes)
        try self.convertLines()
        return self.mapper.lines.text.bytes
    }

    private func convertLines() throws(ConnectorError) {
        do throws(PostgresError) {
            guard !self.input.isTooLong else { throw PostgresError("a record is larger than 1 GiB") }
            let end = try self.mapper.convert(lines: self.input.bytes, self.currentTable)
            self.input.removeFirst(end)
        } catch {
            throw error.connectorError("write to \(self.summary)")
        }
    }
}

/// An iterator over the members of a JSON object, whose names keep their quotes.
private struct Members: Sequence, IteratorProtocol {
    private var cursor: TextCursor

    init?(_ object: Bytes?) {
        guard let object else { return nil }
        self.cursor = TextCursor(trimming: object)
        guard self.cursor.take("{") else { return nil }
    }

    mutating func next() -> (name: Bytes, value: Bytes)? {
        guard let name = self.cursor.takeJSONValue() else { return nil }
        self.cursor.skipJSONSpaces()
        guard self.cursor.take(":"), let value = self.cursor.takeJSONValue() else { return nil }
        self.cursor.skipJSONSpaces()
        _ = self.cursor.take(",")
        return (name, value)
    }

    subscript(name: StaticString) -> Bytes? { self.first { $0.name.isString(name) }?.value }
}

extension Bytes {
    /// Returns whether this JSON value is the given string.
    fileprivate func isString(_ text: StaticString) -> Bool {
        self.count >= 2 && self[1..<self.count - 1].equals(Bytes(text))
    }
}

/// The assignment of the parts of records to columns.
private struct RecordMapper {
    /// The maximum number of cached names or headers, at which the cache is emptied.
    private static let cacheLimit = 4_096

    /// The interval at which the table is examined while records with the same unknown field are skipped.
    private static let lookupInterval = Duration.seconds(1)

    var lines: LineBuffer
    private let call: ConnectorSettings
    private var lookups: [String: ContinuousClock.Instant] = [:]
    private let table: TargetTable
    private let appliesChanges: Bool
    private let selectsColumns: Bool

    /// The positions of the columns, with the key first.
    private let order: [Int]
    private var values: JSONValueWriter

    /// The JSON text of each column in the current record.
    private var row: [Bytes?]

    /// The names of the fields so far, of which the one at `nextName` is probably the next.
    private var names: [(text: Buffer, column: Int?)] = []
    private var nextName = 0

    /// The action and the columns of the current row, and the headers for such lists.
    private var shape: [Int] = []
    private var last: (shape: [Int], header: Buffer)?
    private var headers: [[Int]: Buffer] = [:]

    init(_ table: TargetTable, _ call: ConnectorSettings, skipsErrors: Bool) {
        self.lines = LineBuffer(skipsErrors: skipsErrors)
        self.table = table
        self.call = call
        self.appliesChanges = call.boolean("changes") == true
        self.selectsColumns = call.texts("columns") != nil
        self.order = table.schema.primaryKey + table.columns.indices.filter { !table.schema.primaryKey.contains($0) }
        self.values = JSONValueWriter(table.columns, times: call.text("times"))
        self.row = table.columns.map { _ in nil }
    }

    /// Converts all complete lines, and returns their length.
    mutating func convert(
        lines text: Bytes,
        _ currentTable: () throws(PostgresError) -> TargetTable?
    ) throws(PostgresError) -> Int {
        self.lines.removeAll()
        var start = 0
        while let end = text.lineEnd(from: start) {
            let line = text[start..<end - 1]
            do { try self.convert(line) } catch {
                guard error.code != PostgresError.otherKey else { throw error }
                if self.beginLookup(after: error), let table = try currentTable(), self.adopt(table) { continue }
                try self.lines.reject(line.string, because: error)
            }
            start = end
        }
        return start
    }

    /// Returns whether a new column may correct an error, unless that was checked recently.
    private mutating func beginLookup(after error: PostgresError) -> Bool {
        guard error.code == PostgresError.undefinedColumn else { return false }
        if let last = self.lookups[error.message], last.duration(to: .now) < Self.lookupInterval { return false }
        if self.lookups.count == Self.cacheLimit { self.lookups = [:] }
        self.lookups[error.message] = .now
        return true
    }

    /// Continues with a table's new columns, or returns false if it has none or has another key.
    private mutating func adopt(_ table: TargetTable) -> Bool {
        guard table.columns != self.table.columns, table.keyNames == self.table.keyNames else { return false }
        let lines = self.lines
        self = RecordMapper(table, self.call, skipsErrors: false)
        self.lines = lines
        return true
    }

    private mutating func convert(_ line: Bytes) throws(PostgresError) {
        guard TextCursor.isJSON(line), let members = Members(line) else {
            throw PostgresError("the record is not a map")
        }
        for index in self.row.indices { self.row[index] = nil }
        guard !self.appliesChanges else { return try self.apply(change: members) }
        var rest = members
        guard let key = rest.next(), key.name.isString("key"), let value = rest.next(), value.name.isString("value"),
            !self.isField(key) || !self.isField(value)
        else {
            try self.place(members)
            return try self.write(.upsert)
        }
        // This is a result with a key and a value. Named fields are placed first, and other values fill the rest.
        let (keyFields, valueFields) = (self.fields(of: key.value), self.fields(of: value.value))
        try self.place(keyFields)
        try self.place(valueFields)
        for (name, value) in rest { if let column = self.column(named: name) { self.row[column] = value } }
        let isKeyed =
            !self.table.schema.primaryKey.isEmpty && self.table.schema.primaryKey.allSatisfy { self.row[$0] != nil }
        let isRepeated = key.value[0] == UInt8(ascii: "n") || self.row.contains { $0?.equals(key.value) == true }
        // A key that only repeats a field must not fill a column that the record has left to its default.
        let isNeeded = !isKeyed && self.nextColumn.map { !self.table.columns[$0].hasDefault } == true
        if keyFields == nil, valueFields == nil || !isRepeated || isNeeded { try self.fill(with: key.value) }
        if valueFields == nil { try self.fill(with: value.value) }
        try self.write(.upsert)
    }

    /// Applies a change of a dataflow's updating result, whose key is a list of values.
    private mutating func apply(_ record: Members, key values: JSONElements, isDeletion: Bool) throws(PostgresError) {
        var values = values
        for (name, value) in record {
            // The step top nests its input in the field :record.
            if name.isString("record"), self.column(named: name) == nil {
                try self.place(Members(value))
            } else {
                try self.place(name, value)
            }
        }
        // With any other key, a row would replace that of another group, or would never be replaced.
        let key = self.table.schema.primaryKey
        var (count, isSameKey) = (0, !key.isEmpty)
        while let value = values.next() {
            isSameKey = isSameKey && key.contains { self.row[$0]?.equals(value) == true }
            count += 1
        }
        guard isSameKey, count == key.count else {
            throw PostgresError(
                "the result updates, so the key of the table must consist of the fields by which it is grouped",
                help: "change its PRIMARY KEY, or set :key"
            )
        }
        guard isDeletion else { return try self.write(.upsert) }
        for index in self.row.indices where !key.contains(index) { self.row[index] = nil }
        try self.write(.delete)
    }

    private mutating func apply(change: Members) throws(PostgresError) {
        guard let operation = change["op"] else {
            guard let inner = Members(change["value"]) else { throw PostgresError("the change has no field :op") }
            return try self.apply(change: inner)
        }
        if operation.isString("truncate") { return try self.write(.truncate) }
        let isDeletion = operation.isString("delete")
        guard isDeletion || operation.isString("update") || operation.isString("insert") || operation.isString("read")
        else {
            throw PostgresError("the field :op must be \"read\", \"insert\", \"update\", \"delete\" or \"truncate\"")
        }
        if let key = change["key"].flatMap(JSONElements.init),
            let record = Members(change[isDeletion ? "before" : "after"])
        {
            return try self.apply(record, key: key, isDeletion: isDeletion)
        }
        let isKeyCovered = self.placeKey(Members(change["key"]))
        _ = self.placeKey(Members(change["before"]))
        if let source = change["table"] {
            let isNew = !isDeletion && !operation.isString("update")
            guard isKeyCovered, isNew || self.table.schema.primaryKey.allSatisfy({ self.row[$0] != nil }) else {
                throw self.otherKey(than: source)
            }
        }
        guard !isDeletion else { return try self.write(.delete) }
        guard let after = Members(change["after"]) else { throw PostgresError("the field :after is not a map") }
        // If the table has another key than the source of the changes, an update can move a row.
        var isMoved = false
        for (name, value) in after {
            if let column = self.column(named: name), self.row[column]?.equals(value) == false { isMoved = true }
        }
        if isMoved, operation.isString("update") { try self.write(.delete) }
        try self.place(after)
        try self.write(.upsert)
    }

    private func otherKey(than source: Bytes) -> PostgresError {
        PostgresError(
            "the changes of \(source.string) do not identify their rows by this table's key "
                + "(\(Quoted.names(self.table.keyNames))), so rows could be lost or duplicated",
            help:
                "give the source a primary key on these columns that is not deferrable, with REPLICA IDENTITY DEFAULT "
                + "or FULL, or set :key to the columns of its replica identity",
            code: PostgresError.otherKey
        )
    }

    /// Places the fields of a map that belong to the key, and returns whether it has no others.
    private mutating func placeKey(_ fields: Members?) -> Bool {
        guard let fields else { return false }
        var isCovered = true
        for (name, value) in fields where value[0] != UInt8(ascii: "n") {
            if let column = self.column(named: name), self.table.schema.primaryKey.contains(column) {
                self.row[column] = value
            } else {
                isCovered = false
            }
        }
        return isCovered
    }

    private mutating func column(named name: Bytes) -> Int? {
        for _ in self.names.indices {
            let index = self.nextName < self.names.count ? self.nextName : 0
            self.nextName = index + 1
            if self.names[index].text.bytes.equals(name) { return self.names[index].column }
        }
        if self.names.count == Self.cacheLimit { self.names = [] }
        let column = try? self.table.columns.position(named: Self.decoded(name))
        self.names.append((Buffer(copying: name.array), column))
        return column
    }

    private static func decoded(_ name: Bytes) -> String {
        var text = TextWriter()
        text.append(unescaping: name)
        return withExtendedLifetime(text) { text.bytes.string }
    }

    private func holdsContainers(_ column: Int) -> Bool {
        self.table.columns[column].type.dimensions > 0 || self.table.columns[column].type.scalarType == .json
    }

    private mutating func isField(_ member: (name: Bytes, value: Bytes)) -> Bool {
        guard let column = self.column(named: member.name) else { return false }
        return member.value[0] | 32 != UInt8(ascii: "{") || self.holdsContainers(column)
    }

    /// Returns the members of a map, unless it is the value of a JSON column because none of them is a column.
    private mutating func fields(of value: Bytes) -> Members? {
        guard let members = Members(value) else { return nil }
        for member in members where self.column(named: member.name) != nil { return members }
        return self.row.indices.contains(where: self.holdsContainers) ? nil : members
    }

    private mutating func place(_ fields: Members?) throws(PostgresError) {
        guard let fields else { return }
        for (name, value) in fields { try self.place(name, value) }
    }

    private mutating func place(_ name: Bytes, _ value: Bytes) throws(PostgresError) {
        if let column = self.column(named: name) { return self.row[column] = value }
        // A field is ignored if :columns leaves it out or its column is generated, and is otherwise an error.
        guard !self.selectsColumns else { return }
        do { _ = try self.table.relation.columns.position(named: Self.decoded(name)) } catch {
            let addition = "ALTER TABLE \(self.table.relation) ADD \(Quoted.name(Self.decoded(name))) …"
            let help = "\(error.help); run \(addition), or list the columns to write in :columns"
            throw PostgresError(error.message, help: help, code: PostgresError.undefinedColumn)
        }
    }

    private var nextColumn: Int? { self.row.firstIndex { $0 == nil } }

    /// Places a value in the next free column, or the elements of a list in one column each.
    private mutating func fill(with value: Bytes, spreads: Bool = true) throws(PostgresError) {
        guard let column = self.nextColumn else {
            if value[0] == UInt8(ascii: "n") { return }
            throw PostgresError("there is no column for the value \(value.quoted)")
        }
        guard spreads, !self.holdsContainers(column), var elements = JSONElements(value) else {
            return self.row[column] = value
        }
        while let element = elements.next() { try self.fill(with: element, spreads: false) }
    }

    private mutating func write(_ requested: LineLayout.Action) throws(PostgresError) {
        let key = self.table.schema.primaryKey
        var action = requested == .upsert && !self.table.schema.isUpserted ? .append : requested
        for column in key where action != .truncate && self.row[column]?[0] ?? UInt8(ascii: "n") == UInt8(ascii: "n") {
            // A row whose key the server generates is always new.
            guard !self.appliesChanges, self.row[column] == nil, self.table.columns[column].hasDefault else {
                throw .nullKey(self.table.columns[column].name)
            }
            action = .append
        }
        self.shape.removeAll(keepingCapacity: true)
        self.shape.append(Int(action.rawValue))
        for column in self.order where self.row[column] != nil { self.shape.append(column) }
        guard self.shape.count > 1 || action == .truncate else { throw PostgresError("the record has no fields") }
        let header = self.header(action)
        self.lines.beginRow(header)
        for index in 1..<self.shape.count {
            if index > 1 { self.lines.text.append(byte: 9) }
            if let value = self.row[self.shape[index]] {
                try self.values.write(value, of: self.shape[index], to: &self.lines.text)
            }
        }
        try self.lines.endRow()
    }

    private mutating func header(_ action: LineLayout.Action) -> Buffer {
        if let last = self.last, last.shape == self.shape { return last.header }
        if self.headers.count == Self.cacheLimit { self.headers = [:] }
        let keyCount = action == .upsert || action == .delete ? self.table.schema.primaryKey.count : 0
        let header =
            self.headers[self.shape]
            ?? LineLayout(
                action: action,
                keyCount: keyCount,
                names: self.shape.dropFirst().map { self.table.columns[$0].name }
            ).header
        (self.headers[self.shape], self.last) = (header, (self.shape, header))
        return header
    }
}
