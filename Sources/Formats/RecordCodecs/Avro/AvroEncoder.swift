package import Columns
internal import WireFormat

/// An encoder of rows as Avro records, which matches the columns with the fields of a schema by name.
///
/// Isolation: one thread.
package struct AvroEncoder {
    /// The way in which one field or element is written.
    private struct Part {
        /// The position of the column, or nil if `prepare` returns a constant.
        var source: Int?
        var name: String
        var form = Form()
        /// The conversion to the numbers or bytes that are written.
        var prepare: ColumnConversion = { $0 }
    }

    private struct Form {
        var operation = AvroStep.Operation.fixed
        var size = 0
        /// The branches of a union for a value and for NULL, or -1.
        var branch = -1
        var nullBranch = -1
        var allowsNull = false
    }

    private let schema: AvroSchema
    private var parts: [Part] = []

    /// Compiles an encoder; after the frame of a registry, a value of the top-level type `bytes` has no length.
    package init(_ schema: AvroSchema, isFramed: Bool = false, fields: [Field]) throws(QueryError) {
        self.schema = schema
        if schema[schema.root].kind == .record {
            self.parts = try self.record(schema.root, fields.map { .init($0.name, $0.type) }, prefix: "")
        } else if fields.count == 1 {
            self.parts = [try self.part(schema.root, from: fields[0].type, source: 0, name: fields[0].name)]
            if isFramed, schema[schema.root].kind == .bytes { self.parts[0].form.operation = .fixed }
        } else {
            throw .incompatible("the schema is not a record, but there are several columns")
        }
    }

    /// Returns the encoding of each row, after a copy of `prefix`.
    package func encode(_ batch: ColumnBatch, prefix: [UInt8] = []) throws(QueryError) -> Column {
        let start = prefix.isEmpty ? [] : [Self.constant(.bytes(prefix), name: "")]
        return try Self.rows(start + self.parts, batch.columns, count: batch.count)
    }

    private static func constant(_ bytes: Scalar, name: String) -> Part {
        Part(name: name, prepare: { Column(.bytes, repeating: bytes, count: $0.count) })
    }

    private static func rows(_ parts: [Part], _ columns: [Column], count: Int) throws(QueryError) -> Column {
        let prepared = try parts.map { part throws(QueryError) -> Column in
            do throws(QueryError) {
                let column = try part.prepare(part.source.map { columns[$0] } ?? Column(.byte, count: count))
                guard part.form.allowsNull || !column.hasNull else {
                    throw QueryError.malformed("its type does not allow NULL")
                }
                return column
            } catch {
                throw error.code == "invalid-value"
                    ? error : QueryError("invalid-value", "cannot write the Avro field '\(part.name)': \(error)")
            }
        }
        defer { extendLifetime(prepared) }
        let views = zip(parts, prepared).map {
            ($0.form, $1.nullFlags, $1.values.cells(Int64.self), $1.values.cells(TextView.self))
        }
        return try .nested(count: count, nulls: nil, capacity: 8 * count * parts.count) { row, writer in
            for (form, nulls, numbers, texts) in views {
                let isNull = nulls?[row] == 1
                if form.branch >= 0 { writer.append(zigzag: isNull ? form.nullBranch : form.branch) }
                if isNull { continue }
                switch form.operation {
                case .number: writer.append(zigzag: numbers[row])
                case .word: writer.append(word: UInt64(bitPattern: numbers[row]), count: form.size)
                case .counted:
                    writer.append(zigzag: texts[row].count)
                    writer.append(texts.bytes(at: row))
                default: writer.append(texts.bytes(at: row))
                }
            }
        }
    }

    private func record(_ index: Int, _ members: [SQLType.Member], prefix: String) throws(QueryError) -> [Part] {
        let (node, names) = (self.schema[index], NameIndex(members.map(\.name)))
        let sources = node.members.map { names[$0.name] ?? $0.aliases.compactMap { names[$0] }.first }
        if let unused = Set(members.indices).subtracting(sources.compactMap { $0 }).min() {
            throw .incompatible(
                "the Avro schema has no field '\(prefix + members[unused].name)'",
                help: "rename or remove the column"
            )
        }
        return try sources.enumerated().map { position, source throws(QueryError) -> Part in
            let name = prefix + node.members[position].name
            if let source {
                return try self.part(node.children[position], from: members[source].type, source: source, name: name)
            }
            if let value = self.schema.encodedDefault(of: position, in: index) {
                return Self.constant(value, name: name)
            }
            throw QueryError.incompatible(
                "there is no column for the Avro field '\(name)'",
                help: "add one, or give the field a valid default value"
            )
        }
    }

    /// Compiles the branch that has the column's type, or otherwise the first one to which the column converts.
    private func part(_ index: Int, from type: SQLType, source: Int, name: String) throws(QueryError) -> Part {
        let (all, values) = (self.schema.branches(of: index), self.schema.nonNullBranches(of: index))
        var failure = QueryError.incompatible(
            "the field '\(name)' cannot be written from \(type)",
            help: "cast the column to the type of one branch"
        )
        if type == .json, values.count > 1 {
            return Part(source: source, name: name, prepare: try self.document(index, name: name))
        }
        if type == .text || type == .bytea, values.count(where: { self.schema[$0].scalarType == type }) > 1 {
            let json = try Conversions.cast(from: type, to: .json, of: name)
            let encode = try self.document(index, name: name, isText: true)
            return Part(source: source, name: name, prepare: Conversions.chain(json, encode))
        }
        func rank(_ branch: Int) -> Int {
            let node = self.schema[branch]
            if node.kind == .record, node.members.count == type.members?.count { return 0 }
            let isNarrow = node.kind == .float || node.kind == .int && node.logical != nil
            return 2 * (node.scalarType == type ? 0 : node.scalarType == .text ? 2 : 1) + (isNarrow ? 1 : 0)
        }
        var records: [(branch: Int, part: Part)] = []
        for branch in values.isEmpty ? all : values.sorted(by: { rank($0) < rank($1) }) {
            let (step, null) = (AvroStep(branch, of: self.schema), all.firstIndex { self.schema[$0].kind == .null })
            var form = Form(operation: step.operation, size: step.size, nullBranch: null ?? -1, allowsNull: null != nil)
            if self.schema[index].kind == .union { form.branch = all.firstIndex(of: branch) ?? 0 }
            guard type != .null else { return Part(source: source, name: name, form: form) }
            do {
                let isNested = self.schema[branch].scalarType == nil
                let prepare =
                    try isNested
                    ? self.container(branch, from: type, name: name) : self.scalar(branch, from: type, name: name)
                let part = Part(source: source, name: name, form: form, prepare: prepare)
                if records.isEmpty, self.schema[branch].kind != .record { return part }
                if isNested, rank(records.first?.branch ?? branch) == rank(branch) { records.append((branch, part)) }
            } catch {
                failure = error
            }
        }
        guard records.count < 2 else {
            let names = records.map { self.schema[$0.branch].branchName }
            throw .incompatible(
                "the field '\(name)' fits the branches \(names.joined(separator: " and ")) of a union",
                help: "write JSON that names one, as in {\"\(AvroSchema.typeMember)\": \"\(names[0])\", …}"
            )
        }
        guard let record = records.first else { throw failure }
        return record.part
    }

    /// Returns the encoding of JSON as a union or a recursive type, in which each value chooses its own branch.
    ///
    /// If `isText` is set, all values are strings, each of which may contain the JSON of a named value.
    private func document(_ index: Int, name: String, isText: Bool = false) throws(QueryError) -> ColumnConversion {
        let schema = self.schema
        var encodings: [Int: AvroJSONWriter.TextEncoding] = [:]
        for inner in isText
            ? schema[index].children : descendants(of: index, children: { schema[$0].children }).sorted()
        {
            let node = schema[inner]
            guard node.kind != .string, node.logical != nil || node.scalarType == .bytea else { continue }
            // The numbers of a JSON value are doubles, which would round a decimal.
            guard isText || node.scalarType?.isNumeric != true else {
                let problem = "the field '\(name)' cannot be written from JSON, because it contains decimals"
                throw .incompatible(problem, help: "cast the column to the type of one branch, or to a STRUCT")
            }
            encodings[inner] = try self.textEncoding(of: inner, name: name)
        }
        return { [encodings] column throws(QueryError) in
            var (all, problem) = (column, String?.none)
            all.nulls = nil
            let encoded = try all.written { row, writer in
                let text = column.isNull(row) ? Bytes("null") : column.texts.bytes(at: row)
                var value = try? JSONValue(parsing: text.array)
                if isText, let inner = value?.stringValue, inner.hasPrefix("{"),
                    let named = try? JSONValue(parsing: Array(inner.utf8)),
                    named[member: AvroSchema.typeMember] != nil, named[member: AvroSchema.valueMember] != nil
                {
                    value = named
                }
                let budget = Conversions.memberLimit + 16 * text.count
                var json = AvroJSONWriter(schema, encodings: encodings, budget: budget)
                if let value, json.append(value, as: index, to: &writer) { return true }
                problem = problem ?? json.problem ?? "a value does not match the field's type"
                return true
            }
            if let problem { throw QueryError.malformed(problem) }
            return encoded
        }
    }

    private func textEncoding(of index: Int, name: String) throws(QueryError) -> AvroJSONWriter.TextEncoding {
        let type = self.schema[index].scalarType ?? .text
        let part = try self.part(index, from: type, source: 0, name: name)
        let parse = try Conversions.cast(from: .json, to: type, of: name)
        return { text in
            // A cast accepts any text as bytes, and a timestamp as a date or a time.
            guard type != .bytea || text.hasPrefix("\\x"), type != .date || !text.contains(":"),
                ![.timestamp, .timestamptz].contains(type) || text.contains(":"), type != .time || !text.contains("-")
            else { return nil }
            let json = Column(.bytes, [.text(JSONValue.string(text).text)])
            return try? Self.rows([part], [parse(json)], count: 1)
        }
    }

    private func container(_ index: Int, from type: SQLType, name: String) throws(QueryError) -> ColumnConversion {
        let (node, types) = (self.schema[index], type.children)
        var budget = Conversions.memberLimit
        if type == .json, case let own = try self.schema.field(index, depth: 0, budget: &budget).type, own.isNested {
            return try Conversions.chain(
                Conversions.cast(from: .json, to: own, of: name),
                self.container(index, from: own, name: name)
            )
        }
        if type == .json { return Conversions.skippingNulls(.bytes, try self.document(index, name: name)) }
        if node.kind == .record, let members = type.members {
            let parts = try self.record(index, members, prefix: name + ".")
            return Conversions.skippingNulls { column throws(QueryError) in
                try Self.rows(parts, column.members(types), count: column.count)
            }
        }
        guard let element = type.element, node.kind == .array || node.kind == .map && type.isMap else {
            throw .incompatible("the field '\(name)' is an Avro \(node.kind), which cannot be written from \(type)")
        }
        let isMap = node.kind == .map
        var parts = [
            try self.part(node.children[0], from: isMap ? types[1] : element, source: isMap ? 1 : 0, name: name)
        ]
        if isMap {
            parts.insert(
                Part(
                    source: 0,
                    name: name,
                    form: Form(operation: .counted),
                    prepare: { TextConversion.format($0, types[0]) }
                ),
                at: 0
            )
        }
        return { column throws(QueryError) in
            let list = ListElements(of: column, element)
            let items = try Self.rows(
                parts,
                isMap ? list.values.members(types) : [list.values],
                count: list.values.count
            )
            defer { extendLifetime((list, items)) }
            let (ends, texts) = (list.ends.rows, items.texts)
            return try .nested(count: column.count, nulls: column.nulls) { row, writer in
                let range = ends.range(at: row)
                if !range.isEmpty { writer.append(zigzag: range.count) }
                for index in range { writer.append(texts.bytes(at: index)) }
                writer.append(byte: 0)
            }
        }
    }

    private func scalar(_ index: Int, from type: SQLType, name: String) throws(QueryError) -> ColumnConversion {
        var node = self.schema[index]
        if type.isInteger, node.kind == .int || node.kind == .long { node.logical = nil }
        if node.kind == .null {
            return { column throws(QueryError) in
                guard (0..<column.count).allSatisfy({ column.isNull($0) }) else {
                    throw QueryError.malformed("its type allows only NULL")
                }
                return column
            }
        }
        if case .decimal(let precision, let scale) = node.logical, precision > SQLType.precisionLimit {
            return try WideDecimal(precision: precision, scale: scale, size: node.size).encoding(of: type, name: name)
        }
        guard node.logical?.type != .text || node.logical == .uuid else {
            throw .incompatible(
                "the field '\(name)' needs a decimal type with a fixed scale to be written"
            )
        }
        let cast = try Conversions.cast(from: type, to: node.scalarType ?? .null, of: name)
        let symbols = node.symbols.enumerated().map { (number: Int64($0), text: Buffer(copying: Array($1.utf8))) }
        return { [node] column throws(QueryError) in
            var values = try cast(column)
            if let logical = node.logical { values = try logical.encode(values, size: node.size) }
            switch node.kind {
            case .boolean: return try values.mapped(to: .bigint) { [flags = values.flags] in Int64(flags[$0]) }
            case .float:
                return try values.mapped(to: .double) { [doubles = values.doubles] row -> Int64? in
                    Float(doubles[row]).isFinite == doubles[row].isFinite ? Int64(Float(doubles[row]).bitPattern) : nil
                }
            case .enum:
                var numbers = Column(.int64, count: values.count)
                numbers.nulls = values.nulls
                for row in 0..<values.count where !values.isNull(row) {
                    let text = values.texts.bytes(at: row)
                    guard let symbol = symbols.first(where: { $0.text.bytes.equals(text) }) else {
                        throw QueryError.malformed("its enum has no symbol \(text.quoted)")
                    }
                    numbers.int64s[row] = symbol.number
                }
                return withExtendedLifetime(values) { numbers }
            case .fixed
            where (0..<values.count).contains(where: { values.texts[$0].count != node.size && !values.isNull($0) }):
                throw QueryError.malformed("a value does not have exactly \(node.size ?? 0) bytes")
            default: return values
            }
        }
    }
}
