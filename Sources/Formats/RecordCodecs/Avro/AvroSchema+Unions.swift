package import Columns

extension AvroSchema.Node {
    /// The name by which a union refers to the type, as in Avro's JSON encoding.
    var branchName: String { self.names.first ?? self.kind.rawValue }

    /// The kind of JSON value that represents the type, where `double` stands for numbers and `map` for objects.
    fileprivate var representation: AvroSchema.Kind {
        guard let type = self.scalarType else { return self.kind == .array ? .array : .map }
        return type == .null || type == .boolean ? self.kind : type.isNumeric ? .double : .string
    }
}

/// The names that tell the branches of a union apart in JSON.
extension AvroSchema {
    /// The member that names a branch; no Avro field can have this name.
    static let typeMember = "$type"

    /// The member that holds a named value other than a record.
    static let valueMember = "$value"

    /// The values of the option `unions`.
    package static let unionForms = ["plain", "named"]

    /// Returns the schema with a value of the option `unions`.
    package func with(unions form: String?) -> AvroSchema {
        var schema = self
        schema.namesAllBranches = form == "named"
        return schema
    }

    /// Throws if a sink has a union in which a value does not show whether it has the narrow or the wide type.
    package func checkWidths() throws(QueryError) {
        let pairs: [(Kind, Kind)] = [(.int, .long), (.float, .double)]
        for union in self.nodes.indices where self[union].kind == .union {
            let branches = self[union].children.map { self[$0] }
            for (narrow, wide) in pairs {
                guard let first = branches.first(where: { $0.kind == narrow })?.scalarType,
                    let second = branches.first(where: { $0.kind == wide })?.scalarType,
                    first == second || (first.isNumeric && second.isNumeric)
                else { continue }
                let field = self.nodes.flatMap { Array(zip($0.members, $0.children)) }.first { $0.1 == union }
                let subject = field.map { "field '\($0.0.name)'" } ?? "schema"
                throw QueryError(
                    "missing-option",
                    "the Avro \(subject) has a union of \(narrow.rawValue) and \(wide.rawValue), so a value that was read "
                        + "as one may be written as the other",
                    help: "set the option unions to 'named' on the Avro source and the sink to keep its branch, or to "
                        + "'plain' on the sink to accept that"
                )
            }
        }
    }

    /// Returns the name that the JSON values of a branch carry, or nil if they need none.
    func label(of branch: Int, in union: Int) -> String? {
        let (node, others) = (self[branch], self.nonNullBranches(of: union).filter { $0 != branch })
        let isNamed = others.contains { self.namesAllBranches || self.mayConfuse(node, with: self[$0]) }
        return isNamed ? node.branchName : nil
    }

    /// Returns whether the JSON object of a record may also be that of another type.
    private func mayConfuse(_ record: Node, with other: Node) -> Bool {
        guard record.kind == .record, record.logical == nil else { return false }
        if other.kind == .map { return record.children.allSatisfy { self.mayShareValue($0, other.children[0]) } }
        guard other.kind == .record, other.members.count == record.members.count else { return false }
        let types = Dictionary(uniqueKeysWithValues: zip(other.members.map(\.name), other.children))
        return zip(record.members, record.children).allSatisfy { member, type in
            types[member.name].map { self.mayShareValue(type, $0) } == true
        }
    }

    private func mayShareValue(_ first: Int, _ second: Int) -> Bool {
        self.branches(of: first).contains { left in
            self.branches(of: second).contains { right in
                let (left, right) = (self[left], self[right])
                if left.kind == .enum, right.kind == .enum { return !Set(left.symbols).isDisjoint(with: right.symbols) }
                return left.representation == right.representation || left.scalarType == .json
                    || right.scalarType == .json
            }
        }
    }

    /// Returns the branch that has a full name, an alias or a name without its namespace.
    func branch(named name: String, among branches: [Int]) -> Int? {
        branches.first { self[$0].branchName == name }
            ?? self.counterpart(of: Node(kind: .record, names: [name]), among: branches)
    }
}

extension Conversions {
    /// Returns a conversion that adds the name of a branch to JSON values.
    static func naming(_ label: String, isRecord: Bool) -> ColumnConversion {
        let rest = isRecord ? "" : ",\"\(AvroSchema.valueMember)\":"
        let start = Array("{\"\(AvroSchema.typeMember)\":".utf8) + TextConversion.json(name: label) + Array(rest.utf8)
        return { [start = Buffer(copying: start)] column throws(QueryError) in
            try column.written { row, writer in
                let text = column.texts.bytes(at: row)
                writer.append(start.bytes)
                if isRecord, text.count > 2 { writer.append(",") }
                writer.append(isRecord ? text[1..<text.count - 1] : text)
                writer.append("}")
                return true
            }
        }
    }
}
