internal import Columns

/// The steps that scan a record, and the origin of each wanted column.
struct AvroRecordPlan {
    enum Origin {
        case scanned(Int, ColumnConversion)
        case constant(Scalar, Storage)
    }

    var steps: [AvroStep] = []
    var origins: [Origin] = []

    func column(_ position: Int, of scanned: [Column], count: Int, rows: Selection? = nil) throws(QueryError) -> Column
    {
        switch self.origins[position] {
        case .scanned(let index, let convert): try convert(rows.map(scanned[index].gathered) ?? scanned[index])
        case .constant(let value, let storage): Column(storage, repeating: value, count: rows?.count ?? count)
        }
    }
}

/// A compiler of the conversions from a writer's types to the types of columns, which must outlive its results.
///
/// A nested value is first kept as bytes, and its conversion scans the next level of all rows together.
final class AvroResolver {
    private static let promotions: [AvroSchema.Kind: [AvroSchema.Kind]] = [
        .int: [.long, .float, .double], .long: [.float, .double], .float: [.double], .string: [.bytes],
        .bytes: [.string],
    ]

    let layout: AvroLayout
    var missingNames: [String] = []

    /// The columns in which a value that their type would round is an error.
    var exactNames: Set<String> = []
    private let writer: AvroSchema
    private let reader: AvroSchema
    private let isStrict: Bool
    private var budget = 10 * Conversions.memberLimit

    /// The conversions to JSON by writer's and reader's type, which are compiled on demand because types may recur.
    private var documents: [[Int?]: ColumnConversion] = [:]
    private lazy var defaults = AvroResolver(writer: self.reader, reader: self.reader, isStrict: false)

    init(writer: AvroSchema, reader: AvroSchema, isStrict: Bool) {
        (self.writer, self.reader, self.isStrict) = (writer, reader, isStrict)
        self.layout = AvroLayout(writer)
    }

    /// Returns the branch of the reader's type that corresponds to a writer's type, which is not a union.
    func branch(of read: Int?, for written: Int, name: String) throws(QueryError) -> Int? {
        guard let read else { return nil }
        let (node, branches) = (self.writer[written], self.reader.branches(of: read))
        let alike = branches.filter {
            self.reader[$0].kind == node.kind && (node.kind != .fixed || self.reader[$0].size == node.size)
        }
        let promoted = branches.first { Self.promotions[node.kind]?.contains(self.reader[$0].kind) == true }
        let similar = self.reader.counterpart(of: node, among: alike)
        let found = similar.flatMap { self.writer.isReadable(written, as: self.reader[$0]) ? $0 : nil } ?? promoted
        guard found == nil, self.isStrict else { return found }
        func label(_ node: AvroSchema.Node) -> String {
            ([node.kind.rawValue] + node.names.prefix(1)).joined(separator: " ")
        }
        let expected = branches.map { label(self.reader[$0]) }.joined(separator: " or ")
        throw .incompatible(
            "the field '\(name)' was written as \(label(node)), but the reader's schema has \(expected)"
        )
    }

    func record(
        _ written: Int,
        _ read: Int?,
        members: [SQLType.Member],
        prefix: String
    ) throws(QueryError) -> AvroRecordPlan {
        let (node, known) = (self.writer[written], read.map { self.reader[$0].members } ?? [])
        let stored = NameIndex(node.members.map(\.name), aliases: node.members.map(\.aliases))
        let declared = NameIndex(known.map(\.name), aliases: known.map(\.aliases))
        let sources = members.map { member in
            stored[member.name] ?? declared[member.name].flatMap { known[$0].aliases.compactMap { stored[$0] }.first }
        }
        let places = Dictionary(uniqueKeysWithValues: zip(Set(sources.compactMap { $0 }).sorted(), 0...))
        var plan = AvroRecordPlan()
        plan.steps = node.children.enumerated().map { AvroStep($1, of: self.writer, isRead: places[$0] != nil) }
        for (member, source) in zip(members, sources) {
            let (name, position) = (prefix + member.name, declared[member.name])
            let type = read.flatMap { read in position.map { self.reader[read].children[$0] } }
            if let source, let place = places[source] {
                plan.origins.append(
                    .scanned(place, try self.conversion(plan.steps[source], type, to: member.type, name: name))
                )
            } else if let read, let position, let type, let value = self.reader.encodedDefault(of: position, in: read) {
                let step = AvroStep(type, of: self.reader)
                let raw = try AvroScan.rows(of: Column(.bytes, [value]), [step], self.defaults.layout)[0]
                let convert = try self.defaults.conversion(step, nil, to: member.type, name: name)
                plan.origins.append(.constant(try convert(raw)[0], member.type.storage))
            } else if self.isStrict, position != nil {
                throw .incompatible(
                    "the writer's schema has no field '\(name)'",
                    help: "give it a valid default value in the reader's schema"
                )
            } else {
                self.missingNames.append(name)
                plan.origins.append(.constant(.null, member.type.storage))
            }
        }
        return plan
    }

