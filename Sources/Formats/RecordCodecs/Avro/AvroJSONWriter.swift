internal import Columns
internal import WireFormat

/// The conversion of one JSON value to Avro's binary encoding.
struct AvroJSONWriter {
    /// A function that encodes bytes or a logical type from its text, or returns nil if the text is invalid.
    typealias TextEncoding = (String) -> Column?

    private static let specialFloats = ["NaN", "Infinity", "-Infinity"]

    private let schema: AvroSchema

    /// The encodings by type, or nil for a default value, which has Avro's notation and takes the first branch that fits.
    private var encodings: [Int: TextEncoding]?

    /// The number of values that may still be tried, after which the value is refused.
    private var budget: Int
    private var depth = 0

    /// The reason why the branch of a union could not be chosen.
    private(set) var problem: String?

    init(_ schema: AvroSchema, encodings: [Int: TextEncoding]?, budget: Int) {
        (self.schema, self.encodings, self.budget) = (schema, encodings, budget)
    }

    /// Appends the encoding of a value, or returns false if it does not have the given type.
    mutating func append(_ value: JSONValue, as index: Int, to writer: inout TextWriter) -> Bool {
        self.budget -= 1
        guard self.depth < BinaryCursor.depthLimit, self.budget > 0 else { return false }
        self.depth += 1
        defer { self.depth -= 1 }
        if let encode = self.encodings?[index] {
            guard let encoded = value.stringValue.flatMap(encode) else { return false }
            withExtendedLifetime(encoded) { writer.append(encoded.texts.bytes(at: 0)) }
            return true
        }
        let node = self.schema[index]
        switch (node.kind, value) {
        case (.null, .null): break
        case (.boolean, .boolean(let flag)): writer.append(byte: flag ? 1 : 0)
        case (.int, .integer(let number)), (.long, .integer(let number)):
            writer.append(zigzag: number)
            return node.kind == .long || Int32(exactly: number) != nil
        case (.float, .integer(let number)), (.double, .integer(let number)):
            return self.append(.number(Double(number)), as: index, to: &writer)
        case (.float, .string(let text)), (.double, .string(let text)):
            guard let number = Double(text), !number.isFinite else { return false }
            return self.append(.number(number), as: index, to: &writer)
        case (.float, .number(let number)): writer.append(word: UInt64(Float(number).bitPattern), count: 4)
        case (.double, .number(let number)): writer.append(word: number.bitPattern, count: 8)
        case (.string, .string(let text)): writer.append(counted: text.utf8)
        case (.bytes, .string(let text)), (.fixed, .string(let text)):
            let bytes = text.unicodeScalars.compactMap { UInt8(exactly: $0.value) }
            if node.kind == .bytes { writer.append(zigzag: bytes.count) }
            for byte in bytes { writer.append(byte: byte) }
            return bytes.count == text.unicodeScalars.count && bytes.count == node.size ?? bytes.count
        case (.enum, .string(let symbol)):
            guard let position = node.symbols.firstIndex(of: symbol) else { return false }
            writer.append(zigzag: position)
        case (.record, .object): return self.append(value, asRecord: node, to: &writer)
        case (.array, .array), (.map, .object):
            for entry in value.objectMembers ?? value.arrayElements?.map({ JSONValue.Member("", $0) }) ?? [] {
                writer.append(zigzag: 1)
                if node.kind == .map { writer.append(counted: entry.name.utf8) }
                guard self.append(entry.value, as: node.children[0], to: &writer) else { return false }
            }
            writer.append(zigzag: 0)
        case (.union, _): return self.append(value, asUnion: index, to: &writer)
        default: return false
        }
        return true
    }

