package import Columns

/// The message types of compiled Protobuf files.
///
/// Source: the field numbers are those of `google/protobuf/descriptor.proto`.
package struct ProtobufSchema: Sendable {
    enum Kind: UInt64 {
        case double = 1
        case float, int64, uint64, int32, fixed64, fixed32, bool, string, group, message, bytes, uint32, `enum`
        case sfixed32, sfixed64, sint32, sint64

        var wireType: ProtobufField.WireType {
            switch self {
            case .double, .fixed64, .sfixed64: .fixed64
            case .float, .fixed32, .sfixed32: .fixed32
            case .string, .bytes, .message, .group: .bytes
            default: .varint
            }
        }
    }

    /// A field of a message.
    struct Member {
        var name: String
        var number: UInt64
        var kind: Kind
        var typeName = ""
        var isRepeated = false
        /// Whether an absent value differs from zero.
        var hasPresence = false
        var oneof: UInt64?
        var defaultText: String?
        /// The index of the message type or the enum.
        var type = 0
    }

    /// A message type or an enum.
    struct Definition {
        var name: String
        var members: [Member] = []
        var nested: [Int] = []
        var isMapEntry = false
        var symbols: [(number: Int32, name: String)]?
    }

    private(set) var definitions = Self.wellKnown
    private(set) var named: [String: Int] = [:]

    /// The top-level message types of each file, and the end of its definitions.
    private var files: [(topLevel: [Int], end: Int)] = []

    private var topLevel: [Int] { self.files.last?.topLevel ?? [] }

    /// Parses a `FileDescriptorSet`.
    package init(descriptorSet bytes: [UInt8]) throws(QueryError) {
        guard let files = (try? Descriptor(bytes))?.parts[1] else {
            let help = "create one with protoc --include_imports --descriptor_set_out=FILE"
            throw QueryError("invalid-schema", "it is not a Protobuf descriptor set", help: help)
        }
        try self.init(files: files)
    }

    /// Parses a `FileDescriptorProto` for each file, of which the last one defines the messages.
    package init(files: [[UInt8]]) throws(QueryError) {
        for bytes in files {
            let file = try Descriptor(bytes)
            let isImplicit = try file.child(8).child(50).numbers[1] == 2 || file.text(12) == "proto3"
            let topLevel = try self.add(
                file.children(4),
                enums: file.children(5),
                scope: file.text(2) ?? "",
                isImplicit: isImplicit,
                depth: 0
            )
            self.files.append((topLevel, self.definitions.count))
        }
        // The built-in definitions come first, so that their fields are always the expected ones.
        self.named = Dictionary(zip(self.definitions.map(\.name), 0...)) { first, _ in first }
        for (index, definition) in self.definitions.enumerated() {
            for (position, member) in definition.members.enumerated()
            where [.message, .group, .enum].contains(member.kind) {
                let type = try self.resolve(member.typeName, in: definition.name)
                self.definitions[index].members[position].type = type
                self.definitions[index].members[position].kind = self[type].symbols == nil ? .message : .enum
            }
        }
    }

    subscript(type: Int) -> Definition { self.definitions[type] }

    /// Finds a type, searching outwards from a scope, because a registry may leave names relative.
    private func resolve(_ name: String, in scope: String) throws(QueryError) -> Int {
        let parts = name.hasPrefix(".") ? [] : scope.split(separator: ".")
        for count in (0...parts.count).reversed() {
            if let type = self.named[(Array(parts[..<count]) + name.split(separator: ".")).joined(separator: ".")] {
                return type
            }
        }
        throw QueryError(
            "invalid-schema",
            "the type '\(name)' is not defined",
            help: "include the file that defines it"
        )
    }

    private mutating func add(
        _ messages: [Descriptor],
        enums: [Descriptor],
        scope: String,
        isImplicit: Bool,
        depth: Int
    ) throws(QueryError) -> [Int] {
        guard depth <= SQLType.depthLimit, scope.utf8.count <= Self.nameBytesLimit,
            self.definitions.count < Conversions.memberLimit
        else {
            throw .invalidSchema("it has too many definitions, or they are nested too deeply")
        }
        let prefix = scope.isEmpty ? "" : scope + "."
        for part in enums {
            let symbols = try part.children(2).map {
                (number: Int32(truncatingIfNeeded: $0.numbers[2] ?? 0), name: $0.name)
            }
            self.definitions.append(Definition(name: prefix + part.name, symbols: symbols))
        }
        return try messages.map { message throws(QueryError) -> Int in
            var definition = Definition(name: prefix + message.name)
            let fields = try message.children(2)
            definition.isMapEntry = try message.child(7).numbers[7] == 1 && fields.map { $0.numbers[3] } == [1, 2]
            for field in fields {
                guard let kind = Kind(rawValue: field.numbers[5] ?? Kind.message.rawValue),
                    let number = field.numbers[3]
                else {
                    throw QueryError.invalidSchema("the field '\(field.name)' has no valid type or number")
                }
                var member = Member(name: field.name, number: number, kind: kind, typeName: field.text(6) ?? "")
                (member.isRepeated, member.oneof, member.defaultText) = (
                    field.numbers[4] == 3, field.numbers[9], field.text(7)
                )
                let isExplicit = try field.child(8).child(21).numbers[1].map { $0 != 2 } ?? !isImplicit
                member.hasPresence =
                    !definition.isMapEntry && (isExplicit || member.oneof != nil || field.numbers[17] == 1)
                definition.members.append(member)
            }
            definition.nested = try self.add(
                message.children(3),
                enums: message.children(4),
                scope: definition.name,
                isImplicit: isImplicit,
                depth: depth + 1
            )
            self.definitions.append(definition)
            return self.definitions.count - 1
        }
    }

    /// The maximum length of a qualified name, beyond which the schema is refused.
    private static let nameBytesLimit = 1_024

    package func name(of type: Int) -> String { self[type].name }

    /// Returns the message type at the indexes of a frame, in the file that defines `sibling` or in the last file.
    package func message(at indexes: [Int], inFileOf sibling: Int? = nil) -> Int? {
        let topLevel = self.files.first { $0.end > sibling ?? .max }?.topLevel ?? self.topLevel
        var type: Int?
        for index in indexes {
            guard let next = (type.map { self[$0].nested } ?? topLevel).dropFirst(index).first else { return nil }
            type = next
        }
        return type
    }

    /// Returns the message type with a full or unambiguous name, or the only top-level one if the name is nil.
    package func message(named name: String?) throws(QueryError) -> Int {
        var found = self.topLevel
        if let name {
            let own = self.definitions.indices.dropFirst(Self.wellKnown.count)
            found = self.named[name].map { [$0] } ?? own.filter { self[$0].name.hasSuffix("." + name) }
        }
        if found.count == 1, self[found[0]].symbols == nil { return found[0] }
        let names = (found.count > 1 ? found : self.topLevel).prefix(20).map { "'\(self[$0].name)'" }
        let problem =
            "the schema has \(found.count > 1 ? "more than one" : "no") message type\(name.map { " '\($0)'" } ?? "")"
        throw QueryError(
            "option-value",
            problem,
            help: "set the option message to one of " + names.joined(separator: ", ")
        )
    }

    /// Returns the columns of a message type.
    package func fields(of message: Int) throws(QueryError) -> [Field] {
        var budget = Conversions.memberLimit
        return try self.fields(of: message, depth: 0, budget: &budget)
    }

    private func fields(of message: Int, depth: Int, budget: inout Int) throws(QueryError) -> [Field] {
        budget -= self[message].members.count
        guard budget > 0 else { throw AvroSchema.tooLarge }
        func children(_ type: Int) -> [Int] { self[type].members.filter { $0.kind == .message }.map(\.type) }
        return try self[message].members.map { member throws(QueryError) -> Field in
            var field = Field("", self.scalarType(of: member) ?? .json)
            if member.kind == .float { field.narrow = [.widenedFloat] }
            let isMap = self.isMap(member)
            if self.scalarType(of: member) == nil, depth + 3 <= SQLType.depthLimit, !self[member.type].members.isEmpty,
                !descendants(of: member.type, children: children).contains(member.type)
            {
                let parts = try self.fields(
                    of: member.type,
                    depth: depth + (member.isRepeated ? 2 : 1),
                    budget: &budget
                )
                field =
                    isMap ? Field(.map(key: parts[0].type, value: parts[1].type), of: parts) : Field(structureOf: parts)
            }
            if member.isRepeated, !isMap { field = Field(.list(field.type), of: [field]) }
            (field.name, field.isNullable) = (member.name, true)
            return field
        }
    }

    func isMap(_ member: Member) -> Bool {
        member.isRepeated && member.kind == .message && self[member.type].isMapEntry
    }

    /// Returns the SQL type of one value of a field, or nil if it is an ordinary message.
    func scalarType(of member: Member) -> SQLType? {
        switch member.kind {
        case .double, .float: .double
        case .int32, .sint32, .sfixed32: .integer
        case .int64, .sint64, .sfixed64, .uint32, .fixed32: .bigint
        case .uint64, .fixed64: .decimal(precision: 20, scale: 0)
        case .bool: .boolean
        case .string, .enum: .text
        case .bytes: .bytea
        case .message, .group:
            Self.wrappers[self[member.type].name] == nil
                ? WellKnownType(rawValue: self[member.type].name)?.type
                : self.scalarType(of: self[member.type].members[0])
        }
    }
}

/// The fields of one message of a descriptor, by number.
private struct Descriptor {
    var numbers: [UInt64: UInt64] = [:]
    var parts: [UInt64: [[UInt8]]] = [:]

    init(_ bytes: [UInt8]) throws(QueryError) {
        let buffer = Buffer(copying: bytes)
        defer { extendLifetime(buffer) }
        var cursor = BinaryCursor(buffer.bytes)
        while let field = cursor.nextField() {
            if field.wireType == .bytes {
                self.parts[field.number, default: []].append(field.bytes.array)
            } else {
                self.numbers[field.number] = field.word
            }
        }
        guard cursor.isValid else { throw .invalidSchema("it is not a Protobuf descriptor") }
    }

    var name: String { self.text(1) ?? "" }

    func text(_ number: UInt64) -> String? { self.parts[number]?.last.map { String(decoding: $0, as: UTF8.self) } }
    func child(_ number: UInt64) throws(QueryError) -> Descriptor { try Descriptor(self.parts[number]?.last ?? []) }
    func children(_ number: UInt64) throws(QueryError) -> [Descriptor] {
        try (self.parts[number] ?? []).map(Descriptor.init)
    }
}
