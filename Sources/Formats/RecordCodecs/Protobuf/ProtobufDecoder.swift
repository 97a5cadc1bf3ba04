package import Columns

/// A decoder of one Protobuf message type, which converts one level of nesting at a time.
///
/// Isolation: one thread.
package final class ProtobufDecoder: BinaryDecoder {
    private typealias Plan = (Column) throws(QueryError) -> [Column]
    private typealias FieldConversion = (ListElements) throws(QueryError) -> Column

    /// The maximum nesting of recursive messages, beyond which a message is malformed.
    private static let depthLimit = 100

    package private(set) var missingNames: [String] = []
    private let schema: ProtobufSchema
    private let reader: ProtobufSchema?
    private let fields: [Field]

    /// The fields in which a time with nanoseconds is an error.
    private let exactNames: Set<String>
    private var plan: Plan = { _ in [] }
    private var depth = 0

    /// The conversions to single values by message type and exactness, which are compiled on demand because types may recur.
    private var documents: [[Int]: ColumnConversion] = [:]

    /// Compiles a decoder, which also finds a field under the name that its number has in `reader`.
    package init(
        _ schema: ProtobufSchema,
        message: Int,
        reader: ProtobufSchema? = nil,
        fields: [Field],
        exactNames: Set<String> = []
    ) throws(QueryError) {
        self.exactNames = exactNames
        (self.schema, self.reader, self.fields) = (schema, reader, fields)
        self.plan = try self.plan(message, members: fields.map { .init($0.name, $0.type) }, prefix: "")
    }

    package func decode(_ records: Column) throws(QueryError) -> [Column] {
        try zip(self.plan(records), self.fields).map { column, field throws(QueryError) in
            try column.checkedForNulls(of: field)
        }
    }

    private func plan(_ message: Int, members: [SQLType.Member], prefix: String) throws(QueryError) -> Plan {
        let own = self.schema[message].members
        let known = self.reader.flatMap { reader in reader.named[self.schema[message].name].map { reader[$0].members } }
        let renamed = Dictionary(grouping: known ?? [], by: \.number)
        let names = NameIndex(own.map(\.name), aliases: own.map { renamed[$0.number]?.map(\.name) ?? [] })
        let used = Set(members.compactMap { names[$0.name] }).sorted()
        let scan = ProtobufScan(used.map { own[$0] }, of: own)
        let parts = try members.map { member throws(QueryError) -> (place: Int, convert: FieldConversion)? in
            guard let source = names[member.name], let place = used.firstIndex(of: source) else {
                self.missingNames.append(prefix + member.name)
                return nil
            }
            return (place, try self.field(own[source], to: member.type, name: prefix + member.name))
        }
        return { column throws(QueryError) in
            let scanned = try scan.run(column)
            return try zip(parts, members).map { part, member throws(QueryError) -> Column in
                guard let part else { return Column(member.type.storage, repeating: .null, count: column.count) }
                return try part.convert(scanned[part.place])
            }
        }
    }

    private func field(
        _ member: ProtobufSchema.Member,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> FieldConversion {
        guard member.isRepeated else {
            let convert = try self.value(member, to: type, name: name)
            return { scanned throws(QueryError) in try convert(scanned.values) }
        }
        let document: SQLType = self.schema.isMap(member) ? .map(key: .json, value: .json) : .list(.json)
        let list = type == .json || type == .text ? document : type
        guard let element = list.element else {
            throw .incompatible("the repeated field '\(name)' cannot be converted to \(type)")
        }
        let convert = try self.value(member, to: element, name: name)
        return { scanned throws(QueryError) in
            let lists = try ListElements(convert(scanned.values), ends: scanned.ends, nulls: nil).lists(of: element)
            return try list == type ? lists : TextConversion.json(lists, list)
        }
    }

    private func value(
        _ member: ProtobufSchema.Member,
        to type: SQLType,
        name: String
    ) throws(QueryError) -> ColumnConversion {
        let own = self.schema.scalarType(of: member) ?? .json
        if member.kind == .message, let members = type.members,
            own != .json || self.schema.scalarType(of: member) == nil
        {
            let plan = try self.plan(member.type, members: members, prefix: name + ".")
            return Conversions.skippingNulls { column throws(QueryError) in
                try .structures(of: plan(column), type.children, count: column.count)
            }
        }
        guard own != .json || type == .json || type == .text || self.schema.scalarType(of: member) != nil else {
            throw .incompatible("the field '\(name)' is a message, which cannot be converted to \(type)")
        }
        var member = member
        if member.kind == .enum, type.isInteger {
            member.defaultText = self.schema[member.type].symbols?.first { $0.name == member.defaultText }.map {
                String($0.number)
            }
            member.kind = .int32
            return try self.value(member, to: type, name: name)
        }
        let cast = try Conversions.cast(from: own, to: type, of: name, parsesNumbers: member.kind == .message)
        guard member.kind == .message else { return Conversions.chain(self.scalar(member, as: own), cast) }
        return Conversions.skippingNulls(type.storage) { [unowned self, member] column throws(QueryError) in
            self.depth += 1
            defer { self.depth -= 1 }
            guard self.depth <= Self.depthLimit else {
                throw QueryError.malformed("a message has more than \(Self.depthLimit) levels of nesting")
            }
            return try cast(self.document(member.type, as: own, name: name)(column))
        }
    }

    /// Returns the conversion of a message to one value, which is JSON unless its type is well known.
    private func document(_ message: Int, as type: SQLType, name: String) throws(QueryError) -> ColumnConversion {
        let isExact: Bool = self.exactNames.contains(String(name.prefix { $0 != "." }))
        let key: [Int] = [message, isExact ? 1 : 0]
        if let known = self.documents[key] { return known }
        let members = self.schema[message].members.map {
            SQLType.Member($0.name, type == .json ? .json : self.schema.scalarType(of: $0) ?? .json)
        }
        let (plan, known) = (
            try self.plan(message, members: members, prefix: name + "."),
            WellKnownType(rawValue: self.schema[message].name)
        )
        let convert: ColumnConversion = { column throws(QueryError) in
            let parts = try plan(column)
            if isExact, known?.hasNanoseconds == true, parts.last?.containsInteger(where: { $0 % 1_000 != 0 }) == true {
                throw .lostNanoseconds(in: name)
            }
            if let known { return try known.values(parts) }
            guard type == .json else { return parts[0] }
            return try TextConversion.json(
                .structures(of: parts, members.map(\.type), count: column.count),
                .structure(members)
            )
        }
        self.documents[key] = convert
        return convert
    }

    private func scalar(_ member: ProtobufSchema.Member, as type: SQLType) -> ColumnConversion {
        let list = member.kind == .enum ? self.schema[member.type].symbols ?? [] : []
        let symbols = Dictionary(list.map { ($0.number, Buffer(copying: Array($0.name.utf8))) }) { first, _ in first }
        let decode: ColumnConversion = { raw throws(QueryError) in
            let words = raw.values.cells(UInt64.self)
            switch member.kind {
            case .double, .float: return try raw.floats(isSingle: member.kind == .float)
            case .int32, .sfixed32: return try raw.mapped(to: type) { Int64(Int32(truncatingIfNeeded: words[$0])) }
            case .uint32: return try raw.mapped(to: type) { words[$0] & 0xFFFF_FFFF }
            case .sint32: return try raw.mapped(to: type) { (words[$0] & 0xFFFF_FFFF).zigzagDecoded }
            case .sint64: return try raw.mapped(to: type) { words[$0].zigzagDecoded }
            case .uint64, .fixed64: return try raw.mapped(to: type) { Int128(words[$0]) }
            case .bool: return try raw.mapped(to: type) { UInt8(words[$0] == 0 ? 0 : 1) }
            case .string: return try raw.checkedAsText()
            case .enum:
                return try .nested(count: raw.count, nulls: raw.nulls) { row, writer in
                    let number = Int32(truncatingIfNeeded: words[row])
                    if let symbol = symbols[number] {
                        writer.append(symbol.bytes)
                    } else {
                        writer.append(integer: Int64(number))
                    }
                }
            default: return raw
            }
        }
        guard let text = member.defaultText, member.oneof == nil else { return decode }
        return Conversions.chain(decode) { values throws(QueryError) in
            guard values.nulls != nil else { return values }
            var all = ColumnBuilder(type.storage)
            all.append(values)
            all.append(try TextConversion.parse(Column(.bytes, [.text(text)]), as: type, isLenient: false))
            return all.column.gathered(Selection((0..<values.count).map { values.isNull($0) ? values.count : $0 }))
        }
    }
}