    private mutating func append(
        _ value: JSONValue,
        asRecord node: AvroSchema.Node,
        to writer: inout TextWriter
    ) -> Bool {
        for given in value.objectMembers ?? [] where given.name != AvroSchema.typeMember {
            guard node.members.contains(where: { $0.name == given.name }) else { return false }
        }
        let encodings = self.encodings
        defer { self.encodings = encodings }
        for (member, type) in zip(node.members, node.children) {
            let given = value[member: member.name]
            self.encodings = given == nil ? nil : encodings
            guard self.append(given ?? member.defaultValue ?? .null, as: type, to: &writer) else { return false }
        }
        return true
    }

    private mutating func append(_ value: JSONValue, asUnion index: Int, to writer: inout TextWriter) -> Bool {
        let (schema, all) = (self.schema, self.schema[index].children)
        var (value, groups) = (value, self.candidates(for: value, among: all))
        if let name = value[member: AvroSchema.typeMember]?.stringValue,
            case let branches = schema.nonNullBranches(of: index), branches.count > 1
        {
            if let named = schema.branch(named: name, among: branches) {
                (value, groups) = (value[member: AvroSchema.valueMember] ?? value, [[named]])
            } else {
                // Only a map can have this member as an ordinary key.
                groups = [branches.filter { schema[$0].kind == .map }]
                self.problem = "the union has no branch '\(name)', but only \(self.names(of: branches))"
            }
        }
        for group in groups {
            var fitting: [Int] = []
            for branch in group {
                let start = writer.count
                writer.append(zigzag: all.firstIndex(of: branch) ?? 0)
                if self.append(value, as: branch, to: &writer) { fitting.append(branch) } else { writer.count = start }
            }
            guard self.budget > 0 else { return false }
            guard !fitting.isEmpty else { continue }
            self.problem = fitting.count == 1 ? nil : self.ambiguity(among: fitting)
            // An enclosing union must not choose another branch instead.
            if fitting.count > 1 { self.budget = 0 }
            return fitting.count == 1
        }
        return false
    }

    /// Returns the branches in groups of decreasing preference, within each of which at most one may fit.
    private func candidates(for value: JSONValue, among branches: [Int]) -> [[Int]] {
        let schema = self.schema
        guard self.encodings != nil else { return branches.map { [$0] } }
        func ofKind(_ kinds: AvroSchema.Kind...) -> [Int] { branches.filter { kinds.contains(schema[$0].kind) } }
        func preferring(_ first: [Int]) -> [[Int]] { [first, branches.filter { !first.contains($0) }] }
        switch value {
        case .integer: return (ofKind(.int, .long) + ofKind(.double) + ofKind(.float)).map { [$0] }
        case .number: return (ofKind(.double) + ofKind(.float)).map { [$0] }
        case .string(let text):
            let floats = ofKind(.double) + ofKind(.float)
            let rival = floats.prefix(Self.specialFloats.contains(text) ? 1 : 0)
            return [branches.filter { !floats.contains($0) || rival.contains($0) }] + floats.map { [$0] }
        case .object(let members):
            let exact = ofKind(.record).filter { branch in
                let fields = schema[branch].members
                return fields.count == members.count && fields.allSatisfy { value[member: $0.name] != nil }
            }
            // A record that a map could hold is read with its name, so an object without one is not such a record.
            if let map = ofKind(.map).first, map == ofKind(.map, .record).first {
                return [[map]] + preferring(exact).map { $0.filter { $0 != map } }
            }
            return preferring(exact.isEmpty ? [] : exact + ofKind(.map))
        default: return branches.map { [$0] }
        }
    }

    private func names(of branches: [Int]) -> String {
        branches.map { self.schema[$0].branchName }.joined(separator: " and ")
    }

    private func ambiguity(among branches: [Int]) -> String {
        let first = self.schema[branches[0]]
        let rest = first.kind == .record ? "…" : "\"\(AvroSchema.valueMember)\": …"
        return "a value fits the branches \(self.names(of: branches)) of a union; name one, as in "
            + "{\"\(AvroSchema.typeMember)\": \"\(first.branchName)\", \(rest)}, or set the option unions to 'named' on "
            + "the Avro source and the sink"
    }
}