    /// Returns the conversion of the column that a step reads, which may be a branch of the writer's `union`.
    func conversion(
        _ step: AvroStep,
        _ read: Int?,
        in union: Int? = nil,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> ColumnConversion {
        self.budget -= 1
        guard self.budget > 0 else { throw AvroSchema.tooLarge }
        let (written, node) = (step.node, self.writer[step.node])
        if node.kind == .null { return { Column(type.storage, repeating: .null, count: $0.count) } }
        if node.kind == .union {
            return Conversions.skippingNulls(type.storage, self.union(written, read, to: type, name: name))
        }
        let branch = try self.branch(of: read, for: written, name: name)
        let convert = try self.value(written, branch, to: type, name: name)
        let isRecord = node.kind == .record && node.logical == nil
        guard type == .json || type == .text && isRecord else { return convert }
        var label = self.isStrict ? nil : union.flatMap { self.writer.label(of: written, in: $0) }
        if let read, let branch { label = self.reader.label(of: branch, in: read) ?? label }
        return label.map { Conversions.chain(convert, Conversions.naming($0, isRecord: isRecord)) } ?? convert
    }

    private func value(
        _ written: Int,
        _ read: Int?,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> ColumnConversion {
        let node = self.writer[written]
        if node.scalarType != nil { return try self.scalar(node, read.map { self.reader[$0] }, to: type, name: name) }
        guard type == .json || type == .text else {
            return Conversions.skippingNulls(.bytes, try self.container(written, read, to: type, name: name))
        }
        return Conversions.skippingNulls { [unowned self] column throws(QueryError) in
            try self.document(written, read, name: name)(column)
        }
    }

    private func document(_ written: Int, _ read: Int?, name: String) throws(QueryError) -> ColumnConversion {
        if let known = self.documents[[written, read]] { return known }
        let node = (self.isStrict ? read.map { self.reader[$0] } : nil) ?? self.writer[written]
        let type: SQLType =
            switch node.kind {
            case .array: .list(.json)
            case .map: .map(key: .text, value: .json)
            default: .structure(node.members.map { .init($0.name, .json) })
            }
        let convert = try Conversions.chain(
            self.container(written, read, to: type, name: name),
            Conversions.cast(from: type, to: .json, of: name)
        )
        self.documents[[written, read]] = convert
        return convert
    }

    private func container(
        _ written: Int,
        _ read: Int?,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> ColumnConversion {
        let (node, layout, types) = (self.writer[written], self.layout, type.children)
        if node.kind == .record, let members = type.members {
            let plan = try self.record(written, read, members: members, prefix: name + ".")
            return { column throws(QueryError) in
                let scanned = try AvroScan.rows(of: column, plan.steps, layout)
                let values = try types.indices.map { index throws(QueryError) in
                    try plan.column(index, of: scanned, count: column.count)
                }
                return try .structures(of: values, types, count: column.count)
            }
        }
        // Kafka Connect and Iceberg store a map whose keys are not strings as an array of entries.
        guard let element = type.element, node.kind == .array || node.kind == .map && type.isMap else {
            throw .incompatible("the field '\(name)' is an Avro \(node.kind), which cannot be converted to \(type)")
        }
        let (step, isMap) = (AvroStep(node.children[0], of: self.writer), node.kind == .map)
        let values = try self.conversion(
            step,
            read.map { self.reader[$0].children[0] },
            to: isMap ? types[1] : element,
            name: name
        )
        let keys = try Conversions.cast(from: .text, to: isMap ? types[0] : .text, of: name, parsesNumbers: true)
        let child = self.writer[node.children[0]]
        let limit = child.size == 0 ? AvroLayout.emptyValueLimit / child.valueCount : Column.nestedBytesLimit / 8
        return { column throws(QueryError) in
            var scan = AvroScan(isMap ? [AvroStep(.counted), step] : [step], layout, capacity: 2 * column.count)
            var ends = Selection(capacity: column.count)
            for row in 0..<column.count {
                var cursor = BinaryCursor(column.texts.bytes(at: row))
                while case let count = cursor.blockCount(), count > 0 {
                    guard count <= limit - scan.count else { throw QueryError.nestedValuesTooLarge }
                    scan.append(count, from: &cursor)
                }
                try cursor.check()
                ends.rows[row] = UInt32(scan.count)
            }
            ends.count = column.count
            let scanned = scan.finish(owners: column.owners)
            var elements = try values(scanned[isMap ? 1 : 0])
            if isMap {
                elements = try .structures(of: [keys(scanned[0].checkedAsText()), elements], types, count: scan.count)
            }
            return try ListElements(elements, ends: ends, nulls: nil).lists(of: element)
        }
    }

    /// Returns the conversion of a union, in which a branch that does not fit is an error only if a value uses it.
    private func union(_ union: Int, _ read: Int?, to type: SQLType, name: String) -> ColumnConversion {
        let node = self.writer[union]
        var conversions: [Int: ColumnConversion] = [:]
        return { [unowned self] column throws(QueryError) in
            var groups = [[Int]](repeating: [], count: node.children.count)
            for row in 0..<column.count {
                var cursor = BinaryCursor(column.texts.bytes(at: row))
                groups[cursor.count()].append(row)
            }
            var all = ColumnBuilder(type.storage, capacity: column.count)
            let places = Selection(range: 0..<column.count)
            for (branch, rows) in groups.enumerated() where !rows.isEmpty {
                let step = AvroStep(node.children[branch], of: self.writer)
                let convert =
                    if let known = conversions[branch] { known } else {
                        try self.conversion(step, read, in: union, to: type, name: name)
                    }
                conversions[branch] = convert
                for (index, row) in rows.enumerated() { places.rows[row] = UInt32(all.count + index) }
                let raw = try AvroScan.rows(
                    of: column.gathered(Selection(rows)),
                    [AvroStep(.skipNumber), step],
                    self.layout
                )
                all.append(try convert(raw[0]))
            }
            return all.column.gathered(places)
        }
    }

    private func scalar(
        _ written: AvroSchema.Node,
        _ read: AvroSchema.Node?,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> ColumnConversion {
        var node = written
        let isNumber = node.kind == .int || node.kind == .long
        if node.logical == nil, isNumber || read?.kind == node.kind { node.logical = read?.logical }
        if isNumber && type.isNumeric || type == .bytea && node.kind != .record { node.logical = nil }
        if node.kind == .int, node.logical == nil, type == .date { node.logical = .date }
        let cast = try Conversions.cast(
            from: node.scalarType ?? .null,
            to: type,
            of: name,
            parsesNumbers: node.logical != nil
        )
        guard node.kind != .enum else { return Conversions.chain(self.symbols(node, read, name: name), cast) }
        let check: ((Column) throws(QueryError) -> Void)? = self.exactness(of: node, read, as: type, name: name)
        return { [logical = node.logical, kind = node.kind] raw throws(QueryError) in
            try check?(raw)
            if let logical { return try cast(logical.decode(raw, kind: kind)) }
            let numbers = raw.values.cells(Int64.self)
            switch kind {
            case .boolean: return try cast(raw.mapped(to: .boolean) { numbers[$0] < 2 ? UInt8(numbers[$0]) : nil })
            case .int: return try cast(raw.mapped(to: .integer) { Int32(exactly: numbers[$0]).map { Int64($0) } })
            case .float, .double: return try cast(raw.floats(isSingle: kind == .float))
            case .string where type != .bytea: return try cast(raw.checkedAsText())
            default: return try cast(raw)
            }
        }
    }

    /// Returns the check of stored numbers that a column could round without the user's consent.
    private func exactness(
        of node: AvroSchema.Node,
        _ read: AvroSchema.Node?,
        as type: SQLType,
        name: String
    ) -> ((Column) throws(QueryError) -> Void)? {
        guard node.kind == .long, self.exactNames.contains(String(name.prefix { $0 != "." })) else { return nil }
        if case .ticks(_, unitNanoseconds: 1) = node.logical {
            return { raw throws(QueryError) in
                if raw.containsInteger(where: { $0 % 1_000 != 0 }) { throw .lostNanoseconds(in: name) }
            }
        }
        // A reader's schema that promotes the value has made the choice.
        guard type == .double, read?.kind ?? .long == .long else { return nil }
        return { raw throws(QueryError) in
            guard raw.containsInteger(where: { $0.magnitude > 1 << 53 }) else { return }
            let help: String = "to round it, declare the column, as in types => {'name': 'DOUBLE'}"
            throw .incompatible("an integer of the field '\(name)' has too many digits for DOUBLE", help: help)
        }
    }

    private func symbols(_ node: AvroSchema.Node, _ read: AvroSchema.Node?, name: String) -> ColumnConversion {
        let known = Set((self.isStrict ? read?.symbols : nil) ?? node.symbols)
        let symbols = Column(
            .bytes,
            node.symbols.map { (known.contains($0) ? $0 : read?.defaultSymbol).map(Scalar.text) ?? .null }
        )
        return Conversions.skippingNulls { raw throws(QueryError) in
            var rows = Selection(capacity: raw.count)
            let (numbers, positions, unknown) = (raw.int64s, rows.rows, symbols.nullFlags)
            for row in 0..<raw.count {
                let number = Int(numbers[row])
                guard number >= 0, number < symbols.count else {
                    throw QueryError.malformed("an enum has no symbol \(number)")
                }
                guard unknown?[number] != 1 else {
                    let problem = "the reader's schema has no symbol '\(node.symbols[number])' for the field '\(name)'"
                    throw QueryError.incompatible(problem, help: "add the symbol, or give the enum a default")
                }
                positions[row] = UInt32(number)
            }
            rows.count = raw.count
            return symbols.gathered(rows)
        }
    }
}
